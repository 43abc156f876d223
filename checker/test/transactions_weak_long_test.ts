// Tests the weak isolation models against brute force over their published definitions: the abstract
// executions of Cerone et al. (2015), and the phenomena of Adya (1999) under every version order.
// `PONTOON_FUZZ_HISTORIES` sets the number of histories, and `PONTOON_TEST_SEED` replays a run.

import { assert, assertEquals } from "@std/assert";
import { checkTransactions, type ConsistencyModel, type Json, type Step } from "../mod.ts";
import type { TransactionEvent, TransactionModel } from "../mod.ts";
import { randomFrom } from "./random_history.ts";

const HISTORIES = Number(Deno.env.get("PONTOON_FUZZ_HISTORIES") ?? 100);
const SEED = Number(Deno.env.get("PONTOON_TEST_SEED") ?? Math.floor(Math.random() * 2 ** 31));

interface Transaction {
  outcome: "ok" | "info";
  steps: Step[];
}
type Order = readonly Transaction[];

const writesOf = ({ steps }: Transaction) => steps.filter(([f]) => f !== "r");
const writes = (t: Transaction, key: Json) => writesOf(t).some((step) => step[1] === key);
const conflict = (a: Transaction, b: Transaction) => writesOf(a).some(([, key]) => writes(b, key));
const same = (a: unknown, b: unknown) => JSON.stringify(a) === JSON.stringify(b);

/** Returns the value of a key after these steps. */
function valueAfter(steps: readonly Step[], key: Json): Json {
  const own = steps.filter((step) => step[0] !== "r" && step[1] === key);
  return own[0]?.[0] === "append" ? own.map((step) => step[2]!) : own.at(-1)?.[2] ?? null;
}

/** Yields the commit orders in which no transaction reads a value that is written later. */
function* orders(rest: Order, placed: Order = []): Generator<Order> {
  if (rest.every(({ outcome }) => outcome === "info")) yield placed;
  for (const [i, next] of rest.entries()) {
    const others = rest.toSpliced(i, 1);
    const later = others.flatMap(writesOf).map((step) => step[2]);
    const read = next.steps.flatMap(([f, , value]) => f === "r" ? value : []);
    if (next.outcome === "ok" && read.some((value) => later.includes(value))) continue;
    yield* orders(others, [...placed, next]);
  }
}

interface Read {
  reader: number;
  step: number;
  key: Json;
  /** The transactions whose writes it returned. The last one installed its version. */
  seen: number[];
}

/** Returns the reads of other transactions' versions, or undefined if the order has G0 or G1. */
function resolveReads(order: Order): Read[] | undefined {
  const reads: Read[] = [];
  for (const [reader, { outcome, steps }] of order.entries()) {
    for (const [step, [f, key, value]] of steps.entries()) {
      if (f !== "r" || outcome !== "ok") continue;
      const isList = Array.isArray(value);
      const own = steps.slice(0, step);
      const earlier = order.slice(0, reader);
      const after = (count: number, more: Step[] = []) =>
        same(valueAfter([...earlier.slice(0, count).flatMap((t) => t.steps), ...more], key), value);
      const isOwn = own.some((one, i) => one[0] !== "r" && after(reader, own.slice(0, i + 1)));
      const count = isOwn ? reader : [...Array(reader + 1).keys()].find((count) => after(count));
      if (count === undefined) return undefined;
      const writers = [...Array(count).keys()].filter((i) => writes(order[i]!, key));
      const isOwnValue = !isList && own.some((one) => one[0] !== "r" && one[2] === value);
      if (!isOwnValue) reads.push({ reader, step, key, seen: writers.slice(isList ? 0 : -1) });
    }
  }
  return reads;
}

/** Returns the transactions that installed a later version than the read returned. */
const overwriters = (order: Order, { key, seen, reader }: Read) =>
  [...order.keys()].filter((i) =>
    i > (seen.at(-1) ?? -1) && i !== reader && writes(order[i]!, key)
  );

