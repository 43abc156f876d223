// Keeps the due times of delayed messages right in a copy. A due time is part of its message's key,
// and counts on the queue's clock, which can be ahead of the wall clock or behind it. The keys are
// copied unchanged, so the queue's clock in the target is set to the same distance.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import {
  coordinationPrefix,
  parseClockAdjustmentMs,
  parseQueueName,
  QUEUE_PREFIX,
  queueClockKey,
} from "../../base/lock_keys.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import type { Kv } from "../../client/mod.ts";
import type { BackupSource } from "../backup/source.ts";

/** Sets the distance of a queue's clock from the wall clock, unless the target is too old. */
export async function setQueueClock(
  target: BackupSource,
  kv: Kv,
  name: string,
  aheadMs: number,
): Promise<void> {
  const foundMs = await target.readQueueAheadMs(name);
  if (foundMs === undefined || foundMs === aheadMs) return;
  const key = queueClockKey(coordinationPrefix("queue", name));
  const options = { signal: target.signal };
  const adjustmentMs = parseClockAdjustmentMs(String((await kv.get(key, options))?.value));
  await kv.set(key, String(adjustmentMs + aheadMs - foundMs), options);
}

/** Yields the name of each queue that has keys, with one scan for each. */
export async function* listQueues(kv: Kv, signal: AbortSignal): AsyncGenerator<string, void> {
  const end = `${QUEUE_PREFIX.slice(0, -1)}0`;
  for (let start = QUEUE_PREFIX;;) {
    const range = { start: bytesFromLatin1(start), end };
    const [first] = await Array.fromAsync(kv.list(range, { keysOnly: true, limit: 1, signal }));
    if (first === undefined) return;
    const key = latin1OfKey(first.key);
    const name = parseQueueName(key);
    if (name !== undefined) yield name;
    start = name === undefined ? `${key}\0` : `${coordinationPrefix("queue", name).slice(0, -1)}0`;
  }
}
