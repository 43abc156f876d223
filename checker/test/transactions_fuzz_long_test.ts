// Differential fuzzing of the transaction checker. The reference represents dependencies as
// matrices and closes them with Warshall's algorithm, without any graph search. Both must rule out
// the same consistency models.

import { assert, assertEquals } from "@std/assert";
import type { Json } from "../history/types.ts";
import {
  FULLY_CHECKED_MODELS,
  impliedAnomalies,
  ruledOut,
  strongestOf,
  timeOrderOf,
  versionOrdersOf,
} from "../transactions/consistency.ts";
import {
  checkTransactions,
  type CycleType,
  type Step,
  type TransactionEvent,
  type TransactionVerdict,
  VERSION_ORDERS,
  type VersionOrder,
} from "../transactions/mod.ts";
import { randomFrom } from "./random_history.ts";

const HISTORIES = Number(Deno.env.get("PONTOON_FUZZ_HISTORIES") ?? 500);
const SEED = Number(Deno.env.get("PONTOON_TEST_SEED") ?? Math.floor(Math.random() * 2 ** 31));

interface Transaction {
  readonly process: number;
  readonly outcome: "ok" | "fail" | "info";
  readonly call: number;
  /** Position of the completion. */
  readonly end: number;
  steps: Step[];
}

type Relation = boolean[][];

const relation = (count: number, holds: (a: number, b: number) => boolean): Relation =>
  Array.from(
    { length: count },
    (_, a) => Array.from({ length: count }, (_, b) => a !== b && holds(a, b)),
  );

const union = (...relations: Relation[]): Relation =>
  relations[0]!.map((row, a) => row.map((_, b) => relations.some((each) => each[a]![b])));

function closure(given: Relation): Relation {
  const closed = given.map((row) => [...row]);
  for (const k of closed.keys()) {
    for (const a of closed.keys()) {
      if (closed[a]![k]) { for (const b of closed.keys()) closed[a]![b] ||= closed[k]![b]!; }
    }
  }
  return closed;
}

/** Returns the composition of two relations: `one` followed by `two`. */
const compose = (one: Relation, two: Relation): Relation =>
  one.map((row) => row.map((_, b) => row.some((holds, k) => holds && two[k]![b])));

const loops = (given: Relation) => given.some((row, a) => row[a]);

/** Returns the cycle types that the dependencies contain. */
function classes(
  { ww, wr, rw }: { readonly ww: Relation; readonly wr: Relation; readonly rw: Relation },
  time: Relation,
  suffix: "" | "-process" | "-realtime",
): CycleType[] {
  const flow = closure(union(ww, wr, time));
  const found: CycleType[] = [];
  if (loops(closure(union(ww, time)))) found.push(`G0${suffix}`);
  if (loops(flow)) found.push(`G1c${suffix}`);
  if (loops(compose(rw, flow))) found.push(`G-single-item${suffix}`);
  if (loops(closure(compose(rw, flow)))) found.push(`G-nonadjacent-item${suffix}`);
  if (loops(compose(rw, closure(union(rw, flow))))) found.push(`G2-item${suffix}`);
  return found;
}

function draftTransactions(random: () => number, newSteps: (id: number) => Step[]): Transaction[] {
  const draw = (limit: number) => Math.floor(random() * limit);
  const count = 2 + draw(8);
  const calls: { readonly process: number; readonly call: number }[] = [];
  const transactions: Transaction[] = [];
  let clock = 0;
  const open = new Set<(typeof calls)[number]>();
  let process = 0;
  while (transactions.length < count) {
    if (open.size === 0 || random() < 0.5 && calls.length < count) {
      const idle = [0, 1, 2].filter((each) => ![...open].some((call) => call.process === each));
      const call = {
        process: idle.length > 0 ? idle[draw(idle.length)]! : 3 + process++,
        call: clock++,
      };
      calls.push(call);
      open.add(call);
      continue;
    }
    const call = [...open][draw(open.size)]!;
    open.delete(call);
    const dice = random();
    const outcome = dice < 0.85 ? "ok" : dice < 0.93 ? "info" : "fail";
    const steps = newSteps(transactions.length);
    transactions.push({ ...call, end: clock++, outcome, steps });
  }
  return transactions;
}

