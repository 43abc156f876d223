// Tests the exact transaction check against a brute-force oracle that executes the transactions on
// a store in every possible order. `PONTOON_FUZZ_HISTORIES` sets the number of random histories per
// model, and `PONTOON_TEST_SEED` replays a run.

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { IS_FULL_SCALE, scale } from "../../test/support/scale.ts";
import { reportTransactions } from "../cli/transactions.ts";
import { checkTransactions, HistoryError, type Json, type Step } from "../mod.ts";
import type { TransactionEvent, TransactionModel } from "../mod.ts";
import { randomFrom } from "./random_history.ts";

const HISTORIES = Number(Deno.env.get("PONTOON_FUZZ_HISTORIES") ?? scale(20, 150));
const SEED = Number(Deno.env.get("PONTOON_TEST_SEED") ?? Math.floor(Math.random() * 2 ** 31));

interface Transaction {
  process: number;
  outcome: "ok" | "fail" | "info";
  call: number;
  end: number;
  steps: Step[];
}

type Store = Readonly<Record<string, Json>>;

/** Runs the steps on a snapshot. Returns them with their read results, and the written keys. */
function execute(steps: readonly Step[], snapshot: Store) {
  const written: Record<string, Json> = {};
  const results = steps.map(([f, key, value]): Step => {
    const current = written[key as string] ?? snapshot[key as string] ?? null;
    if (f === "r") return [f, key, current];
    written[key as string] = f === "w" ? value! : [...(current ?? []) as Json[], value!];
    return [f, key, value!];
  });
  return { results, written };
}

/** Returns whether some interleaving of starts and commits produces the recorded reads. */
function isPossible(history: readonly Transaction[], isSerial: boolean, order: string): boolean {
  const all = history.filter(({ outcome }) => outcome !== "fail");
  const precedes = (a: Transaction, b: Transaction) =>
    a.outcome === "ok" && a.end < b.call &&
    (order === "realtime" || order === "process" && a.process === b.process);
  const seen = new Set<string>();
  // Lists only grow, so a list that is no prefix of a read still to come is a dead end. Without
  // this cut, the search visits every order of the appends.
  const listReads = all.map(({ outcome, steps }) =>
    outcome !== "ok" ? [] : steps.filter(([f]) => f === "r")
  );
  const isDeadEnd = (states: (null | Store | true)[], store: Store) =>
    listReads.some((reads, i) =>
      states[i] === null && reads.some(([, key, read]) => {
        const list = store[key as string];
        return Array.isArray(list) &&
          list.some((element, at) => element !== (read as Json[])?.[at]);
      })
    );
  /** Returns a key's value if a transaction may still have to read it. */
  const visible = (states: (null | Store | true)[], store: Store, key: string) =>
    listReads.some((reads, i) => states[i] === null && reads.some((step) => step[1] === key)) &&
    store[key];
  // A transaction is waiting (null), open with its buffered writes, or committed (true).
  const go = (states: (null | Store | true)[], store: Store): boolean => {
    if (all.every(({ outcome }, i) => outcome === "info" || states[i] === true)) return true;
    if (isDeadEnd(states, store)) return false;
    const name = JSON.stringify([
      states.map((state) =>
        state === null || state === true
          ? state
          : Object.keys(state).map((key) => [key, visible(states, state, key)])
      ),
      ["x", "y", "z"].map((key) => visible(states, store, key)),
    ]);
    if (seen.has(name)) return false;
    seen.add(name);
    const open = states.filter((state) => state !== null && state !== true) as Store[];
    return all.some((transaction, i) => {
      const state = states[i]!;
      if (state === true) return false;
      if (state !== null) return go(states.with(i, true), { ...store, ...state });
      if (isSerial && open.length > 0) return false;
      if (all.some((other, j) => precedes(other, transaction) && states[j] !== true)) return false;
      const { results, written } = execute(transaction.steps, store);
      if (open.some((other) => Object.keys(written).some((key) => key in other))) return false;
      const fits = JSON.stringify(results) === JSON.stringify(transaction.steps);
      return (fits || transaction.outcome === "info") && go(states.with(i, written), store);
    });
  };
  return go(all.map(() => null), {});
}

/** Generates up to eight transactions on a store that serves stale snapshots and reorders. */
function randomTransactions(model: TransactionModel, random: () => number): Transaction[] {
  const draw = (limit: number) => Math.floor(random() * limit);
  const keys = ["x", "y", "z"].slice(draw(2));
  const [staleShare, spread] = [[0.2, 0.6, 0.9][draw(3)]!, [2, 6, 20][draw(3)]!];
  const stores: Store[] = [{}];
  const busyUntil: number[] = [];
  let value = 0;
  return Array.from({ length: 2 + draw(7) }, (_, i) => {
    const requested = Array.from(
      { length: 1 + draw(4) },
      (): Step =>
        random() < 0.5
          ? ["r", keys[draw(keys.length)]!]
          : [model === "list-append" ? "append" : "w", keys[draw(keys.length)]!, ++value],
    );
    const anyStore = () => stores[draw(stores.length)]!;
    const snapshot = random() < staleShare
      ? random() < 0.7 ? anyStore() : { ...anyStore(), x: anyStore().x ?? null }
      : stores.at(-1)!;
    const outcome = random() < 0.85 ? "ok" : random() < 0.6 ? "info" : "fail";
    if (outcome === "ok" || random() < (outcome === "info" ? 0.6 : 0.1)) {
      stores.push({ ...stores.at(-1), ...execute(requested, stores.at(-1)!).written });
    }
    const steps = execute(requested, snapshot).results.map(([f, key, result]): Step => {
      if (!Array.isArray(result) || result.length < 2 || random() > 0.04) return [f, key, result!];
      return [f, key, random() < 0.5 ? result.toReversed() : result.slice(1)];
    });
    const [call, end] = [i - random() * spread, i + random() * spread];
    let process = draw(2);
    while (busyUntil[process]! > call) process++;
    busyUntil[process] = end;
    return { process, outcome, call, end, steps };
  });
}

