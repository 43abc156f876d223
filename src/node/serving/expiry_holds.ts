// Holds back the expiry of reserved keys on a partition's leader (invariant: expiry-holds). A key
// that expires between a script's read and its commit fails the commit, so a script over keys that
// keep expiring would never finish.
//
// While a reservation lasts, the leader logs a later deadline for each of its keys that is about to
// expire. The key keeps its revision, and stays live for every reader. When the reservation ends,
// the leader restores the deadlines. Nothing depends on that: a key that is missed costs the holder
// a retry, and a key that is not restored expires at most `EXPIRY_HOLD_MS` after the reservation.

import { registerGauges } from "../../base/gauges.ts";
import { type KeyRange, overlapsAny } from "../../base/key_ranges.ts";
import { SERVING_FLOOR } from "../../base/levels.ts";
import { EXPIRE_BATCH_KEYS, EXPIRY_HOLD_MS, TXN_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Store } from "../../store/mod.ts";
import type { Deadline, Key } from "../../store/types.ts";
import type { PartitionTime } from "../../time/partition_time.ts";
import type { Proposer } from "./proposer.ts";

const CHECK_INTERVAL_MS = EXPIRY_HOLD_MS / 10;
/** Time before its deadline at which a key is postponed. It covers a late check. */
const LEAD_MS = EXPIRY_HOLD_MS / 2;
/** Number of due keys that one check visits, which takes a few milliseconds. */
const VISITED_KEYS_MAX = 20 * EXPIRE_BATCH_KEYS;

interface ExpiryHoldsDeps {
  readonly clock: Pick<Clock, "setTimer">;
  readonly store: Pick<Store, "level" | "due" | "metadata">;
  readonly time: Pick<PartitionTime, "isLeading" | "nextMs">;
  readonly proposer: Pick<Proposer, "proposeOwn">;
}

/** A postponed key. Its `expiresAtMs` is the original deadline. */
interface Held extends Deadline {
  readonly sizeBytes: number;
  readonly heldUntilMs: number;
  /** The ranges of the reservation, which identify it. */
  readonly holder: readonly KeyRange[];
}

export class ExpiryHolds {
  readonly #deps: ExpiryHoldsDeps;
  readonly #held = new Map<Key, Held>();

  constructor(deps: ExpiryHoldsDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, { "postponed expiries": () => this.#held.size });
  }

  /** Holds back the expiry of the keys of merged ranges, until the returned function is called. */
  hold(ranges: readonly KeyRange[]): () => void {
    const { clock, store, time } = this.#deps;
    if (store.level < SERVING_FLOOR) return () => {};
    let isOver = false;
    let timer: TimerHandle | undefined;
    const check = async () => {
      if (time.isLeading) await this.#propose(this.#findDue(ranges), "heldUntilMs");
      if (!isOver) timer = clock.setTimer(CHECK_INTERVAL_MS, check);
    };
    void check();
    return () => {
      isOver = true;
      timer?.cancel();
      const own = [...this.#held.values()].filter(({ holder }) => holder === ranges);
      const unchanged = own.filter(({ key, revision }) =>
        store.metadata(key)?.revision === revision
      );
      if (time.isLeading) void this.#propose(unchanged, "expiresAtMs");
      clock.setTimer(EXPIRY_HOLD_MS, () => {
        for (const held of own) if (this.#held.get(held.key) === held) this.#held.delete(held.key);
      });
    };
  }

  /** Records and returns the keys of the ranges that are about to expire. */
  #findDue(holder: readonly KeyRange[]): Held[] {
    const nowMs = this.#deps.time.nextMs();
    const heldUntilMs = nowMs + EXPIRY_HOLD_MS;
    const found: Held[] = [];
    for (const record of this.#deps.store.due(nowMs + LEAD_MS).take(VISITED_KEYS_MAX)) {
      const { key, revision, sizeBytes } = record;
      const dueMs = record.expiresAtMs!;
      if (dueMs <= nowMs || !overlapsAny([{ start: key, end: `${key}\0` }], holder)) continue;
      const known = this.#held.get(key);
      const earlier = known?.heldUntilMs === dueMs ? known : undefined;
      // Otherwise a succession of holders could keep a key alive indefinitely.
      if (earlier !== undefined && earlier.holder !== holder) continue;
      const expiresAtMs = earlier?.revision === revision ? earlier.expiresAtMs : dueMs;
      found.push({ key, revision, expiresAtMs, sizeBytes, heldUntilMs, holder });
    }
    for (const held of found) this.#held.set(held.key, held);
    return found;
  }

  /** Logs one of the two deadlines of the keys. Applying it copies their values. */
  #propose(keys: readonly Held[], field: "heldUntilMs" | "expiresAtMs"): Promise<unknown> {
    const entries: Deadline[][] = [];
    let roomBytes = 0;
    for (const { key, revision, sizeBytes, [field]: expiresAtMs } of keys) {
      if (roomBytes <= 0 || entries.at(-1)!.length === EXPIRE_BATCH_KEYS) {
        entries.push([]);
        roomBytes = TXN_SIZE_BYTES_MAX / 8;
      }
      entries.at(-1)!.push({ key, revision, expiresAtMs });
      roomBytes -= sizeBytes;
    }
    return Promise.all(
      entries.map((deadlines) =>
        new Promise((done) => this.#deps.proposer.proposeOwn({ kind: "postpone", deadlines }, done))
      ),
    );
  }
}