/** Draws keys that are usually distinct, because two random reads of one key would rarely agree. */
function drawKeys(random: () => number, keyCount: number): number[] {
  const keys = Array.from(
    { length: 1 + Math.floor(random() * 3) },
    () => Math.floor(random() * keyCount),
  );
  return random() < 0.9 ? [...new Set(keys)] : keys;
}

function events(transactions: readonly Transaction[]): TransactionEvent[] {
  return transactions.flatMap(({ process, outcome, call, end, steps }) => {
    const requested = steps.map(([f, key, value]): Step => [f, key, f === "r" ? null : value!]);
    return [
      { at: call, event: { process, type: "invoke", value: requested } as const },
      { at: end, event: { process, type: outcome, value: outcome === "ok" ? steps : requested } },
    ];
  }).sort((a, b) => a.at - b.at).map(({ event }) => event);
}

/**
 * Asserts that the verdict rules out the same models as the reference, given the same non-cycle
 * anomalies.
 */
function compare(
  transactions: readonly Transaction[],
  relations: Parameters<typeof classes>[0],
  verdict: TransactionVerdict,
  order: "none" | "process" | "realtime",
  name: string,
): void {
  const known = transactions.filter(({ outcome }) => outcome !== "fail");
  const before = (by: "process" | "realtime") =>
    relation(known.length, (a, b) => {
      const [one, two] = [known[a]!, known[b]!];
      if (one.outcome !== "ok" || one.end > two.call) return false;
      return by === "realtime" || one.process === two.process;
    });
  const ofData = classes(relations, relation(known.length, () => false), "");
  const inSessions = order === "none" ? [] : classes(relations, before("process"), "-process");
  const inTime = order === "realtime" ? classes(relations, before(order), "-realtime") : [];
  const expected = new Set<string>([...ofData, ...order === "process" ? inSessions : inTime]);
  const found = [...verdict.anomalyTypes, ...verdict.allowedTypes];
  const others = found.filter((type) => !/^(G0|G1c|G-|G2)/.test(type));
  assertEquals([...ruledOut(found)].sort(), [...ruledOut([...others, ...expected])].sort(), name);
  const impossible = ruledOut([...others, ...expected, ...inSessions]);
  const possible = [...FULLY_CHECKED_MODELS].filter((model) =>
    !impossible.has(model) && (timeOrderOf(model) === "none" || timeOrderOf(model) === order ||
      order === "realtime")
  );
  assertEquals([...verdict.strongest].sort(), strongestOf(new Set(possible)).sort(), name);
  // The dependencies of an internally inconsistent transaction are not meaningful.
  if (!found.includes("internal") && !found.includes("future-read")) {
    const implied = impliedAnomalies(found);
    // A cycle of inferred write-write edges may be reported as G1c, using write-read edges instead.
    const isReported = (type: string) =>
      implied.has(type) || type === "G0" && verdict.model === "rw-register" && implied.has("G1c");
    assertEquals(ofData.filter((type) => !isReported(type)), [], name);
  }
  for (const { type, cycle } of verdict.anomalies) {
    if (cycle === undefined) continue;
    assert(expected.has(type), `${name}: the reference has no ${type}`);
    cycle.forEach(({ to }, i) => assertEquals(to, cycle[(i + 1) % cycle.length]!.from, name));
  }
}

const ORDERS = [
  ["serializable", "none"],
  ["strong-session-serializable", "process"],
  ["strict-serializable", "realtime"],
] as const;

