// Reads a store's watch history for tests.

import type { Store, WatchPosition } from "../../src/store/mod.ts";
import type { WatchEvent } from "../../src/store/types.ts";

/** Returns up to `limit` events of any key after `position`, or undefined if they are trimmed. */
export function eventsAfter(
  store: Store,
  position: WatchPosition,
  limit: number,
): WatchEvent[] | undefined {
  const bounds = { eventsMax: limit, examinedMax: Infinity, sizeBytesMax: Infinity };
  return store.history(position, { kind: "prefix", prefix: "" }, bounds)?.events;
}
