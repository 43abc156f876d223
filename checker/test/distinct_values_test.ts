// Tests the fast paths for queues and sets with distinct values, against the brute-force reference
// and on histories that are too large for the search.

import { assert, assertEquals } from "@std/assert";
import { largeTest, scale } from "../../test/support/scale.ts";
import type { Operation } from "../history/types.ts";
import { casRegister, check, type Json } from "../mod.ts";
import { fifoQueue } from "../models/collections.ts";
import { set } from "../models/set.ts";
import type { AnyModel } from "../models/model.ts";
import { checkQueue } from "../search/queue.ts";
import { checkSet } from "../search/set.ts";
import { findFlaw } from "../search/verify.ts";
import { isLinearizable } from "./brute_force.ts";
import { randomFrom } from "./random_history.ts";

const HISTORIES = scale(400, 4000);
const FIRST_SEED = Number(Deno.env.get("PONTOON_TEST_SEED") ?? 1);

/**
 * Generates two to eight randomly timed operations. About 10% of the `adding` ones have an unknown
 * outcome.
 */
function randomTimes(random: () => number, adding: string, asking: string): Operation[] {
  const span = 4 + Math.floor(random() * 20);
  let value = 0;
  return Array.from({ length: 2 + Math.floor(random() * 7) }, (_, process): Operation => {
    const call = Math.floor(random() * span);
    const end = call + Math.floor(random() * span / 2);
    return random() < 0.5
      ? {
        process,
        call,
        return: random() < 0.1 ? undefined : end,
        input: { f: adding, value: value++ },
      }
      : { process, call, return: end, input: { f: asking } };
  });
}

function answered(
  operations: readonly Operation[],
  asking: string,
  response: () => Json,
): Operation[] {
  return operations.map((operation) =>
    (operation.input as { f: string }).f === asking
      ? { ...operation, output: response() }
      : operation
  );
}

interface Case {
  readonly model: AnyModel;
  readonly decide: typeof checkQueue;
  history(random: () => number): Operation[];
  /** Whether the fast path may return `inapplicable`. */
  readonly mayPass?: boolean;
}

const CASES: readonly Case[] = [
  {
    model: fifoQueue() as AnyModel,
    decide: checkQueue,
    history(random: () => number) {
      const operations = randomTimes(random, "enqueue", "dequeue");
      const left = operations.map((_, value) => value).sort(() => random() - 0.5);
      return answered(
        operations,
        "dequeue",
        () => random() < 0.25 ? null : left.pop() ?? null,
      );
    },
  },
  {
    model: { ...fifoQueue(), name: "queue with dequeues of unknown outcome" } as AnyModel,
    decide: checkQueue,
    history(random: () => number) {
      return CASES[0]!.history(random).map((operation) =>
        random() < 0.2 ? { ...operation, return: undefined } : operation
      );
    },
    mayPass: true,
  },
  {
    model: set() as AnyModel,
    decide: checkSet,
    history(random: () => number) {
      const operations = randomTimes(random, "add", "read");
      const count = operations.filter(({ input }) => (input as { f: string }).f === "add").length;
      const order = Array.from({ length: count }, (_, value) => value).sort(() => random() - 0.5);
      return answered(operations, "read", () => {
        const seen = order.slice(0, Math.floor(random() * (count + 1)));
        return random() < 0.1 ? seen.slice(1) : seen;
      });
    },
  },
];

for (const { model, decide, history, mayPass = false } of CASES) {
  Deno.test(`the fast path agrees with brute force on a ${model.name} with distinct values`, () => {
    let legal = 0;
    for (let seed = FIRST_SEED; seed < FIRST_SEED + HISTORIES; seed++) {
      const operations = history(randomFrom(seed));
      const result = decide(model, operations);
      if (mayPass && result.kind === "inapplicable") continue;
      const expected = isLinearizable(operations, model) ? "linearizable" : "illegal";
      assertEquals(result.kind, expected, `seed ${seed}: ${JSON.stringify(operations)}`);
      if (result.kind === "illegal") {
        const named = result.reduced?.operations ?? result.conflict.map((i) => operations[i]!);
        assert(
          !isLinearizable(named, model),
          `seed ${seed}: the reported conflict is linearizable`,
        );
      }
      if (result.kind !== "linearizable") continue;
      legal++;
      assertEquals(findFlaw(model, operations, result.order), undefined, `seed ${seed}`);
    }
    assert(legal > HISTORIES / 10 && legal < HISTORIES * 0.9, `${legal} were legal`);
  });
}