Deno.test("list-append: the checker agrees with the reference on random histories", () => {
  const random = randomFrom(SEED);
  const draw = (limit: number) => Math.floor(random() * limit);
  for (let round = 0; round < HISTORIES; round++) {
    const name = `seed ${SEED}, history ${round}`;
    const keyCount = 1 + draw(3);
    let element = 0;
    const transactions = draftTransactions(
      random,
      () =>
        Array.from(
          { length: 1 + draw(3) },
          (): Step =>
            random() < 0.5 ? ["append", draw(keyCount), ++element] : ["r", draw(keyCount), null],
        ),
    );
    // Choose an order for the appends. Each read then returns a random prefix of it.
    const lists = Array.from({ length: keyCount }, () => [] as number[]);
    const isOrderly = random() < 0.7;
    for (const { steps, outcome } of transactions) {
      for (const [f, key, value] of steps) {
        if (f !== "append" || outcome === "fail" && random() < 0.9) continue;
        const list = lists[key as number]!;
        list.splice(isOrderly ? list.length : draw(list.length + 1), 0, value as number);
      }
    }
    for (const transaction of transactions) {
      transaction.steps = transaction.steps.map((step): Step => {
        if (step[0] !== "r") return step;
        const list = lists[step[1] as number]!;
        return ["r", step[1], list.slice(0, draw(list.length + 1))];
      });
    }
    const known = transactions.filter(({ outcome }) => outcome !== "fail");
    const reads = (t: Transaction) =>
      t.outcome === "ok" ? t.steps.filter(([f]) => f === "r") as [string, number, number[]][] : [];
    const appends = (t: Transaction) =>
      t.steps.filter(([f]) => f === "append") as [string, number, number][];
    const seen = lists.map((list, key) =>
      list.slice(
        0,
        Math.max(
          0,
          ...known.flatMap(reads).filter(([, k]) => k === key).map(([, , l]) => l.length),
        ),
      )
    );
    /** Returns an element's index in the observed order. Unobserved elements come last. */
    const place = (key: number, value: number) => {
      const at = seen[key]!.indexOf(value);
      return at < 0 ? seen[key]!.length : at;
    };
    const relations = {
      ww: relation(
        known.length,
        (a, b) =>
          appends(known[a]!).some(([, k, v]) =>
            appends(known[b]!).some(([, l, w]) => k === l && place(k, v) < place(l, w))
          ),
      ),
      wr: relation(
        known.length,
        (a, b) =>
          appends(known[a]!).some(([, k, v]) =>
            reads(known[b]!).some(([, l, list]) => k === l && list.at(-1) === v)
          ),
      ),
      // If the reader itself appended first, its own append is what overwrote the version that it
      // read.
      rw: relation(
        known.length,
        (a, b) =>
          reads(known[a]!).some(([, k, { length }]) =>
            appends(known[b]!).some(([, l, w]) =>
              k === l && place(l, w) >= length &&
              !appends(known[a]!).some(([, m, v]) =>
                m === k && place(m, v) >= length && place(m, v) < place(l, w)
              )
            )
          ),
      ),
    };
    for (const [consistency, order] of ORDERS) {
      const verdict = checkTransactions(events(transactions), {
        model: "list-append",
        consistency,
      });
      compare(transactions, relations, verdict, order, `${name}, ${consistency}`);
    }
  }
});

/**
 * Infers a key's version order from each source in turn, skipping a source that contradicts earlier
 * ones.
 */
function versionOrder(
  known: readonly Transaction[],
  key: number,
  orders: readonly VersionOrder[],
): (from: Json, to: Json) => boolean {
  const touches = known.map(({ steps, outcome }) => {
    const own = steps.filter(([f, k]) => k === key && (f === "w" || outcome === "ok"));
    const writes = own.filter(([f]) => f === "w");
    return {
      found: own.length > 0 && own[0]![0] === "r" ? own[0]![2] : undefined,
      left: writes.at(-1)?.[2],
    };
  });
  const values = [...new Set(touches.flatMap(({ found, left }) => [found, left]))].filter((
    value,
  ): value is Json => value !== undefined);
  const before = ({ found, left }: (typeof touches)[number]) => found === undefined ? left : found;
  const after = ({ found, left }: (typeof touches)[number]) => left === undefined ? found : left;
  const pairs = (holds: (one: Transaction, two: Transaction) => boolean) => (v: Json, w: Json) =>
    known.some((one, a) =>
      known.some((two, b) =>
        one.outcome === "ok" && after(touches[a]!) === v && before(touches[b]!) === w &&
        holds(one, two)
      )
    );
  const isNext = (one: Transaction, two: Transaction) => {
    const own = known.filter((each, i) =>
      each.process === one.process && each.outcome === "ok" && before(touches[i]!) !== undefined
    );
    return own.includes(two) && own.indexOf(two) === own.indexOf(one) + 1;
  };
  const sources: Record<string, (v: Json, w: Json) => boolean> = {
    "initial-state": (v) => v === null,
    "writes-follow-reads": (v, w) =>
      touches.some(({ found, left }, i) => known[i]!.outcome === "ok" && found === v && left === w),
    "sequential-keys": pairs(isNext),
    "linearizable-keys": (v, w) =>
      sources["writes-follow-reads"]!(v, w) || pairs((one, two) => one.end < two.call)(v, w),
  };
  let taken = relation(values.length, () => false);
  for (
    const name of ["initial-state", "writes-follow-reads", "sequential-keys", "linearizable-keys"]
  ) {
    if (name !== "initial-state" && !orders.includes(name as VersionOrder)) continue;
    const more = union(
      taken,
      relation(values.length, (a, b) => sources[name]!(values[a], values[b])),
    );
    if (!loops(closure(more))) taken = more;
  }
  return (from, to) => taken[values.indexOf(from)]?.[values.indexOf(to)] ?? false;
}

