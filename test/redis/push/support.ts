// Stand-ins for the peers and the change feed of a node's subscriptions.

import { ChangeFeed, type ChangeListener } from "../../../src/redis/push/change_feed.ts";
import type { Broadcasting } from "../../../src/redis/push/channels.ts";
import type { WatchEvent } from "../../../src/store/types.ts";

export const ALONE: Broadcasting = { ask: () => Promise.resolve([]), listen: () => {} };

export function createFeed() {
  const followers = new Set<ChangeListener>();
  const feed = {
    follow: (listener: ChangeListener) => Promise.resolve(void followers.add(listener)),
    forget: (listener: ChangeListener) => void followers.delete(listener),
  } as unknown as ChangeFeed;
  return { feed, followers };
}

export function putEvent(more: Partial<WatchEvent> = {}): WatchEvent {
  return { kind: "put", key: "k", revision: 2, subIndex: 0, createRevision: 1, ...more };
}
