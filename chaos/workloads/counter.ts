// The `counter` workload: increments and reads. An indeterminate increment may count once or not at
// all. Every observed value must therefore lie between the sum acknowledged before the call started
// and the sum attempted before it completed.
//
// It is written against the public interface, and is an example of a workload with a check function.

import type { HistoryEntry, Workload, WorkloadViolation } from "../workload_module.ts";
import { draw, pick } from "../base/random.ts";
import { expectStatus, startBuiltIn } from "./module/built_in.ts";
import type { Conclusion, WorkloadDefinition } from "./types.ts";

const BY_MAX = 5;

export interface CounterOp {
  readonly f: "add" | "read";
  readonly counter: string;
  /** Amount of an increment. */
  readonly by?: number;
}

/** A call and the value that it returned, which is null for an increment on some systems. */
type Entry = HistoryEntry<CounterOp, number | null>;

function listCounters(history: readonly Entry[]): string[] {
  return [...new Set(history.map(({ input }) => input.counter))];
}

const counters: Workload<CounterOp, number | null> = {
  kinds: ["add", "read"],
  reads: ["read"],
  *generate({ keys, random }) {
    const names = Array.from({ length: keys }, (_, i) => `counter${i}`);
    for (;;) {
      const counter = pick(random, names);
      yield random() < 0.3
        ? { f: "read", counter }
        : { f: "add", counter, by: 1 + draw(random, BY_MAX) };
    }
  },
  async perform({ f, counter, by }, node) {
    const path = `/key/${encodeURIComponent(counter)}`;
    if (f === "read") {
      const response = expectStatus(await node.request("GET", path), path, [200, 404]);
      return response.status === 404 ? 0 : Number(response.json().value);
    }
    const response = await node.request("POST", `${path}/increment`, { json: { by } });
    const value = expectStatus(response, path, [200]).json()?.value;
    return value === undefined ? null : Number(value);
  },
  finalReads: (history) => listCounters(history).map((counter) => ({ f: "read", counter })),
  finalWrites: (history) => listCounters(history).map((counter) => ({ f: "add", counter, by: 1 })),
  check: (history) => listCounters(history).flatMap((counter) => findMiscounts(history, counter)),
};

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
 * Checks the calls on one counter: values must be within bounds, must not decrease, and must differ
 * between increments. An increment is lost only if all final reads miss it.
 */
export function findMiscounts(history: readonly Entry[], counter: string): WorkloadViolation[] {
  const own = history.filter(({ input, type }) => input.counter === counter && type !== "fail");
  const lastReads = own.filter(({ isFinal, type }) => isFinal && type === "ok");
  const acknowledged = own.filter(({ type }) => type === "ok")
    .reduce((sum, { input }) => sum + (input.by ?? 0), 0);
  const isLost = lastReads.length > 0 &&
    lastReads.every(({ output }) => Number(output) < acknowledged);
  const isRetried = own.some(({ input, attempts = 1 }) => input.by !== undefined && attempts > 1);
  const instants = own.flatMap((call) => [
    { at: call.call, call, isEnd: false },
    ...(call.type !== "ok" ? [] : [{ at: call.return!, call, isEnd: true }]),
  ]).sort((a, b) => a.at - b.at);
  const violations: WorkloadViolation[] = [];
  const beginnings = new Map<Entry, Beginning>();
  const sums = new Map<number, Entry>();
  let surely = 0;
  let perhaps = 0;
  let highest: Seen | undefined;
  for (const { call, isEnd } of instants) {
    const { by = 0 } = call.input;
    if (!isEnd) {
      perhaps += by;
      beginnings.set(call, { surely: surely + by, highest });
      continue;
    }
    surely += by;
    const value = call.output;
    if (typeof value !== "number") continue;
    const before = beginnings.get(call)!;
    const twin = by === 0 ? undefined : sums.get(value);
    if (by > 0) sums.set(value, call);
    if (!(value >= before.surely && value <= perhaps)) {
      const message =
        `${counter}: the value ${value} is outside the possible range ${before.surely} to ${perhaps}`;
      const anomaly = value > perhaps
        ? isRetried ? "retry applied twice" : "duplicated write"
        : isLost
        ? "lost write"
        : "stale read";
      violations.push({ anomaly, message, operations: [call] });
    } else if (before.highest !== undefined && value < before.highest.value) {
      const message = `${counter} decreased from ${before.highest.value} to ${value}`;
      violations.push({ anomaly: "stale read", message, operations: [before.highest, call] });
    } else if (twin !== undefined) {
      violations.push({
        anomaly: "lost update",
        message: `${counter}: two additions returned the same sum ${value}`,
        operations: [twin, call],
      });
    }
    if (highest === undefined || value > highest.value) highest = { value, call: call.call };
  }
  return violations;
}

function describeResult(history: readonly Entry[]): Omit<Conclusion, "violations"> {
  const { length } = history.filter(({ input, type }) => input.f === "add" && type === "ok");
  return {
    holds: "no addition was lost or counted twice",
    figures: [{ label: "additions", value: length.toLocaleString("en"), note: "acknowledged" }],
  };
}

export const counterWorkload: WorkloadDefinition = {
  name: "counter",
  summary: "increments without retries, and reads",
  needs: ["sums"],
  kinds: counters.kinds,
  start: (settings) => startBuiltIn(counters, settings, describeResult),
};
