// Tests the bank, counter and total-queue checkers against brute-force oracles that share no code
// with them. `PONTOON_FUZZ_HISTORIES` sets the number of random histories per model, and
// `PONTOON_TEST_SEED` replays a run.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { IS_FULL_SCALE, scale } from "../../test/support/scale.ts";
import { check, HistoryError, type Json, MODEL_NAMES, modelNamed } from "../mod.ts";
import { randomFrom, SHAPES } from "./random_history.ts";

const HISTORIES = Number(Deno.env.get("PONTOON_FUZZ_HISTORIES") ?? scale(200, 1000));
const SEED = Number(Deno.env.get("PONTOON_TEST_SEED") ?? Math.floor(Math.random() * 2 ** 31));

interface Call {
  process: number;
  call: number;
  return?: number;
  input: { f: string; key: string; value?: Json };
  output?: Json;
}

type Pick = <T>(...items: T[]) => T;

interface Oracle {
  init?: Json;
  draw(pick: Pick): [f: string, value: Json, output: Json];
  /** Decides the calls on one key. */
  isLegal(calls: Call[]): boolean;
}

const named = (calls: Call[], f: string) => calls.filter(({ input }) => input.f === f);
const isDone = (call: Call) => call.return !== undefined;
const precedes = (a: Call, b: Call) => isDone(a) && a.return! < b.call;
const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0);

function subsets<T>(items: T[]): T[][] {
  return items.reduce<T[][]>((all, item) => all.flatMap((some) => [some, [...some, item]]), [[]]);
}

const ORACLES: Record<string, Oracle> = {
  "bank": {
    init: 4,
    draw(pick) {
      const a = pick(0, 1, 2, 3, 4, 1, 2, 3, 5);
      const b = pick<number | null>(...Array(12).fill(4 - a), 2, null);
      const transfer = { from: 0, to: 1, amount: 1 };
      return pick<[string, Json, Json]>(
        ["transfer", transfer, transfer],
        ["read", null, [a, b]],
        ["read", null, { a, b }],
      );
    },
    // A read must equal some distribution of the total over the accounts.
    isLegal: (calls) =>
      named(calls, "read").filter(isDone).every(({ output }) =>
        [0, 1, 2, 3, 4].some((a) => Object.values(output!).join() === `${a},${4 - a}`)
      ),
  },
  "counter": {
    draw: (pick) =>
      pick<[string, Json, Json]>(
        ["add", pick(1, 1, 2, -1, 0), null],
        ["add", 1, 1],
        ["read", null, pick(0, 0, 1, 1, 2, 3, -1, null)],
      ),
    // A read must lie between two sums of adds that it could have observed.
    isLegal: (calls) =>
      named(calls, "read").filter(isDone).every((read) => {
        const adds = named(calls, "add");
        const visible = subsets(adds).filter((some) =>
          adds.every((add) => some.includes(add) ? !precedes(read, add) : !precedes(add, read))
        );
        if (read.output === null) return visible.some((some) => some.length === 0);
        const sums = visible.map((some) => sum(some.map(({ input }) => input.value as number)));
        const seen = read.output as number;
        return sums.some((one) => one <= seen) && sums.some((one) => one >= seen);
      }),
  },
  "total-queue": {
    draw: (pick) =>
      pick<[string, Json, Json]>(
        ["enqueue", pick(1, 2, 3), null],
        ["enqueue", pick(1, 2), null],
        ["dequeue", null, pick(null, null, 1, 2)],
        ["drain", null, pick<Json>([], [], [1], [2, 1])],
      ),
    // Some choice of responses for the calls of unknown outcome must leave no value behind.
    isLegal(calls) {
      const enqueues = named(calls, "enqueue");
      const takers = calls.filter((call) => !enqueues.includes(call));
      const valuesOf = ({ output }: Call) => [output ?? []].flat() as Json[];
      const isInvented = takers.filter(isDone).some((taker) =>
        valuesOf(taker).some((value) =>
          !enqueues.some((one) => one.input.value === value && !precedes(taker, one))
        )
      );
      const drains = named(calls, "drain").filter(isDone);
      const due = enqueues.filter((one) => drains.some((drain) => precedes(one, drain)))
        .map(({ input }) => input.value!);
      const count = (values: Json[], value: Json) => values.filter((one) => one === value).length;
      const go = ([taker, ...rest]: Call[], taken: Json[]): boolean =>
        taker === undefined
          ? due.every((value) => count(taken, value) >= count(due, value))
          : (isDone(taker)
            ? [valuesOf(taker)]
            : taker.input.f === "drain"
            ? [due]
            : [[1], [2], [3]])
            .some((values) => go(rest, [...taken, ...values]));
      return !isInvented && go(takers, []);
    },
  },
};

for (const [name, oracle] of Object.entries(ORACLES)) {
  Deno.test(`check() agrees with brute force on random histories of ${name}`, () => {
    const random = randomFrom(SEED);
    const pick: Pick = (...items) => items[Math.floor(random() * items.length)]!;
    const model = modelNamed({ name, init: oracle.init });
    let legal = 0;
    for (let round = 0; round < HISTORIES; round++) {
      const calls = Array.from({ length: pick(1, 3, 4, 5, 6, 7, 8) }, (_, process): Call => {
        const [f, value, output] = oracle.draw(pick);
        const call = { process, call: process, input: { f, key: pick("a", "a", "b"), value } };
        return random() < 0.2 ? call : { ...call, return: process + pick(0, 0, 1, 3), output };
      });
      const isLegal = ["a", "b"].every((key) =>
        oracle.isLegal(calls.filter(({ input }) => input.key === key))
      );
      if (isLegal) legal++;
      assertEquals(
        check(calls, model, { allowEmpty: true }).verdict,
        isLegal ? "linearizable" : "illegal",
        `PONTOON_TEST_SEED=${SEED}: ${JSON.stringify(calls)}`,
      );
    }
    if (!IS_FULL_SCALE) return;
    assert(legal > HISTORIES / 10 && legal < HISTORIES * 0.9, `${legal} histories are legal`);
    console.log(`${name}: ${legal} of ${HISTORIES} legal (seed ${SEED})`);
  });
}

Deno.test("every model is compared with brute force", () => {
  assertEquals(MODEL_NAMES.filter((name) => !(name in ORACLES || name in SHAPES)), []);
});

Deno.test("an operation that cannot be checked is rejected with its line", () => {
  const cases: [model: string, f: string, output: Json | undefined][] = [
    ["counter", "read", "2"],
    ["counter", "read", undefined],
    ["bank", "read", 100],
    ["bank", "read", [50, "50"]],
    ["bank", "read", undefined],
    ["total-queue", "drain", 1],
    ["total-queue", "enqueue", null],
    ["set", "contains", 1],
  ];
  for (const [name, f, output] of cases) {
    const history = [{
      process: 0,
      call: 0,
      return: 1,
      input: { f, value: null },
      output,
      line: 7,
    }];
    assertThrows(() => check(history, modelNamed({ name })), HistoryError, "line 7: ");
  }
});

Deno.test("bank: allowNegative permits debts but still requires the total", () => {
  const model = modelNamed({ name: "bank", init: { total: 4, allowNegative: true } });
  const read = (output: number[]) =>
    check([{ process: 0, call: 0, return: 1, input: { f: "read" }, output }], model).verdict;
  assertEquals([read([5, -1]), read([5, -2])], ["linearizable", "illegal"]);
});
