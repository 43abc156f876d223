// The keys on which batches have recently conflicted, and the lanes in which their commands meet.
// `optimistic_executor.ts` has the rule that uses them.
//
// A command across partitions can have several contended keys, and each node sees conflicts on
// different ones. The nodes therefore announce these keys to each other, so that all of them offload
// the command to the same leader.

import type { PartitionId } from "../../base/ids.ts";
import { REDIS_CONTENDED_KEYS_MAX, REDIS_CONTENDED_MS } from "../../base/limits.ts";
import { Slowdown } from "../../base/slowdown.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";

/** Duration of an attempt beyond which contention is remembered, and a lane waits, for longer. */
const QUICK_ATTEMPT_MS = 40;
/** Number of keys that one notice lists. Only a command's first contended key chooses its leader. */
const ANNOUNCED_KEYS_MAX = 32;

/** A peer query: commands on these keys belong at a leader for the next `forMs`. Frozen. */
export interface ContentionNotice {
  readonly contended: readonly Key[];
  readonly forMs: number;
}

interface LaneState {
  /** Whether the lane has failed or stalled, and takes no more commands. */
  readonly isClosed: boolean;
  /** Whether any command is queued or in flight. */
  readonly isBusy: boolean;
}

interface Entry<Lane> {
  readonly lane: Lane;
  readonly untilMs: number;
  /** The time until which the key's commands belong on its leader's node. */
  offloadedUntilMs: number;
}

export class ContendedKeys<Lane extends LaneState> {
  /** The pace of recent attempts that reached their commit. */
  readonly slowdown: Slowdown = new Slowdown(QUICK_ATTEMPT_MS);
  readonly #clock: Clock;
  readonly #keyspace: Pick<Keyspace, "homeOf" | "confirm">;
  readonly #openLane: () => Lane;
  /** Entries in the order of their last marks, which is also the order of their removal. */
  readonly #entries = new Map<Key, Entry<Lane>>();
  /** Partitions that may have made a lane fail, with whether a probe is in flight. */
  readonly #suspects = new Map<PartitionId, boolean>();

  constructor(clock: Clock, keyspace: Pick<Keyspace, "homeOf" | "confirm">, openLane: () => Lane) {
    this.#clock = clock;
    this.#keyspace = keyspace;
    this.#openLane = openLane;
  }

  /** Drops the entries that have expired or exceed the limit, and returns whether none is left. */
  prune(): boolean {
    for (const [key, { untilMs }] of this.#entries) {
      const fits = this.#entries.size <= REDIS_CONTENDED_KEYS_MAX;
      if (fits && untilMs > this.#clock.monotonicMs()) return false;
      this.#entries.delete(key);
    }
    return true;
  }

  /** Number of keys whose lane has commands. */
  get busyCount(): number {
    return [...this.#entries.values()].filter(({ lane }) => lane.isBusy).length;
  }

  get #rememberedMs(): number {
    return REDIS_CONTENDED_MS * this.slowdown.factor;
  }

  /** Gives the keys one lane, which also merges lanes that conflict, and returns it. */
  mark(keys: readonly Key[], offloads = false, forMs: number = this.#rememberedMs): Lane {
    // Sorting makes commands with the same keys choose the same lane.
    const lane = this.findLane(keys.toSorted()) ?? this.#openLane();
    const endMs = this.#clock.monotonicMs() + forMs;
    for (const key of keys) {
      const offloadedUntilMs = offloads ? endMs : this.#entries.get(key)?.offloadedUntilMs ?? 0;
      this.#entries.delete(key);
      this.#entries.set(key, {
        lane,
        untilMs: Math.max(endMs, offloadedUntilMs),
        offloadedUntilMs,
      });
    }
    this.prune();
    return lane;
  }

  /** Applies a notice. It also tells the pace to a node that runs none of the commands yet. */
  learn({ contended, forMs }: ContentionNotice): void {
    this.slowdown.record(QUICK_ATTEMPT_MS * forMs / REDIS_CONTENDED_MS);
    this.mark(contended, true, forMs);
  }

  findLane(keys: readonly Key[]): Lane | undefined {
    return keys.values().map((key) => this.#entries.get(key)?.lane)
      .find((lane) => lane?.isClosed === false);
  }

  /** Returns the lane that commands on the keys may join now (invariant: lane-isolation). */
  admit(keys: readonly Key[]): Lane | undefined {
    const lane = this.findLane(keys);
    if (lane === undefined) return undefined;
    const suspect = keys.find((key) => this.#suspects.has(this.#keyspace.homeOf(key)));
    if (suspect !== undefined) return void this.suspect([suspect]);
    // A busy lane has prevented a conflict, so its keys are still contended.
    return lane.isBusy ? this.mark(keys.filter((key) => this.#entries.has(key))) : lane;
  }

  /** Keeps the partitions of the keys out of all lanes, until each has responded to a probe. */
  suspect(keys: readonly Key[]): void {
    for (const partition of new Set(keys.map((key) => this.#keyspace.homeOf(key)))) {
      if (this.#suspects.get(partition)) continue;
      this.#suspects.set(partition, true);
      this.#keyspace.confirm(partition).then(({ ok }) =>
        ok ? this.#suspects.delete(partition) : this.#suspects.set(partition, false)
      );
    }
  }

  /** Returns the key at whose leader a command on the keys meets those of other nodes. */
  findMeetingKey(keys: readonly Key[]): Key | undefined {
    return this.#listOffloaded(keys).at(0);
  }

  /** Returns whether commands on the keys are offloaded, but for less than half of a new mark. */
  isExpiring(keys: readonly Key[]): boolean {
    const key = this.findMeetingKey(keys);
    const soonMs = this.#clock.monotonicMs() + this.#rememberedMs / 2;
    return key !== undefined && this.#entries.get(key)!.offloadedUntilMs < soonMs;
  }

  /** Returns the notice that makes all nodes choose the same meeting key for the keys. */
  toNotice(keys: readonly Key[]): ContentionNotice {
    const contended = this.#listOffloaded([...new Set(keys)]).slice(0, ANNOUNCED_KEYS_MAX);
    return { contended, forMs: Math.ceil(this.#rememberedMs) };
  }

  #listOffloaded(keys: readonly Key[]): Key[] {
    const isOffloaded = (key: Key) =>
      this.#entries.has(key) &&
      this.#entries.get(key)!.offloadedUntilMs > this.#clock.monotonicMs();
    return keys.filter(isOffloaded).sort();
  }

  stopOffloading(keys: readonly Key[]): void {
    for (const key of keys) {
      if (this.#entries.has(key)) this.#entries.get(key)!.offloadedUntilMs = 0;
    }
  }
}
