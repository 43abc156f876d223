// Finds the followers that cannot keep up with a leader's log, by comparing their positions every
// few seconds. A follower is too slow from when it is a whole interval behind and loses ground
// although it makes progress, until it is less than an interval behind. A follower that is catching
// up gains ground, and a dead one makes no progress.

import type { LogIndex, ReplicaId } from "../base/ids.ts";
import type { Clock, Log } from "../platform/ports.ts";
import type { RawNode } from "../raft/mod.ts";

const INTERVAL_MS = 5000;

type Leader = Pick<RawNode, "lastIndex" | "status">;

/** A follower that was an interval behind at the last check. */
interface Behind {
  readonly match: LogIndex;
  readonly isTooSlow: boolean;
}

export class FollowerPace {
  readonly #clock: Clock;
  readonly #log: Log;
  #behind = new Map<ReplicaId, Behind>();
  /** The leader's last index at the last check. */
  #checkedIndex: LogIndex = 0;
  #dueMs = -Infinity;

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /** Checks the followers when that is due. Call on each tick of a leader. */
  tick(leader: Leader): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + INTERVAL_MS;
    const { lastIndex } = leader;
    const behind = new Map<ReplicaId, Behind>();
    for (const { id, match } of leader.status().progress) {
      if (match >= this.#checkedIndex) continue;
      const before = this.#behind.get(id) ?? { match, isTooSlow: false };
      const progress = match - before.match;
      const isTooSlow = before.isTooSlow ||
        progress > 0 && progress < lastIndex - this.#checkedIndex;
      behind.set(id, { match, isTooSlow });
      if (!isTooSlow || before.isTooSlow) continue;
      this.#log.log("warn", "a follower cannot keep up with the log", {
        event: "replica.follower_too_slow",
        replicaId: id,
        lag: lastIndex - match,
      });
    }
    this.#behind = behind;
    this.#checkedIndex = lastIndex;
  }

  /** Returns the followers that are too slow. */
  listTooSlow(leader: Leader): ReplicaId[] {
    if (this.#behind.size === 0) return [];
    // A group whose follower has caught up quiesces, and then has no further check.
    return leader.status().progress
      .filter(({ id, match }) => this.#behind.get(id)?.isTooSlow && match < this.#checkedIndex)
      .map(({ id }) => id);
  }

  /** Forgets an unreachable follower, or all followers. */
  forget(id?: ReplicaId): void {
    if (id === undefined) this.#behind.clear();
    else this.#behind.delete(id);
  }
}