Deno.test("rw-register: the checker agrees with the reference on random histories", () => {
  const random = randomFrom(SEED ^ 0x5eed);
  const draw = (limit: number) => Math.floor(random() * limit);
  for (let round = 0; round < HISTORIES; round++) {
    const name = `seed ${SEED}, history ${round}`;
    const keyCount = 1 + draw(3);
    let value = 0;
    const transactions = draftTransactions(
      random,
      () =>
        drawKeys(random, keyCount).flatMap((key): Step[] => {
          const write: Step = ["w", key, ++value];
          return random() < 0.3
            ? [["r", key, null], write]
            : random() < 0.4
            ? [write]
            : [["r", key, null]];
        }),
    );
    // Execute the transactions sequentially, but let some reads return stale values.
    const held = Array.from({ length: keyCount }, (): (number | null)[] => [null]);
    const staleShare = random() < 0.5 ? 0.05 : 0.5;
    for (const transaction of transactions) {
      transaction.steps = transaction.steps.map((step): Step => {
        const values = held[step[1] as number]!;
        if (step[0] === "w") {
          if (transaction.outcome !== "fail") values.push(step[2] as number);
          return step;
        }
        return [
          "r",
          step[1],
          random() < staleShare ? values[draw(values.length)]! : values.at(-1)!,
        ];
      });
    }
    const drawn = VERSION_ORDERS.filter(() => random() < 0.5);
    const known = transactions.filter(({ outcome }) => outcome !== "fail");
    const reads = (t: Transaction) =>
      (t.outcome === "ok" ? t.steps : []).filter(([f, key], i) =>
        f === "r" && t.steps.findIndex(([, k]) => k === key) === i
      );
    const writes = (t: Transaction) =>
      t.steps.filter(([f, key], i) =>
        f === "w" && !t.steps.slice(i + 1).some(([g, k]) => g === "w" && k === key)
      );
    const related = (
      of: (t: Transaction) => readonly Step[],
      to: (t: Transaction) => readonly Step[],
      holds: (key: number, v: Json, w: Json) => boolean,
    ) =>
      relation(
        known.length,
        (a, b) =>
          of(known[a]!).some(([, k, v]) =>
            to(known[b]!).some(([, l, w]) => k === l && holds(k as number, v!, w!))
          ),
      );
    const made = new Map<string, Parameters<typeof classes>[0]>();
    const relationsBy = (orders: readonly VersionOrder[]) => {
      const name = orders.join();
      if (made.has(name)) return made.get(name)!;
      const earlier = held.map((_, key) => versionOrder(known, key, orders));
      made.set(name, {
        ww: related(writes, writes, (key, v, w) => earlier[key]!(v, w)),
        wr: related(writes, reads, (_, v, w) => v === w),
        rw: related(reads, writes, (key, v, w) => earlier[key]!(v, w)),
      });
      return made.get(name)!;
    };
    for (const [consistency, order] of ORDERS) {
      const implied = versionOrdersOf(consistency);
      const versionOrders = VERSION_ORDERS.filter((name) =>
        drawn.includes(name) || implied.includes(name)
      );
      const relations = relationsBy(versionOrders);
      const options = { model: "rw-register", consistency, versionOrders } as const;
      const verdict = checkTransactions(events(transactions), options);
      const untold = checkTransactions(events(transactions), { ...options, versionOrders: drawn });
      assertEquals(untold.verdict, verdict.verdict, `${name}, ${consistency} implies its orders`);
      compare(transactions, relations, verdict, order, `${name}, ${consistency}, ${versionOrders}`);
    }
  }
});