/** Returns the transactions that are reachable from `from` in the serialization graph. */
function reach(order: Order, reads: Read[], from: number, anti: (i: number) => boolean) {
  const reached = new Set([from]);
  for (const a of reached) {
    order.forEach((t, b) => b > a && conflict(order[a]!, t) && reached.add(b));
    for (const read of reads) {
      if (read.seen.includes(a)) reached.add(read.reader);
      if (read.reader === a && anti(a)) overwriters(order, read).forEach((b) => reached.add(b));
    }
  }
  return reached;
}

/** Returns the transactions that the steps up to a read have read from or overwritten. */
function touchedBefore(order: Order, reads: Read[], { reader, step }: Read, withWrites: boolean) {
  const { steps } = order[reader]!;
  const installed = steps.filter(([f, key], i) =>
    f !== "r" && i < step && !steps.slice(i + 1).some((next) => next[0] !== "r" && next[1] === key)
  );
  return [...Array(reader).keys()].filter((i) =>
    reads.some((read) => read.reader === reader && read.step <= step && read.seen.includes(i)) ||
    withWrites && installed.some(([, key]) => writes(order[i]!, key))
  );
}

/** For each of Adya's models, whether a read that missed the write of `missed` is forbidden. */
const PHENOMENA: Record<string, (o: Order, all: Read[], read: Read, missed: number) => boolean> = {
  "read-committed": () => false,
  "cursor-stability": (o, _, { reader, key }, missed) => missed < reader && writes(o[reader]!, key),
  "monotonic-atomic-view": (o, all, read, missed) =>
    touchedBefore(o, all, read, false).includes(missed),
  "monotonic-view": (o, all, read, missed) =>
    touchedBefore(o, all, read, true).some((i) => reach(o, all, missed, () => false).has(i)),
  "monotonic-snapshot-read": (o, all, read, missed) =>
    touchedBefore(o, all, read, true).some((i) => missed <= i),
  "consistent-view": (o, all, { reader }, missed) => reach(o, all, missed, () => false).has(reader),
  "forward-consistent-view": (...given) => PHENOMENA["consistent-view"]!(...given),
  "update-serializable": (o, all, { reader }, missed) =>
    reach(o, all, missed, (i) => writesOf(o[i]!).length > 0).has(reader),
  "repeatable-read": (o, all, { reader }, missed) => reach(o, all, missed, () => true).has(reader),
};

/** The axioms that each of Cerone's models adds to internal and external consistency. */
const AXIOMS: Record<string, string[]> = {
  "read-atomic": [],
  "update-atomic": ["NoConflict"],
  "causal-cerone": ["TransVis"],
  "parallel-snapshot-isolation": ["TransVis", "NoConflict"],
  "prefix": ["Prefix"],
};

/** Tries every visibility relation. `visible[i]` is the bit set that transaction i sees. */
function hasVisibility(order: Order, axioms: string[], visible: number[] = []): boolean {
  const t = order[visible.length];
  if (t === undefined) return true;
  return [...Array(2 ** visible.length).keys()].some((set) => {
    const sees = (i: number) => (set >> i & 1) === 1;
    const holds = visible.every((theirs, i) =>
      !(axioms.includes("NoConflict") && !sees(i) && conflict(order[i]!, t)) &&
      !(axioms.includes("TransVis") && sees(i) && (theirs & ~set) !== 0) &&
      !(axioms.includes("Prefix") && !sees(i) && set >> i !== 0)
    );
    if (!holds) return false;
    const snapshot = order.filter((_, i) => sees(i)).flatMap(({ steps }) => steps);
    return t.steps.every(([f, key, value], i) =>
      f !== "r" || t.outcome === "info" ||
      same(valueAfter([...snapshot, ...t.steps.slice(0, i)], key), value)
    ) && hasVisibility(order, axioms, [...visible, set]);
  });
}

