// Tests of users' models: their mistakes are named, and valid ones agree with the built-in models.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { seededRandom } from "../../scripts/support/seeded_random.ts";
import { checkWorkload } from "../mod.ts";
import { MODEL_NAMES } from "../models/registry.ts";
import { TRANSACTION_MODELS } from "../transactions/mod.ts";

/** Builds a sequential history from `[f, value, output]`. The output "?" is an unknown outcome. */
const sequence = (...rows) =>
  rows.map(([f, value, output = null], i) => ({
    ...{ process: i, call: 2 * i, calledMs: 1000 * i, node: "n1", input: { f, key: "k", value } },
    ...output === "?"
      ? { type: "info" }
      : { type: "ok", return: 2 * i + 1, returnedMs: 1000 * i + 1, output },
  }));

async function judge(model, history, more = {}) {
  try {
    const workload = { model, reads: ["read"], ...more };
    const { violations: [first], undecided } = await checkWorkload(workload, history, true, 20_000);
    return first ? `violation: ${first.anomaly}: ${first.message}` : undecided ?? "held";
  } catch (cause) {
    return `mistake: ${cause.message}`;
  }
}

function step(state, { input: { f, value }, output }) {
  if (f === "write") return value;
  if (f === "read") return output === state ? state : undefined;
  const matches = state === value[0];
  if (output === !matches) return undefined;
  return matches ? value[1] : state;
}

const REGISTER = { init: () => 0, step };
const GOOD = sequence(["write", 1], ["read", null, 1], ["cas", [1, 2], true], ["read", null, 2]);
const STALE = sequence(["write", 1], ["write", 2], ["read", null, 1], ["cas", [2, 3], true]);

