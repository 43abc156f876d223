// Differential fuzzing of every algorithm against the brute-force reference, on small random
// histories of every model. `PONTOON_TEST_SEED` replays a run, and `PONTOON_FUZZ_HISTORIES` sets
// the number of histories (default 40,000).

import { assert, assertEquals } from "@std/assert";
import { check, type CheckOptions } from "../check.ts";
import type { Operation } from "../history/types.ts";
import { deterministic, preprocessHistory } from "../models/model.ts";
import { register } from "../models/register.ts";
import { findIndependent } from "../search/independence.ts";
import { findFlaw } from "../search/verify.ts";
import { isLinearizable } from "./brute_force.ts";
import { randomFrom, randomHistory, type Shape, SHAPES, toText } from "./random_history.ts";

const OPERATIONS_MAX = 8;
const seed = Number(Deno.env.get("PONTOON_TEST_SEED") ?? Math.floor(Math.random() * 2 ** 31));
const total = Number(Deno.env.get("PONTOON_FUZZ_HISTORIES") ?? 40_000);

const WAYS: readonly CheckOptions[] = [
  { minimize: "none" },
  { minimize: "none", without: ["zones"] },
  { minimize: "none", without: ["witness"] },
  { minimize: "none", without: ["zones", "witness"] },
];

function verifyProof(shape: Shape, given: readonly Operation[], way: CheckOptions): void {
  const verdict = check(given, shape.model, { ...way, allowEmpty: true });
  const model = deterministic(shape.model);
  const history = preprocessHistory(given, shape.model);
  if (verdict.verdict === "linearizable") {
    const partition = model.partition ?? findIndependent(model, history);
    for (const part of verdict.partitions) {
      const members = new Set<number>();
      history.forEach((operation, i) => {
        if ((partition?.(operation) ?? 0) === part.key) members.add(i);
      });
      const ids = [...members];
      const order = [...part.order].map((id) => ids.indexOf(id));
      assertEquals(findFlaw(model, ids.map((id) => history[id]!), order), undefined);
    }
    return;
  }
  const { operations, open, verified } = verdict.counterexample!;
  assert(verified, "the counterexample was not verified");
  const shown = operations.map((id) =>
    open.includes(id) ? { ...history[id]!, return: undefined } : history[id]!
  );
  assert(!isLinearizable(shown, model), "the counterexample is linearizable");
}

for (const [name, shape] of Object.entries(SHAPES)) {
  Deno.test(`check() agrees with brute force on random histories of ${name}`, () => {
    const count = Math.ceil(total / Object.keys(SHAPES).length);
    const random = randomFrom(seed ^ name.length * 7919);
    let legal = 0;
    let at = 0;
    let history: Operation[] = [];
    try {
      for (; at < count; at++) {
        history = randomHistory(shape, random, OPERATIONS_MAX);
        const expected = isLinearizable(history, shape.model);
        if (expected) legal++;
        // Check every history with the default options, and every fourth one with fast paths
        // disabled too.
        const ways = at % 4 === 0 ? WAYS : WAYS.slice(0, 1);
        for (const way of ways) {
          const { verdict } = check(history, shape.model, { ...way, allowEmpty: true });
          assertEquals(verdict, expected ? "linearizable" : "illegal");
        }
        if (at % 8 === 0) {
          verifyProof(shape, history, { minimize: at % 16 === 0 ? "full" : "bounded" });
        }
      }
    } catch (error) {
      throw new Error(`PONTOON_TEST_SEED=${seed}, history ${at} of ${name}:\n${toText(history)}`, {
        cause: error,
      });
    }
    assert(
      legal > count / 20 && legal < count,
      `unbalanced sample: ${legal} of ${count} linearizable`,
    );
    console.log(`${name}: ${legal} of ${count} linearizable (seed ${seed})`);
  });
}

Deno.test("grouping equal operations of unknown outcome does not change the verdict", () => {
  const random = randomFrom(seed);
  const draw = (count: number) => Math.floor(random() * count);
  const apart = { ...register(0), usesProcess: true };
  const decided = { linearizable: 0, illegal: 0, unknown: 0 };
  for (let i = 0; i < 200; i++) {
    // Use more optional operations than fit in one bitset word. Most write the same value, and some
    // are called only after the reads.
    const unknown = Array.from({ length: 70 }, (_, k): Operation => ({
      process: 100 + k,
      call: draw(2) * 100 + draw(20),
      input: { f: "write", value: k < 66 ? 1 : 1 + draw(3) },
    }));
    const known = Array.from({ length: 8 }, (_, k): Operation => ({
      process: k,
      call: 2 * k,
      return: 2 * k + 1 + draw(5),
      input: k % 3 === 0 ? { f: "write", value: draw(3) } : { f: "read" },
      output: k % 3 === 0 ? null : draw(3),
    }));
    const history = [...unknown, ...known].sort((a, b) => a.call - b.call);
    const { verdict } = check(history, apart, {
      minimize: "none",
      stepsMax: 50_000,
      allowEmpty: true,
    });
    decided[verdict]++;
    if (verdict === "unknown") continue;
    const text = `PONTOON_TEST_SEED=${seed}, history ${i}`;
    assertEquals(
      check(history, register(0), { minimize: "none", allowEmpty: true }).verdict,
      verdict,
      text,
    );
  }
  assert(decided.linearizable > 5 && decided.illegal > 5, JSON.stringify(decided));
});
