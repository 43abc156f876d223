// The `counter` workload: increments and reads. An indeterminate increment may count once or not at
// all. Every observed value must therefore lie between the sum acknowledged before the call started
// and the sum attempted before it completed.

import { draw, pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { getRequest, postRequest, requestCall } from "./kv_calls.ts";
import type {
  Call,
  Conclusion,
  RecordedCall,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const BY_MAX = 5;
const LAST_ATTEMPTS_MAX = 50;

class CounterRun implements WorkloadRun {
  readonly hasPrefixChecks = true;
  readonly #counters: readonly string[];
  readonly #random: Random;
  readonly #nodes: WorkloadSettings["nodes"];

  constructor({ keys, random, nodes }: WorkloadSettings) {
    this.#nodes = nodes;
    this.#counters = Array.from({ length: keys }, (_, i) => `counter${i}`);
    this.#random = random;
  }

  next(): Call {
    const counter = pick(this.#random, this.#counters);
    if (this.#random() < 0.3) return reading(counter);
    return addition(counter, 1 + draw(this.#random, BY_MAX));
  }

  after(): readonly Call[] {
    return this.#counters.flatMap((counter) =>
      this.#nodes().map((_, first) => ({ ...reading(counter, LAST_ATTEMPTS_MAX), first }))
    );
  }

  finalWrites(): readonly Call[] {
    return this.#counters.map((counter) => addition(counter, 1));
  }

  conclude({ calls, finalFrom }: RecordedRun): Conclusion {
    const added = calls.filter(({ kind, outcome }) => kind === "add" && outcome?.type === "ok");
    return {
      violations: this.#counters.flatMap((counter) => findMiscounts(calls, counter, finalFrom)),
      holds: "no addition was lost or counted twice",
      figures: [{
        label: "additions",
        value: added.length.toLocaleString("en"),
        note: "acknowledged",
      }],
    };
  }
}

interface Input {
  /** Name of the counter. Absent in calls that do not operate on a counter. */
  readonly counter?: string;
  /** Amount of an increment. */
  readonly by?: number;
}

function inputOf({ input }: RecordedCall): Input {
  return input as unknown as Input;
}

/** Builds an increment. If `attemptsMax` allows retries, it uses an idempotency key. */
export function addition(counter: string, by: number, attemptsMax?: number): Call {
  return requestCall(
    "add",
    { f: "add", counter, by },
    postRequest(`/key/${encodeURIComponent(counter)}/increment`, { by }),
    // Not every system returns the new value.
    ({ body: { value } }) => value === undefined ? null : Number(value),
    attemptsMax,
  );
}

/** Builds a read of the counter. */
export function reading(counter: string, attemptsMax?: number): Call {
  return requestCall(
    "read",
    { f: "read", counter },
    getRequest(`/key/${encodeURIComponent(counter)}`, [200, 404]),
    ({ status, body }) => status === 404 ? 0 : Number(body.value),
    attemptsMax,
  );
}

/** A counter value and the call that observed it. */
interface Seen {
  readonly value: number;
  readonly call: number;
}

/** Lower bounds on a counter's value, captured when a call started. */
interface Beginning {
  readonly surely: number;
  readonly highest: Seen | undefined;
}

/**
 * Checks the results of {@linkcode addition} and {@linkcode reading} calls on one counter: values
 * must be within bounds, must not decrease, and must differ between increments. An increment is
 * lost only if all reads from the position `finalFrom` on miss it.
 */
export function findMiscounts(
  calls: readonly RecordedCall[],
  counter: string,
  finalFrom = Infinity,
): Violation[] {
  const own = calls.filter((call) =>
    inputOf(call).counter === counter && call.outcome?.type !== "fail"
  );
  const lastReads = own.filter(({ call, outcome }) => call >= finalFrom && outcome?.type === "ok");
  const acknowledged = own.filter(({ outcome }) => outcome?.type === "ok")
    .reduce((sum, call) => sum + (inputOf(call).by ?? 0), 0);
  const isLost = lastReads.length > 0 &&
    lastReads.every(({ outcome }) =>
      outcome?.type === "ok" && Number(outcome.output) < acknowledged
    );
  const isRetried = own.some((call) => inputOf(call).by !== undefined && call.attempts > 1);
  const instants = own.flatMap((call) => [
    { at: call.call, call, isEnd: false },
    ...(call.return === undefined ? [] : [{ at: call.return, call, isEnd: true }]),
  ]).sort((a, b) => a.at - b.at);
  const violations: Violation[] = [];
  const beginnings = new Map<RecordedCall, Beginning>();
  const sums = new Map<number, number>();
  let surely = 0;
  let perhaps = 0;
  let highest: Seen | undefined;
  for (const { call, isEnd } of instants) {
    const { by = 0 } = inputOf(call);
    if (!isEnd) {
      perhaps += by;
      beginnings.set(call, { surely: surely + by, highest });
      continue;
    }
    if (call.outcome?.type !== "ok") continue;
    surely += by;
    const value = call.outcome.output;
    if (typeof value !== "number") continue;
    const before = beginnings.get(call)!;
    const twin = by === 0 ? undefined : sums.get(value);
    if (by > 0) sums.set(value, call.call);
    if (!(value >= before.surely && value <= perhaps)) {
      const message =
        `${counter}: the value ${value} is outside the possible range ${before.surely} to ${perhaps}`;
      const anomaly = value > perhaps
        ? isRetried ? "retry applied twice" : "duplicated write"
        : isLost
        ? "lost write"
        : "stale read";
      violations.push({ anomaly, message, calls: [call.call] });
    } else if (before.highest !== undefined && value < before.highest.value) {
      const message = `${counter} decreased from ${before.highest.value} to ${value}`;
      violations.push({ anomaly: "stale read", message, calls: [before.highest.call, call.call] });
    } else if (twin !== undefined) {
      violations.push({
        anomaly: "lost update",
        message: `${counter}: two additions returned the same sum ${value}`,
        calls: [twin, call.call],
      });
    }
    if (highest === undefined || value > highest.value) highest = { value, call: call.call };
  }
  return violations;
}

export const counterWorkload: WorkloadDefinition = {
  name: "counter",
  summary: "increments without retries, and reads",
  needs: ["sums"],
  kinds: ["add", "read"],
  start: (settings) => new CounterRun(settings),
};
