// Unchecked background write load, on keys that no workload uses. It grows the Raft logs until they
// are compacted, so that a lagging node needs a snapshot.

import { pick } from "./random.ts";
import type { Random, SystemNode } from "./types.ts";
import { sleepUnlessAborted } from "./sleep.ts";

const KEYS = 8;
const VALUE_BYTES = 256 * 1024;
const INTERVAL_MS = 50;
const TIMEOUT_MS = 2000;
/** Maximum number of writes in flight. */
const OPEN_MAX = 3;

/** Maximum size of one `crypto.getRandomValues` call. */
const RANDOM_BYTES_MAX = 65_536;

/** Returns random bytes, which compression cannot shrink. */
function randomBytes(count: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(count);
  for (let at = 0; at < count; at += RANDOM_BYTES_MAX) {
    crypto.getRandomValues(bytes.subarray(at, at + RANDOM_BYTES_MAX));
  }
  return bytes;
}

async function write(node: SystemNode, key: string): Promise<void> {
  const body = randomBytes(VALUE_BYTES);
  try {
    const response = await fetch(`http://${node.http}/key/${key}`, {
      method: "PUT",
      body,
      headers: { "Content-Type": "application/octet-stream" },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    await response.body?.cancel();
  } catch {
    // Failures are expected while faults are being injected.
  }
}

/** Writes to random nodes until `stopped` returns true. */
export async function runBackgroundLoad(
  nodes: () => readonly SystemNode[],
  random: Random,
  stopped: () => boolean,
): Promise<void> {
  const open = new Set<Promise<void>>();
  for (let i = 0; !stopped(); i++) {
    const one = write(pick(random, nodes()), `filler-${i % KEYS}`).finally(() => open.delete(one));
    open.add(one);
    if (open.size >= OPEN_MAX) await Promise.race(open);
    await sleepUnlessAborted(INTERVAL_MS, stopped);
  }
  await Promise.all(open);
}