Deno.test("a mistake in a model is named, whether or not the history is legal", async () => {
  let outside = 0;
  class Hidden {
    #value;
    constructor(value) {
      this.#value = value;
    }
    step(op) {
      return step(this.#value, op) === undefined ? undefined : new Hidden(step(this.#value, op));
    }
  }
  for (
    const [members, message] of [
      [{ step: (s, op) => step(s, op) ?? false }, /with false/],
      [{ step: (s, op) => step(s, op) ?? null }, /with null/],
      [{ step: (s, op) => step(s, op) ?? { ok: false } }, /with {ok: false}/],
      [{ step: (s, op) => step(s, op) ?? "inconsistent" }, /rejects no response/],
      [{ step: (s, op) => step(s, op) ?? new Error("no") }, /with an error/],
      [{ step: (s, op) => step(s, op) ?? assert(false) }, /undefined for an impossible/],
      [{ step: (s, op) => [step(s, op) !== undefined, s] }, /undefined for an impossible/],
      [
        { step: (s, op) => step(s, op) ?? (op.input.f === "cas" ? false : undefined) },
        /a cas with/,
      ],
      [{ step: (s, op) => op.input.f === "write" ? undefined : step(s, op) }, /for every write/],
      [{ step: (s, op) => Promise.resolve(step(s, op)) }, /step returned a promise/],
      [{ init: () => Promise.resolve(0) }, /init returned a promise/],
      [{
        init: () => null,
        step: (s, op) => op.input.f === "cas" ? step(s, op) ?? null : step(s, op),
      }, /a cas with null/],
      [{ partition: ({ key }) => key }, /partition returned undefined/],
      [{ init() {} }, /init returned undefined/],
      [{ partition: () => Promise.resolve(0) }, /partition returned a promise/],
      [{ init: () => ({ log: [] }), step: (s) => (s.log.push(1), { ...s }) }, /changed its state/],
      [{ init: () => new Hidden(0), step: (s, op) => s.step(op) }, /two results/],
      [{ step: (s, op) => step(outside, op) && (outside = step(outside, op), s) }, /two results/],
    ]
  ) {
    for (const history of [GOOD, STALE]) {
      const result = await judge({ ...REGISTER, ...members }, history);
      assertMatch(result, new RegExp(`^mistake: .*${message.source}`));
    }
  }
});

Deno.test("false and null are valid states", async () => {
  for (const empty of [false, null]) {
    for (const initial of [empty, 0]) {
      const model = {
        init: () => initial,
        step: (state, op) => op.input.f !== "clear" ? step(state, op) : op.output ? empty : state,
      };
      const start = [["write", empty], ["read", 0, empty], ["write", 1], ["clear", 0, true]];
      assertEquals(await judge(model, sequence(...start, ["read", 0, empty])), "held");
      assertMatch(await judge(model, sequence(...start, ["read", 0, 1])), /^violation/);
    }
  }
  const lock = {
    init: () => false,
    step: (isHeld, { input }) => input.f === "unlock" ? false : isHeld ? undefined : true,
  };
  assertEquals(await judge(lock, sequence(["lock"], ["unlock"], ["lock"])), "held");
  assertMatch(await judge(lock, sequence(["lock"], ["lock"])), /^violation/);
});

Deno.test("a model may learn from a read, and partition by an array", async () => {
  const rising = { init: () => 0, step: (last, { output }) => output >= last ? output : undefined };
  assertEquals(await judge(rising, sequence(["read", 0, 1], ["read", 0, 2])), "held");
  assertMatch(
    await judge(rising, sequence(["read", 0, 2], ["read", 0, 1])),
    /-> 1 \(n1 at 1\.000 s\), because the state was 2/,
  );
  assertEquals(await judge({ ...REGISTER, partition: ({ input }) => [input.key] }, GOOD), "held");
});

Deno.test("a model that forgets unknown outcomes accuses only a history that is illegal", async () => {
  const counter = { init: () => 0, step: (n, { output }) => output === n + 1 ? output : undefined };
  const endWith = (last) => sequence(["add", 1, 1], ["add", 1, "?"], ["add", 1, last]);
  assertMatch(await judge(counter, endWith(3)), /^mistake: .*outcome is unknown/);
  assertMatch(await judge(counter, endWith(1)), /^violation/);
});

/** Returns a linearizable history in which about `overlap` operations are in flight. */
function drawHistory(random, length, overlap, kinds, values) {
  let state = 0;
  const draw = (i) => values === undefined ? i + 1 : Math.floor(random() * values);
  return Array.from({ length }, (_, i) => {
    const f = kinds[Math.floor(random() * kinds.length)];
    const input = { f, value: f === "cas" ? [draw(i), draw(i)] : draw(i) };
    const output = f === "read" ? state : f === "cas" ? state === input.value[0] : null;
    state = step(state, { input, output });
    const call = { process: i, input, call: i - random() * overlap };
    return f !== "read" && random() < 0.2
      ? { ...call, type: "info" }
      : { ...call, type: "ok", output, return: i + random() * overlap };
  }).sort((a, b) => a.call - b.call);
}

Deno.test("a register of a few lines gets the verdicts of the built-in one", async () => {
  const seen = new Set();
  for (let seed = 1; seed <= 200; seed++) {
    const random = seededRandom(seed);
    const history = drawHistory(random, 16, 2, ["read", "write", "cas"], 2 + seed % 3);
    Object(history.findLast(({ input }) => input.f === "read")).output = Math.floor(random() * 4);
    const [own, builtIn] = await Promise.all(
      [REGISTER, "cas-register(init=0)"].map((model) => judge(model, history)),
    );
    assertEquals(own.split(":")[0], builtIn.split(":")[0], `seed ${seed}: ${own}`);
    seen.add(own.split(":")[0]);
  }
  assertEquals(seen, new Set(["held", "violation"]));
});

Deno.test("such a register decides a history of many overlapping calls, and names its anomaly", async () => {
  const history = drawHistory(seededRandom(1), 600, 60, ["read", "write"]);
  assertEquals(await judge(REGISTER, history), "held");
  const reads = history.filter(({ input }) => input.f === "read");
  reads.at(-80).output = reads[20].output;
  assertMatch(await judge(REGISTER, history), /^violation: stale read/);
});

const txn = (...steps) => ["txn", steps, steps];
const stored = (value) => ({ status: 200, value });
/** For each model, a write, and a legal and an illegal continuation. */
const NAMED = {
  "register cas-register": [["write", 1], ["read", null, 1], ["read", null, 2]],
  "multi-register": [txn(["write", "x", 1]), txn(["read", "x", 1]), txn(["read", "x", 2])],
  "append-kv append-kv-whole": [["append", "a"], ["get", null, "a"], ["get", null, ""]],
  "kv kv-txn": [["put", 1, { status: 201 }], ["get", null, stored(1)], ["get", null, stored(2)]],
  "set": [["add", 1], ["read", null, [1]], ["read", null, []]],
  "mutex semaphore": [["acquire"], ["acquire", null, false], ["acquire"]],
  "fifo-queue": [["enqueue", 1], ["dequeue", null, 1], ["dequeue", null, 2]],
  "total-queue": [["enqueue", 1], ["drain", null, [1]], ["drain", null, []]],
  "counter": [["add", 1], ["read", null, 1], ["read", null, 2]],
  "bank": [["read", null, [1, 1]], ["read", null, [2, 0]], ["read", null, [2, 1]]],
  "list-append": [txn(["append", "x", 1]), txn(["r", "x", [1]]), txn(["r", "x", [1, 1]])],
  "rw-register": [txn(["w", "x", 1]), txn(["r", "x", 1]), txn(["r", "x", null])],
};

Deno.test("a workload can name every model of the checker, and have a setup of its own", async () => {
  for (const name of [...MODEL_NAMES, ...TRANSACTION_MODELS]) {
    const [, [write, legal, illegal]] = Object.entries(NAMED)
      .find(([names]) => names.split(" ").includes(name));
    const endWith = (last) => judge(name, sequence(["create"], write, last), { kinds: [write[0]] });
    assertEquals(await endWith(legal), "held", name);
    assertMatch(await endWith(illegal), /^violation/, name);
  }
  const [write, , stale] = NAMED["rw-register"];
  const weaker = { consistency: "serializable" };
  assertEquals(await judge("rw-register", sequence(write, stale), weaker), "held");
});
