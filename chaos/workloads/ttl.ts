// The `ttl` workload. The model checks that an expired key never reappears. This file adds the
// timing guarantees of `docs/reference/guarantees.md`:
//
// - A key expires at most 100 ms early, even if one node's wall clock is wrong.
// - With a stable leader, a key expires at most 200 ms late. Under faults, it must be gone once the
//   store accepts writes again.
//
// Some keys outlive the run, so that a large step of time removes them. The clients pause now and
// then, because a store may keep time only while it has requests.

import { kv, type KvInput, type KvOutput } from "../../checker/mod.ts";
import { SEEN_WITHIN_MS } from "../base/leader_observer.ts";
import { draw, pick } from "../base/random.ts";
import type { Fault, Random, TtlBehaviour } from "../types.ts";
import { kvCall, overwrite } from "./kv_calls.ts";
import type {
  Call,
  Outcome,
  RecordedCall,
  RecordedRun,
  Violation,
  Waivers,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

/** Default TTLs and lateness: the guaranteed 200 ms, plus 400 ms for a busy machine. */
const LEASES: TtlBehaviour = { ttlMs: [300, 500, 900, 1500, 2500], lateMs: 200 + 400 };
/** The guaranteed bound on early expiry: the error with which nodes compare their clocks. */
const EARLY_SLACK_MS = 100;
/** Time allowed for the system to recover after a fault. */
const SETTLE_MS = 4000;
/** Maximum age of a vote that can still elect a leader. A longer election starts a new term. */
const VOTE_AGE_MS = 1500;
/** Time for which a key is still read after its deadline, to catch expiry that is seconds late. */
const READ_AFTER_DEADLINE_MS = 4400;
/** Number of takes that are made at a higher rate, so that a short, slow run has enough of them. */
const EARLY_TAKES = 25;
/** TTLs that outlast a run, and the number of keys that get one. */
const LONG_TTL_MS = [60_000, 3_600_000];
const LONG_LEASES_MAX = 4;
/**
 * Times within each period at which the clients become idle, resume, and write again. They read
 * first, because a write may advance the store's clock.
 */
const IDLE = { periodMs: 8000, fromMs: 1800, untilMs: 3000, writesFromMs: 3150 };
/**
 * Further time by which an election may move a deadline after an outage, when a network round trip
 * includes a node that is busy recovering.
 */
const BUSY_STEP_MS = 330;
/** Matches the faults that can delay a vote, instead of losing it. */
const DELAYS = /^(slow|lag|stall|loss|repeat|pause|swizzle|failing-sync|full-disk)/;
/** Result of a check that the guarantee does not cover. */
const WAIVED = Symbol("waived");

interface Lease {
  readonly key: string;
  readonly ttlMs: number;
  /** Time after which the key is no longer read. */
  untilMs: number;
}

class TtlRun implements WorkloadRun {
  readonly model = kv();
  readonly #random: Random;
  readonly #now: () => number;
  readonly #times: TtlBehaviour;
  /** Keys that are currently being read. */
  readonly #leases: Lease[] = [];
  readonly #leasesMax: number;
  readonly #keys: string[] = [];
  #lastValue = 0;
  #takes = 0;

  constructor({ keys, random, now, leases = LEASES }: WorkloadSettings) {
    this.#times = leases;
    this.#random = random;
    this.#now = now;
    this.#leasesMax = 6 * keys;
  }

  next(): Call {
    const now = this.#now();
    for (let i = this.#leases.length - 1; i >= 0; i--) {
      if (this.#leases[i]!.untilMs < now) this.#leases.splice(i, 1);
    }
    const lease = this.#leases[draw(this.#random, this.#leases.length)];
    const phaseMs = now % IDLE.periodMs;
    if (lease !== undefined && phaseMs >= IDLE.untilMs && phaseMs < IDLE.writesFromMs) {
      return kvCall({ f: "get", key: lease.key }, { kind: "read" });
    }
    const dice = this.#random();
    if (lease === undefined || (dice < 0.3 && this.#leases.length < this.#leasesMax)) {
      const value = ++this.#lastValue;
      const longCount = this.#leases.filter(({ ttlMs }) => LONG_TTL_MS.includes(ttlMs)).length;
      const isLong = value % 5 === 0 && longCount < Math.min(LONG_LEASES_MAX, this.#leasesMax / 3);
      const ttlMs = pick(this.#random, isLong ? LONG_TTL_MS : this.#times.ttlMs);
      const key = `t${value}`;
      this.#keys.push(key);
      this.#leases.push({
        key,
        ttlMs,
        untilMs: now + ttlMs + this.#times.lateMs + READ_AFTER_DEADLINE_MS,
      });
      return kvCall(
        { f: "put", key, value, ttl: ttlMs },
        { kind: "lease", ttlSeconds: ttlMs / 1000 },
      );
    }
    const { key } = lease;
    if (dice > (this.#takes < EARLY_TAKES ? 0.88 : 0.97)) {
      this.#takes++;
      // Try to take the key, as if it were an expired lock. It is no longer tracked after this.
      this.#leases.splice(this.#leases.indexOf(lease), 1);
      return kvCall(
        { f: "put", key, value: ++this.#lastValue, ifNoneMatch: "*" },
        { kind: "take" },
      );
    }
    return kvCall({ f: "get", key }, { kind: "read" });
  }

  idleMs(): number {
    const phaseMs = this.#now() % IDLE.periodMs;
    return phaseMs >= IDLE.fromMs ? Math.max(0, IDLE.untilMs - phaseMs) : 0;
  }

  after(): readonly Call[] {
    return this.#leases.map(({ key }) =>
      kvCall({ f: "get", key }, { kind: "read", attemptsMax: 50 })
    );
  }

  finalWrites(): readonly Call[] {
    return this.#keys.map(overwrite);
  }

  violations(evidence: RecordedRun): readonly Violation[] {
    return this.#check(evidence).violations;
  }

  /** The released name of `violations`. */
  readonly flaws = this.violations;

  waived(evidence: RecordedRun): Waivers {
    return this.#check(evidence).waived;
  }

  #check(evidence: RecordedRun): { violations: Violation[]; waived: Waivers } {
    const violations: Violation[] = [];
    const waived: Record<string, number> = {};
    const latestWriteMs = latestWrites(evidence.calls);
    for (const calls of byKey(evidence.calls).values()) {
      const lease = calls.find(({ kind }) => kind === "lease");
      // An indeterminate put may have taken effect at any later time, so its deadline is unknown.
      if (lease?.outcome?.type !== "ok") continue;
      const ttlMs = (lease.input as unknown as KvInput).ttl as number;
      for (const other of calls) {
        if (other.call < lease.return! || other.outcome?.type !== "ok") continue;
        // After another take, only a read of the original value says anything about the original
        // TTL.
        const isTaken = calls.some((one) =>
          one.kind === "take" && one !== other && one.call < other.return!
        );
        if (isTaken && !saw(other, lease)) continue;
        const violation = checkExpiry(
          lease,
          other,
          ttlMs,
          this.#times,
          latestWriteMs(other),
          evidence,
        );
        if (violation === undefined) continue;
        const isLate = (other.outcome.output as KvOutput).status === 200;
        const anomaly = isLate ? "late expiry" : "early expiry";
        if (violation === WAIVED) {
          const reason = `${anomaly} ${
            isLate ? "around a fault" : "under several wrong clocks or drift"
          }`;
          waived[reason] = (waived[reason] ?? 0) + 1;
        } else {
          violations.push({
            anomaly: !isLate && isUnreplicated(lease, other, calls, evidence)
              ? "stale read"
              : anomaly,
            message: violation,
            calls: [lease.call, other.call],
          });
        }
      }
    }
    return { violations, waived };
  }
}

/** Returns whether `miss` went to a node that had not received the key yet. */
function isUnreplicated(
  lease: RecordedCall,
  miss: RecordedCall,
  calls: readonly RecordedCall[],
  { faults }: RecordedRun,
): boolean {
  const hits = calls.filter((call) => call.outcome?.type === "ok" && saw(call, lease));
  return hits.some(({ call }) => call > miss.return!) &&
    !hits.some(({ call, node }) => call < miss.call && node === miss.node) &&
    !faults.some(({ kind }) => kind.startsWith("clock-"));
}

/** Returns whether a read returned the value that `lease` wrote. Values are unique. */
function saw({ outcome }: RecordedCall, lease: RecordedCall): boolean {
  const { status, value } = (outcome as Outcome & { type: "ok" }).output as unknown as KvOutput;
  return status === 200 && value === (lease.input as unknown as KvInput).value;
}

function byKey(calls: readonly RecordedCall[]): Map<string, RecordedCall[]> {
  return Map.groupBy(calls, ({ input }) => String((input as unknown as KvInput).key));
}

/**
 * Returns a function that gives, for a call, the latest start time among the writes acknowledged
 * before it started, or -Infinity.
 */
function latestWrites(calls: readonly RecordedCall[]): (before: RecordedCall) => number {
  const writes = calls.filter(({ kind, outcome }) =>
    kind !== "read" && outcome?.type === "ok" && (outcome.output as { status: number }).status < 300
  ).toSorted((a, b) => a.return! - b.return!);
  const latestMs: number[] = [];
  for (const { atMs } of writes) latestMs.push(Math.max(atMs, latestMs.at(-1) ?? -Infinity));
  return ({ call }) => {
    let [low, high] = [0, writes.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (writes[middle]!.return! < call) low = middle + 1;
      else high = middle;
    }
    return latestMs[low - 1] ?? -Infinity;
  };
}

/**
 * Returns whether clock faults may legitimately have shortened a TTL between `atMs` and `doneMs`.
 *
 * Partition time follows the leader's monotonic clock and, at an election, steps to the lowest wall
 * clock of a quorum (invariant: partition-time). One wrong wall clock cannot shorten a TTL, but
 * several can form a quorum, and time lost by a drifting leader is recovered in one step. A fault
 * stops mattering after the next election with correct clocks. That must hold for every partition,
 * because the key's partition is not known here.
 */
function mayBeShortenedByClocks(
  atMs: number,
  doneMs: number,
  { faults, elections }: Pick<RecordedRun, "faults" | "elections">,
): boolean {
  const partitions = [...new Set(elections.map(({ partition }) => partition))];
  const isOver = (fault: Fault) =>
    partitions.length > 0 &&
    partitions.every((partition) =>
      elections.some((election) =>
        election.partition === partition && election.atMs <= atMs &&
        election.atMs >= fault.untilMs + SEEN_WITHIN_MS
      )
    );
  const lying = faults.filter((fault) =>
    fault.kind.startsWith("clock-") && fault.atMs <= doneMs && !isOver(fault)
  );
  return lying.some(({ kind }) => kind === "clock-drift") ||
    new Set(lying.flatMap(({ targets }) => targets)).size > 1;
}

/**
 * Returns how far partition time may have stepped forward at an election between `atMs` and
 * `doneMs`. If a fault delayed the votes of the previous election, partition time lagged by up to
 * `VOTE_AGE_MS` until this one.
 */
function stepMs(
  atMs: number,
  doneMs: number,
  { faults, elections }: Pick<RecordedRun, "faults" | "elections">,
): number {
  const stepped = elections.filter((election) =>
    election.atMs > atMs && election.atMs - SEEN_WITHIN_MS <= doneMs
  );
  const earlierFaults = stepped.flatMap(({ partition }) => {
    const before = elections.findLast((election) =>
      election.partition === partition && election.atMs <= atMs
    );
    return faults.filter((fault) =>
      before !== undefined && !fault.kind.startsWith("clock-") && fault.atMs <= before.atMs &&
      fault.untilMs >= before.atMs - SEEN_WITHIN_MS - VOTE_AGE_MS
    );
  });
  if (earlierFaults.some(({ kind }) => DELAYS.test(kind))) return VOTE_AGE_MS;
  return earlierFaults.length > 0 ? BUSY_STEP_MS : 0;
}

function checkExpiry(
  lease: RecordedCall,
  other: RecordedCall,
  ttlMs: number,
  { lateMs, isRenewedByElections }: TtlBehaviour,
  latestWriteMs: number,
  evidence: RecordedRun,
): string | typeof WAIVED | undefined {
  const { status } = (other.outcome as Outcome & { type: "ok" }).output as unknown as KvOutput;
  const key = (lease.input as unknown as KvInput).key;
  if (other.kind === "take" ? status === 201 : status === 404) {
    // The key's age is at most the time from the put's request to this response.
    const agedMs = other.doneMs! - lease.atMs;
    const earliestMs = ttlMs - EARLY_SLACK_MS - stepMs(lease.atMs, other.doneMs!, evidence);
    if (agedMs >= earliestMs) return undefined;
    return mayBeShortenedByClocks(lease.atMs, other.doneMs!, evidence)
      ? WAIVED
      : `${key} had a TTL of ${ttlMs} ms but expired after at most ${agedMs.toFixed(0)} ms`;
  }
  if (status !== 200 || other.kind !== "read") return undefined;
  const endMs = lease.doneMs! + ttlMs;
  const overdueMs = other.atMs - endMs;
  if (overdueMs <= lateMs) return undefined;
  const isRenewed = isRenewedByElections &&
    evidence.elections.some(({ atMs }) =>
      atMs - SEEN_WITHIN_MS <= other.doneMs! && other.atMs <= atMs + ttlMs + lateMs
    );
  if (isRenewed) return WAIVED;
  const late = `${key} had a TTL of ${ttlMs} ms but still existed ${
    overdueMs.toFixed(0)
  } ms after its deadline`;
  const before = evidence.faults.filter(({ atMs }) => atMs <= other.doneMs!);
  if (before.every(({ untilMs }) => untilMs + SETTLE_MS < lease.atMs)) {
    return `${late}, with no recent fault`;
  }
  // An acknowledged write proves that the store's clock has advanced to about that write's start.
  const writtenMs = latestWriteMs - endMs;
  // The store's clock may lag by `VOTE_AGE_MS` after a leader change.
  return writtenMs > VOTE_AGE_MS + lateMs && !before.some(({ kind }) => kind.startsWith("clock-"))
    ? `${late}, although a write sent ${
      writtenMs.toFixed(0)
    } ms after the deadline had been acknowledged`
    : WAIVED;
}

export const ttlWorkload: WorkloadDefinition = {
  name: "ttl",
  summary: "keys with TTLs: they never expire early or late, and never reappear",
  needs: ["kv", "ttl"],
  kinds: ["lease", "read", "take"],
  start: (settings: WorkloadSettings) => new TtlRun(settings),
};