/** Generates transactions whose reads see arbitrary subsets or old versions of the earlier ones. */
function randomHistory(model: TransactionModel, random: () => number): Transaction[] {
  const draw = (limit: number) => Math.floor(random() * limit);
  const keys = ["x", "y", "z"].slice(draw(2));
  const history: Transaction[] = [];
  let value = 0;
  for (const count = 3 + draw(3); history.length < count;) {
    const readShare = [0.1, 0.5, 0.5, 1][draw(4)]!;
    const subset = history.filter(() => random() < 0.6);
    const steps: Step[] = [];
    for (const length = 1 + draw(3); steps.length < length;) {
      const key = keys[draw(keys.length)]!;
      const seen = random() < 0.3 ? history.slice(0, draw(history.length + 1)) : subset;
      // A list has one sequence of versions, and an own append extends the latest.
      const last = writes({ outcome: "ok", steps }, key) ? history.at(-1) : seen.at(-1);
      const base = model === "list-append" ? history.slice(0, history.indexOf(last!) + 1) : seen;
      const visible = random() < 0.5 && model === "list-append" ? seen : base;
      const before = [...visible.flatMap((t) => t.steps), ...random() < 0.95 ? steps : []];
      steps.push(
        random() < readShare
          ? ["r", key, valueAfter(before, key)]
          : [model === "list-append" ? "append" : "w", key, ++value],
      );
    }
    history.push({ outcome: random() < 0.9 ? "ok" : "info", steps });
  }
  // Hide the order of generation from the checker.
  return history.map((t) => ({ t, at: random() })).sort((a, b) => a.at - b.at).map(({ t }) => t);
}

function toEvents(history: readonly Transaction[]): TransactionEvent[] {
  return history.flatMap(({ outcome, steps }, process): TransactionEvent[] => {
    const requested = steps.map(([f, key, value]): Step => [f, key, f === "r" ? null : value!]);
    return [
      { process, type: "invoke", value: requested },
      { process, type: outcome, value: outcome === "ok" ? steps : requested },
    ];
  });
}

for (const model of ["rw-register", "list-append"] as const) {
  Deno.test(`${model}: verdicts of the weak models agree with brute force`, () => {
    const random = randomFrom(SEED);
    const counts: Record<string, Record<string, number>> = {};
    for (let round = 0; round < HISTORIES; round++) {
      const history = randomHistory(model, random);
      const committed = [...orders(history)].flatMap((order) => {
        const reads = resolveReads(order);
        return reads === undefined ? [] : [{ order, reads }];
      });
      for (const name of [...Object.keys(PHENOMENA), ...Object.keys(AXIOMS)]) {
        const isLegal = committed.some(({ order, reads }) =>
          name in AXIOMS
            ? hasVisibility(order, AXIOMS[name]!)
            : !reads.some((read) =>
              overwriters(order, read).some((missed) =>
                PHENOMENA[name]!(order, reads, read, missed)
              )
            )
        );
        const consistency = name as ConsistencyModel;
        const { verdict, proven, remarks } = checkTransactions(toEvents(history), {
          model,
          consistency,
        });
        const place = `PONTOON_TEST_SEED=${SEED}, ${name}: ${JSON.stringify(history)}`;
        assertEquals(verdict !== "illegal", isLegal, place);
        assertEquals(proven, verdict === "legal", place);
        if (verdict === "unknown") assertEquals(remarks[0]!.type, "empty-transaction-graph", place);
        (counts[name] ??= { legal: 0, illegal: 0, unknown: 0 })[verdict]!++;
      }
    }
    const { legal, illegal } = counts["parallel-snapshot-isolation"]!;
    assert(legal! > 0 && illegal! > 0, `seed ${SEED}`);
    if (HISTORIES > 1000) console.table(counts);
  });
}

