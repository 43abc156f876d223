// Unchecked background write load, on keys that no workload uses. It grows the Raft logs until they
// are compacted, so that a lagging node needs a snapshot.

import { tryPut } from "./load_requests.ts";
import { pick } from "../base/random.ts";
import type { Random, SystemNode } from "../types.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";

const KEYS = 8;
const VALUE_BYTES = 256 * 1024;
const INTERVAL_MS = 50;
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

/** Writes a large value. Returns whether the write was acknowledged. */
export function writeFiller(node: Pick<SystemNode, "http">, key: string): Promise<boolean> {
  return tryPut(node, key, randomBytes(VALUE_BYTES));
}

/** Writes to random nodes until `stopped` returns true. */
export async function runBackgroundLoad(
  nodes: () => readonly SystemNode[],
  random: Random,
  stopped: () => boolean,
): Promise<void> {
  const open = new Set<Promise<boolean>>();
  for (let i = 0; !stopped(); i++) {
    const one = writeFiller(pick(random, nodes()), `filler-${i % KEYS}`)
      .finally(() => open.delete(one));
    open.add(one);
    if (open.size >= OPEN_MAX) await Promise.race(open);
    await sleepUnlessAborted(INTERVAL_MS, stopped);
  }
  await Promise.all(open);
}