/** Generates a history of 20 processes in which operation `i` takes effect at time `i`. */
function longHistory(count: number, next: (i: number) => Partial<Operation>): Operation[] {
  const random = randomFrom(5);
  const free = new Array(20).fill(-1);
  return Array.from({ length: count }, (_, i) => {
    const process = i % free.length;
    const call = Math.max(free[process] + 0.001, i - random() * 10);
    free[process] = i + random() * 9;
    return { process, call, return: free[process], input: undefined, ...next(i) };
  });
}

largeTest(
  "long queue and set histories are decided without search, and a lost element is reported",
  () => {
    const queued = longHistory(20_000, (i) =>
      i % 3 < 2 ? { input: { f: "enqueue", value: i } } : {
        input: { f: "dequeue" },
        output: i / 3 >>> 0 & 1 ? (i / 3 >>> 1) * 3 + 1 : (i / 3 >>> 1) * 3,
      });
    const read: number[] = [];
    const added = longHistory(20_000, (i) => {
      if (i % 1000 === 999) return { input: { f: "read" }, output: [...read] };
      read.push(i);
      return { input: { f: "add", value: i } };
    });
    const options = { stepsMax: 0 };
    const verdicts = [queued, added].map((operations, i) =>
      check(operations, [fifoQueue(), set()][i]!, options)
    );
    assertEquals(verdicts.map(({ verdict }) => verdict), ["linearizable", "linearizable"]);
    const lost = added.with(9999, { ...added[9999]!, output: [...read.slice(1, 9990)] });
    const verdict = check(lost, set(), { timeoutMs: 5000 });
    assertEquals(verdict.verdict, "illegal");
    assert(verdict.counterexample!.operations.length > 0);
  },
);

/** Builds a sequential history. */
function inTurn(...calls: [input: Json, output?: Json][]): Operation[] {
  return calls.map(([input, output], i) => ({
    process: i % 5,
    call: 2 * i,
    ...(output === undefined ? {} : { return: 2 * i + 1, output }),
    input,
  }));
}

Deno.test("a queue history with dequeues of unknown outcome is decided", () => {
  const turns = Array.from({ length: 300 }, (_, i): [Json, Json?][] => [
    [{ f: "enqueue", value: i }, null],
    i % 100 === 50 ? [{ f: "dequeue" }] : [{ f: "dequeue" }, i],
  ]).flat();
  const queue = inTurn(...turns).map((operation, i) => ({ ...operation, process: i }));
  const verdictOf = (operations: Operation[]) =>
    check(operations, fifoQueue(), { stepsMax: 50_000 }).verdict;
  assertEquals(verdictOf(queue), "linearizable");
  // This history is illegal whatever the dequeue of unknown outcome removed.
  const crossed = inTurn(
    [{ f: "enqueue", value: 1 }, null],
    [{ f: "enqueue", value: 2 }, null],
    [{ f: "dequeue" }],
    [{ f: "dequeue" }, 2],
    [{ f: "dequeue" }, 1],
  ).map((operation, i) => ({ ...operation, process: i }));
  assertEquals(verdictOf(crossed), "illegal");
});

Deno.test("the counterexample for a read that lacks an element omits the other elements", () => {
  const added = [0, 1, 2, 3, 4, 5, 6, 7].map((value): [Json, Json] => [{ f: "add", value }, true]);
  const removed = [0, 1, 2].map((value): [Json, Json] => [{ f: "remove", value }, true]);
  const verdict = check(inTurn(...added, ...removed, [{ f: "read" }, []]), set());
  assertEquals(verdict.verdict, "illegal");
  assertEquals(verdict.counterexample!.operations.length, 2);
});

largeTest(
  "unwritten and stale register reads are found without search, with a minimal counterexample",
  () => {
    const random = randomFrom(7);
    const draw = (count: number) => Math.floor(random() * count);
    let value = 0;
    const calls = longHistory(3_000, () => {
      const from = value;
      if (random() < 0.4) return { input: { f: "read" }, output: from };
      value = draw(5);
      return random() < 0.5
        ? { input: { f: "write", value }, output: null }
        : { input: { f: "cas", value: [from, value] }, output: true };
    });
    const nobodys = calls.with(2_000, { ...calls[2_000]!, input: { f: "read" }, output: 9 });
    const response = check(nobodys, casRegister(0), { stepsMax: 1 });
    assertEquals([response.verdict, response.counterexample!.operations], ["illegal", [2_000]]);
    const stale = inTurn(
      [{ f: "write", value: 1 }, null],
      [{ f: "write", value: 2 }, null],
      [{ f: "write", value: 2 }, null],
      [{ f: "read" }, 2],
      [{ f: "read" }, 1],
    );
    const { verdict, counterexample } = check(stale, casRegister(0));
    assertEquals([verdict, counterexample!.operations], ["illegal", [3, 4]]);
  },
);