/** Interleaves the steps of transactions without any isolation. A read may return an old version. */
function interleavedHistory(model: TransactionModel, random: () => number): Transaction[] {
  const draw = (limit: number) => Math.floor(random() * limit);
  const history = Array.from(
    { length: 2 + draw(4) },
    (): Transaction => ({ outcome: random() < 0.9 ? "ok" : "info", steps: [] }),
  );
  const applied: Step[] = [];
  for (let i = 0, length = 3 * history.length; i < length; i++) {
    const key = random() < 0.5 ? "x" : "y";
    const seen = random() < 0.8 ? applied : applied.slice(0, draw(applied.length));
    const step: Step = random() < 0.5
      ? ["r", key, valueAfter(seen, key)]
      : [model === "list-append" ? "append" : "w", key, i + 1];
    applied.push(step);
    history[random() < 0.8 ? Math.floor(i / 3) : draw(history.length)]!.steps.push(step);
  }
  return history.filter(({ steps }) => steps.length > 0);
}

/** Yields every order of the committed transactions and any of the indeterminate ones. */
function* permutations(rest: Order, placed: Order = []): Generator<Order> {
  if (rest.every(({ outcome }) => outcome === "info")) yield placed;
  for (const [i, next] of rest.entries()) {
    yield* permutations(rest.toSpliced(i, 1), [...placed, next]);
  }
}

/** Returns whether every read returns some version, if the writes are installed in this order. */
function readsVersions(order: Order): boolean {
  const steps = order.flatMap((t) => t.steps);
  return order.flatMap((t) => t.outcome === "ok" ? t.steps : []).every(([f, key, value]) =>
    f !== "r" || value === null ||
    steps.some((_, i) => same(valueAfter(steps.slice(0, i + 1), key), value))
  );
}

for (const model of ["rw-register", "list-append"] as const) {
  Deno.test(`${model}: read-uncommitted and the session and real-time variants agree with brute force`, () => {
    const random = randomFrom(SEED);
    const counts: Record<string, Record<string, number>> = {};
    for (let round = 0; round < HISTORIES; round++) {
      const history = interleavedHistory(model, random);
      const spread = [1, 3, 8][round % 3]!;
      const busyUntil: number[] = [];
      const times = new Map(history.map((t, i) => {
        const [call, end] = [i - random() * spread, i + random() * spread];
        // Mirror some histories in time, so that their dependencies oppose the time order.
        return [t, { process: 0, call: round % 2 ? call : -end, end: round % 2 ? end : -call }];
      }));
      for (const [t, time] of [...times].sort(([, a], [, b]) => a.call - b.call)) {
        time.process = Math.floor(random() * 2);
        while (busyUntil[time.process]! > time.call) time.process++;
        busyUntil[time.process] = t.outcome === "ok" ? time.end : Infinity;
      }
      const events = [...times].flatMap(([t, { process, call, end }]) =>
        toEvents([t]).map((event, i) => ({ ...event, process, at: i === 0 ? call : end }))
      ).sort((a, b) => a.at - b.at);
      const possible = {
        "read-uncommitted": [...permutations(history)].filter(readsVersions),
        "read-committed": [...orders(history)].filter((order) => resolveReads(order)),
      };
      for (const [level, candidates] of Object.entries(possible)) {
        for (const prefix of ["", "strong-session-", "strong-"]) {
          const precedes = (a: Transaction, b: Transaction) =>
            prefix !== "" && a.outcome === "ok" && times.get(a)!.end < times.get(b)!.call &&
            (prefix === "strong-" || times.get(a)!.process === times.get(b)!.process);
          const isLegal = candidates.some((order) =>
            order.every((a, i) => !order.slice(0, i).some((b) => precedes(a, b)))
          );
          const consistency = prefix + level as ConsistencyModel;
          const { verdict, remarks } = checkTransactions(events, { model, consistency });
          const place = `PONTOON_TEST_SEED=${SEED}, ${consistency}: ${JSON.stringify([...times])}`;
          assertEquals(verdict !== "illegal", isLegal, place);
          if (verdict === "unknown") {
            assertEquals(remarks[0]!.type, "empty-transaction-graph", place);
          }
          (counts[consistency] ??= { legal: 0, illegal: 0, unknown: 0 })[verdict]!++;
        }
      }
    }
    const { legal, illegal } = counts["strong-read-committed"]!;
    assert(legal! > 0 && illegal! > 0, `seed ${SEED}`);
    if (HISTORIES > 1000) console.table(counts);
  });
}