function toEvents(history: readonly Transaction[]): TransactionEvent[] {
  return history.flatMap(({ process, outcome, call, end, steps }) => {
    const requested = steps.map(([f, key, value]): Step => [f, key, f === "r" ? null : value!]);
    return [
      { at: call, process, type: "invoke" as const, value: requested },
      { at: end, process, type: outcome, value: outcome === "ok" ? steps : requested },
    ];
  }).sort((a, b) => a.at - b.at);
}

const LEVELS = [
  ["serializable", true, "none"],
  ["strong-session-serializable", true, "process"],
  ["strict-serializable", true, "realtime"],
  ["snapshot-isolation", false, "none"],
  ["strong-session-snapshot-isolation", false, "process"],
  ["strong-snapshot-isolation", false, "realtime"],
] as const;

for (const model of ["rw-register", "list-append"] as const) {
  Deno.test(`${model}: verdicts on small histories agree with brute force`, () => {
    const random = randomFrom(SEED);
    const counts = { legal: 0, illegal: 0, unknown: 0, foundOnlyBySearch: 0 };
    for (let round = 0; round < HISTORIES; round++) {
      const history = randomTransactions(model, random);
      const events = toEvents(history);
      for (const [consistency, isSerial, order] of LEVELS) {
        const name = `PONTOON_TEST_SEED=${SEED}, ${consistency}: ${JSON.stringify(history)}`;
        const { verdict, proven, anomalyTypes, remarks } = checkTransactions(events, {
          model,
          consistency,
        });
        assertEquals(verdict !== "illegal", isPossible(history, isSerial, order), name);
        assertEquals(proven, verdict === "legal", name);
        if (verdict === "unknown") assertEquals(remarks[0]!.type, "empty-transaction-graph", name);
        counts[verdict]++;
        if (anomalyTypes[0]?.startsWith("no-")) counts.foundOnlyBySearch++;
      }
    }
    if (!IS_FULL_SCALE) return;
    assert(counts.legal > HISTORIES && counts.illegal > HISTORIES / 5, JSON.stringify(counts));
    console.log(`${model}: ${JSON.stringify(counts)} (seed ${SEED})`);
  });
}

/** Builds a history in which the transactions run one after another. */
function inTurn(...transactions: Step[][]): TransactionEvent[] {
  return toEvents(
    transactions.map((steps, i) => ({ process: i, outcome: "ok", call: i, end: i + 0.5, steps })),
  );
}

const SERIALIZABLE = { model: "rw-register", consistency: "serializable" } as const;

Deno.test("a history in which every version order has a cycle is illegal", () => {
  const history = inTurn(
    [["w", "a", 1], ["w", "b", 1]],
    [["w", "c", 1]],
    [["w", "b", 2], ["r", "a", null]],
    [["r", "b", 2], ["r", "a", 1]],
    [["r", "c", 1]],
  );
  const { verdict, anomalies } = checkTransactions(history, SERIALIZABLE);
  assertEquals([verdict, anomalies[0]!.type], ["illegal", "no-snapshot-order"]);
  assertEquals(anomalies[0]!.transactions.map(({ id }) => id), [0, 2, 3]);
  const unproven = checkTransactions(history, { ...SERIALIZABLE, exactStepsMax: 0 });
  assertEquals([unproven.verdict, unproven.proven], ["legal", false]);
  assertStringIncludes(reportTransactions("h", unproven), "Not proven");
});

Deno.test("a long legal history is proven", () => {
  const history = inTurn(...Array.from(
    { length: 2000 },
    (_, i): Step[] => [["r", (i + 6) % 7, i === 0 ? null : i - 1], ["w", i % 7, i]],
  ));
  assertStringIncludes(reportTransactions("h", checkTransactions(history, SERIALIZABLE)), "Proven");
});

Deno.test("a cycle search that is cut short gives an unknown verdict", () => {
  const history = inTurn(
    [["append", "x", 1], ["r", "y", []]],
    [["append", "y", 1], ["r", "z", []]],
    [["append", "z", 1], ["r", "x", []]],
  );
  const options = { model: "list-append", consistency: "serializable" } as const;
  assertEquals(checkTransactions(history, options).verdict, "illegal");
  const { verdict, strongest } = checkTransactions(history, { ...options, timeoutMs: 0 });
  assertEquals(verdict, "unknown");
  assert(!strongest.includes("serializable"));
});

Deno.test("an unwritten value that is read after a write is not the initial value", () => {
  const history = inTurn([["w", "x", 1]], [["r", "x", 2]]);
  assertEquals(checkTransactions(history, { model: "rw-register" }).anomalyTypes, ["garbage-read"]);
  const before = checkTransactions(inTurn([["r", "x", 2]], [["w", "x", 1]]), {
    model: "rw-register",
  });
  assertEquals([before.verdict, before.proven], ["legal", false]);
});

Deno.test("an operation that is not a transaction is rejected with its line", () => {
  for (const [f, value] of [["read", 3], ["cas", [1, 2]], ["tx", [["w", "x", 1]]]] as const) {
    const history = [...inTurn([["w", "x", 5]]), { type: "ok", f, value, line: 3 } as const];
    assertThrows(() => checkTransactions(history, SERIALIZABLE), HistoryError, "line 3: ");
  }
});
