// The `lock` workload: locks with fencing tokens, and counters. A holder makes guarded writes after
// pauses that often exceed the lock's TTL, which simulates a stalled process.
//
// The workload checks that no write with a stale token is accepted, that no two clients hold a lock
// at once, and that each increment counts exactly once.
//
// The `mutex` workload needs only locks. It checks the holders and the order of their tokens.

import { type Json, parseViolations } from "../../checker/mod.ts";
import { draw, pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import { type CounterOp, findMiscounts } from "./counter.ts";
import { getRequest, postRequest, requestCall, undecided } from "./kv_calls.ts";
import { toHistory } from "./module/calls.ts";
import type { Request, Session } from "./session.ts";
import type {
  Call,
  Conclusion,
  Outcome,
  RecordedCall,
  RecordedRun,
  Violation,
  Waivers,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const TTL_MS = [600, 1000, 2000] as const;
/** TTL of one more lock, which nobody releases. It is held through every failover and restart. */
const LASTING_TTL_MS = 60_000;
/** Longest time for which a holder relies on a lock. Elections may move a distant deadline. */
const RELIED_MS_MAX = 50_000;
const LASTING_SHARE = 0.3;
/** Possible times that a client waits for a held lock. */
const WAIT_MS = [0, 0, 400] as const;
/** Allowed divergence of two monotonic clocks within one TTL. */
const SLACK_MS = 30;
const ATTEMPTS_MAX = 6;
const LAST_ATTEMPTS_MAX = 50;

/**
 * An accepted guarded write: its applied index (0 if not reported), its fencing token, and its
 * request and response times in milliseconds since the start of the run.
 */
type Write = readonly [applied: number, token: number, sentMs?: number, respondedMs?: number];

interface Held {
  readonly lock: string;
  readonly token: number;
  readonly writes: readonly Write[];
  /**
   * Period in which the client could assume that it held the lock, in ms since the start of the
   * run.
   */
  readonly fromMs: number;
  readonly untilMs: number;
}

class LockRun implements WorkloadRun {
  readonly hasPrefixChecks = true;
  readonly #locks: readonly string[];
  readonly #lasting: string;
  readonly #random: Random;
  readonly #now: () => number;
  /** True for `mutex`, which has no counters, guarded writes or retries. */
  readonly #isPlain: boolean;

  constructor({ keys, random, now }: WorkloadSettings, name: "lock" | "mutex") {
    this.#isPlain = name === "mutex";
    this.#locks = Array.from({ length: keys }, (_, i) => `${name}${i}`);
    this.#lasting = `${name}-lasting`;
    this.#random = random;
    this.#now = now;
  }

  next(): Call {
    if (this.#random() < LASTING_SHARE) {
      return this.#hold(this.#lasting, LASTING_TTL_MS, 0, [], false);
    }
    const lock = pick(this.#random, this.#locks);
    if (!this.#isPlain && this.#random() < 0.3) return addition(counterOf(lock));
    const ttlMs = pick(this.#random, TTL_MS);
    const pauses = Array.from(
      { length: 1 + draw(this.#random, 3) },
      () => this.#random() * pick(this.#random, [0.1, 0.4, 1.5]) * ttlMs,
    );
    return this.#hold(lock, ttlMs, pick(this.#random, WAIT_MS), pauses, this.#random() < 0.7);
  }

  #hold(
    lock: string,
    ttlMs: number,
    waitMs: number,
    pausesMs: readonly number[],
    releases: boolean,
  ): Call {
    const perform = async (session: Session): Promise<Outcome> => {
      const sentMs = this.#now();
      const options = { name: lock, ttl: ttlMs / 1000, wait: this.#isPlain ? 0 : waitMs / 1000 };
      const take = postRequest("/lock", options, [200, 409]);
      const taken = await session.persist(
        take,
        `${session.id}/take`,
        this.#isPlain ? 1 : ATTEMPTS_MAX,
      );
      if (taken.kind !== "decided") return undecided(taken);
      if (taken.status !== 200) return { type: "fail", error: String(taken.body.code) };
      const token = taken.body.token as number;
      const guarded = write(lock, token, taken.body.guard);
      const fromMs = this.#now();
      let untilMs = sentMs + Math.min(ttlMs, RELIED_MS_MAX);
      // Without guarded writes, the grant itself must have the highest token so far.
      const writes: Write[] = this.#isPlain ? [[0, token, sentMs, fromMs]] : [];
      for (const [i, pauseMs] of pausesMs.entries()) {
        await sleepUnlessAborted(pauseMs, () => session.isStopped);
        if (this.#isPlain) continue;
        const writtenMs = this.#now();
        const written = await session.persist(guarded, `${session.id}/${i}`, 2);
        if (written.kind !== "decided") continue;
        if (written.body.succeeded !== true) break;
        writes.push([written.applied ?? 0, token, writtenMs, this.#now()]);
      }
      if (releases) {
        untilMs = Math.min(untilMs, this.#now());
        const release = postRequest("/lock/release", { name: lock, token });
        await session.persist(release, `${session.id}/release`, 2);
      }
      const held: Held = { lock, token, writes, fromMs, untilMs };
      return { type: "ok", output: held as unknown as Json };
    };
    return { kind: "hold", input: { f: "hold", lock, ttlMs }, perform };
  }

  after(): readonly Call[] {
    return this.#isPlain ? [] : this.#locks.map((lock) => reading(counterOf(lock)));
  }

  finalWrites(): readonly Call[] {
    return this.#isPlain ? [] : this.#locks.map((lock) => addition(counterOf(lock)));
  }

  waived({ calls, faults }: RecordedRun): Waivers {
    if (!faults.some(({ kind }) => kind.startsWith("clock-"))) return {};
    if (!faults.some(({ kind }) => kind === "clock-drift")) {
      return { "long-held lock under a wrong clock": 1 };
    }
    const holds = calls.filter(({ kind, outcome }) => kind === "hold" && outcome?.type === "ok");
    return { "lock holders under clock drift": holds.length };
  }

  conclude(evidence: RecordedRun): Conclusion {
    const held = evidence.calls.filter(({ kind, outcome }) =>
      kind === "hold" && outcome?.type === "ok"
    );
    const writes = held.reduce((sum, call) => sum + heldBy(call).writes.length, 0);
    const counted = evidence.calls.filter(({ kind, outcome }) =>
      kind === "add" && outcome?.type === "ok"
    );
    const history = toHistory<CounterOp, number | null>(evidence.calls, evidence.finalFrom);
    const violations = this.#locks.flatMap((lock) => [
      ...findOldTokens(held, lock),
      ...findTwoHolders(held, lock, evidence),
      ...parseViolations(findMiscounts(history, counterOf(lock))),
    ]);
    // Several wrong wall clocks may shorten a TTL.
    if (!evidence.faults.some(({ kind }) => kind.startsWith("clock-"))) {
      violations.push(...findTwoHolders(held, this.#lasting, evidence));
    }
    if (this.#isPlain) {
      return {
        violations,
        holds: "one holder at a time, with increasing tokens",
        figures: [],
      };
    }
    return {
      violations,
      holds: "one holder at a time, no write with a stale token, and every increment counted once",
      figures: [
        {
          label: "locks held",
          value: held.length.toLocaleString("en"),
          note: "each with a greater token",
        },
        { label: "guarded writes", value: writes.toLocaleString("en"), note: "accepted" },
        { label: "increments", value: counted.length.toLocaleString("en"), note: "acknowledged" },
      ],
    };
  }
}

/** Builds an increment that is retried under an idempotency key. */
function addition(counter: string): Call {
  return requestCall(
    "add",
    { f: "add", counter, by: 1 },
    postRequest(`/key/${encodeURIComponent(counter)}/increment`, { by: 1 }),
    ({ body: { value } }) => value === undefined ? null : Number(value),
    ATTEMPTS_MAX,
  );
}

function reading(counter: string): Call {
  return requestCall(
    "read",
    { f: "read", counter },
    getRequest(`/key/${encodeURIComponent(counter)}`, [200, 404]),
    ({ status, body }) => status === 404 ? 0 : Number(body.value),
    LAST_ATTEMPTS_MAX,
  );
}

function counterOf(lock: string): string {
  return `{lock/${lock}}count`;
}

/**
 * Builds a guarded write to a key in the lock's partition, so that the guard is checked atomically.
 */
function write(lock: string, token: number, guard: Json): Request {
  const put = { op: "put", key: `{lock/${lock}}guarded`, value: String(token) };
  return postRequest("/txn", { if: [guard], then: [put] });
}

/** Returns the output of a successful `hold` call. */
function heldBy({ outcome }: RecordedCall): Held {
  return (outcome as { output: unknown }).output as Held;
}

function lockOf({ input }: RecordedCall): string {
  return (input as { lock: string }).lock;
}

/**
 * Finds writes that follow a write with a newer token. Writes are ordered by applied index if all
 * have one, and otherwise by real time.
 */
function findOldTokens(held: readonly RecordedCall[], lock: string): Violation[] {
  const own = held.filter((call) => lockOf(call) === lock);
  const isReported = own.every((call) => heldBy(call).writes.every(([applied]) => applied > 0));
  const writes = own.flatMap((call) =>
    heldBy(call).writes.map(([applied, token, sentMs = 0, respondedMs = Infinity]) => ({
      begin: isReported ? applied : sentMs,
      end: isReported ? applied : respondedMs,
      token,
      call,
    }))
  );
  const byEnd = writes.toSorted((a, b) => a.end - b.end);
  const violations: Violation[] = [];
  let next = 0;
  let newest: (typeof writes)[number] | undefined;
  for (const one of writes.toSorted((a, b) => a.begin - b.begin)) {
    for (; next < byEnd.length && byEnd[next]!.end < one.begin; next++) {
      if (newest === undefined || byEnd[next]!.token > newest.token) newest = byEnd[next]!;
    }
    if (newest === undefined || one.token >= newest.token) continue;
    violations.push({
      anomaly: "broken mutual exclusion",
      message: `${lock}: token ${one.token} was accepted after token ${newest.token}`,
      calls: [newest.call.call, one.call.call],
    });
  }
  return violations;
}

/**
 * Finds overlapping holders. Skipped after clock drift, since leases use the leader's monotonic
 * clock.
 */
function findTwoHolders(
  held: readonly RecordedCall[],
  lock: string,
  { faults }: RecordedRun,
): Violation[] {
  if (faults.some(({ kind }) => kind === "clock-drift")) return [];
  // Ignore clients whose lock may have expired before the response arrived.
  const claims = held
    .filter((call) => lockOf(call) === lock && heldBy(call).fromMs < heldBy(call).untilMs)
    .sort((a, b) => heldBy(a).fromMs - heldBy(b).fromMs);
  return claims.flatMap((call, i) => {
    const { fromMs } = heldBy(call);
    const other = claims.slice(0, i).find((one) => heldBy(one).untilMs - SLACK_MS > fromMs);
    return other === undefined ? [] : [{
      anomaly: "broken mutual exclusion",
      message: `${lock} had two holders: ${heldBy(other).token} and ${heldBy(call).token}`,
      calls: [other.call, call.call],
    }];
  });
}

export const lockWorkload: WorkloadDefinition = {
  name: "lock",
  summary: "locks whose holders stall and then write with fencing tokens, and counters",
  needs: ["locks", "sums", "txn", "idempotency"],
  kinds: ["hold", "add"],
  start: (settings) => new LockRun(settings, "lock"),
};

export const mutexWorkload: WorkloadDefinition = {
  name: "mutex",
  summary: "locks with TTLs and fencing tokens",
  needs: ["locks"],
  kinds: ["hold"],
  start: (settings) => new LockRun(settings, "mutex"),
};