/** Parses transactions such as `x:=1 y=2`, where `y=` reads the initial state. */
function parse(...texts: string[]): TransactionEvent[] {
  return toEvents(texts.map((text) => ({
    outcome: "ok",
    steps: text.split(" ").map((step): Step => {
      const [, key, sign, value] = /^(\w+)(:?=)(\d*)$/.exec(step)!;
      return [sign === "=" ? "r" : "w", key!, value === "" ? null : Number(value)];
    }),
  })));
}

Deno.test("a weak model reports its own anomaly, which the next weaker model allows", () => {
  for (
    const [anomaly, forbiddenBy, allowedBy, ...texts] of [
      ["vanished-transaction", "monotonic-atomic-view", "read-committed", "x:=1 y:=1", "x=1 y="],
      ["fractured-read", "read-atomic", "monotonic-atomic-view", "x:=1 y:=1", "y= x=1"],
      ["causality-violation", "causal-cerone", "read-atomic", "x:=1", "x=1 y:=1", "y=1 x="],
      ["long-fork", "prefix", "causal-cerone", "x:=1", "y:=1", "x=1 y=", "y=1 x="],
      ["concurrent-write", "update-atomic", "prefix", "x= y:=1 z:=1", "y= x:=1 z:=2"],
      ["G-update", "update-serializable", "consistent-view", "x= y:=1", "y= x:=1"],
    ] as [string, ConsistencyModel, ConsistencyModel, ...string[]][]
  ) {
    const run = (consistency: ConsistencyModel) =>
      checkTransactions(parse("q:=1", ...texts, "q=1"), { model: "rw-register", consistency });
    const { anomalyTypes, anomalies } = run(forbiddenBy);
    assertEquals(anomalyTypes, [anomaly]);
    assertEquals(anomalies.find(({ type }) => type === anomaly)!.transactions.length, texts.length);
    assertEquals([run(allowedBy).verdict, run(allowedBy).proven], ["legal", true], anomaly);
  }
});

Deno.test("a long history with write skew is decided, and is unknown without a budget", () => {
  const pairs = Array.from({ length: 500 }, (_, i) => {
    const old = i === 0 ? "" : i;
    return [`x=${old} y:=${i + 1}`, `y=${old} x:=${i + 1}`];
  }).flat();
  const options = { model: "rw-register", consistency: "causal-cerone" } as const;
  assertEquals(checkTransactions(parse(...pairs), options).verdict, "legal");
  const fractured = parse(...pairs, "a:=1 b:=1", "b= a=1");
  assertEquals(checkTransactions(fractured, options).anomalyTypes, ["fractured-read"]);
  assertEquals(checkTransactions(fractured, { ...options, exactStepsMax: 0 }).verdict, "unknown");
});

Deno.test("a budget that proves a history serializable also proves every weaker model", () => {
  const random = randomFrom(1);
  const draw = (bound: number) => Math.floor(random() * bound);
  const [state, open] = [new Map<number, number>(), new Map<number, TransactionEvent>()];
  const events: TransactionEvent[] = [];
  for (let written = 0; events.length < 2000;) {
    const process = draw(10);
    const completion = open.get(process);
    if (open.delete(process)) {
      events.push(completion!);
      continue;
    }
    const value = Array.from({ length: 1 + draw(4) }, () => {
      const key = draw(20);
      if (random() < 0.5) return ["r", key, state.get(key) ?? null];
      state.set(key, ++written);
      return ["w", key, written];
    });
    events.push({ process, type: "invoke", value });
    open.set(process, { process, type: "ok", value });
  }
  events.push(...open.values());
  const models = ["serializable", "parallel-snapshot-isolation", "update-serializable"] as const;
  for (const consistency of [...models, "prefix", "update-atomic", "monotonic-view"] as const) {
    const options = { model: "rw-register", consistency, exactStepsMax: 300_000 } as const;
    const { proven, remarks } = checkTransactions(events, options);
    assertEquals([consistency, proven, remarks], [consistency, true, []]);
  }
});
