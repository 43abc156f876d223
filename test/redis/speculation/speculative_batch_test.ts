// Tests the speculative execution of a batch, and where a batch ends.

import { assertEquals } from "@std/assert";
import {
  REDIS_REPLY_SIZE_BYTES_MAX,
  REDIS_ROUTED_PER_STEP,
  REDIS_SLICE_STEPS_MAX,
  REDIS_TRY_MS_MAX,
  REDIS_WORK_UNITS_MAX,
  TXN_COMPARES_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { ReadTracker } from "../../../src/redis/speculation/read_tracker.ts";
import { executeBatch, executeInSlices } from "../../../src/redis/speculation/speculative_batch.ts";
import { SpeculativeTxn } from "../../../src/redis/speculation/speculative_txn.ts";
import { REPLY_TOO_LARGE, spend } from "../../../src/redis_data/budget.ts";
import { DeferredString, ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { finish } from "../../../src/redis_data/steps.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, hasRevision, numbered, remove, spy } from "../doubles.ts";
import {
  demanding,
  failing,
  FakeKeyspace,
  reading,
  toCommand,
  writing,
} from "../keyspace/fake_keyspace.ts";

const REJECTED = new ErrorReply("ERR rejected");
const NOW_MS = 100;
const LIMITS = {
  valueSizeBytesMax: 1000,
  documentSizeBytesMax: 1000,
  keyspace: new FakeKeyspace(),
};

/** Returns a read set that lacks the keys that start with "x". */
function createReadSet(guesses = false): ReadTracker {
  return new ReadTracker(
    { has: (key) => !key.startsWith("x"), get: () => undefined },
    NOW_MS,
    guesses,
  );
}

function execute(
  group,
  { clock = new VirtualClock({ runsDeferred: true }), guesses = false } = {},
) {
  return executeBatch(group, createReadSet(guesses), { ...LIMITS, clock });
}

Deno.test("a batch has comparisons only if it writes or has a demand, and names its writers", () => {
  assertEquals(execute([reading()]).compares, []);
  assertEquals(execute([demanding(reading("a"))]).compares, [
    hasRevision("a", 0),
    hasRevision("k", 0),
  ]);
  const { compares, writers } = execute([reading(), writing(), reading()]);
  assertEquals([compares, writers], [[hasRevision("k", 0)], [false, true, false]]);
});

Deno.test("no command joins a batch after its time or a quarter of its work budget", () => {
  const clock = new VirtualClock({ runsDeferred: true });
  for (
    const [work, count] of [
      [() => clock.nowMs += REDIS_TRY_MS_MAX - 1, 2],
      [() => clock.nowMs += REDIS_TRY_MS_MAX, 1],
      [() => spend(REDIS_WORK_UNITS_MAX / 4 - 1000), 2],
      [() => spend(REDIS_WORK_UNITS_MAX / 4 + 1), 1],
    ]
  ) {
    assertEquals(
      execute([toCommand("", () => (work(), 1)), reading()], { clock }).replies.length,
      count,
    );
  }
  clock.monotonicMs = spy(0, 1000);
  assertEquals(execute([reading(), reading()], { clock }).replies.length, 1);
});

Deno.test("no command joins a full batch, and each has a slice of its own", () => {
  const readMany = toCommand(
    "",
    (txn) => (numbered(TXN_COMPARES_MAX / 2).forEach((key) => txn.get(key)), 1),
  );
  assertEquals(execute([readMany, reading()]).replies, [1]);
  const busy = toCommand("", (txn) => Number(txn.slices.count(REDIS_SLICE_STEPS_MAX - 1)));
  assertEquals(execute([busy, busy]).replies, [0, 0]);
});

Deno.test("a key that one command creates and the next deletes appears in the write set", () => {
  const removing = toCommand("k", (txn) => (txn.operate([remove()]), 1));
  assertEquals(execute([writing(), removing]).operations.map(({ kind }) => kind), [
    "put",
    "delete",
  ]);
});

Deno.test("missing keys are collected from all commands, and outweigh the errors after them", () => {
  const group = [reading("x1"), failing(REJECTED), reading("x2")];
  assertEquals(execute(group), {
    kind: "needs-keys",
    count: 3,
    missing: new Set(["x1", "x2"]),
    readyCount: 0,
  });
  assertEquals(execute(group, { guesses: true }), {
    kind: "needs-keys",
    count: 2,
    missing: new Set(["x1"]),
    readyCount: 0,
  });
  assertEquals(execute([reading("x1")], { guesses: true }), {
    kind: "needs-keys",
    count: 1,
    missing: new Set(["x1"]),
    readyCount: 0,
  });
});

Deno.test("an error names the command that has raised it, unless it arises from the whole write set", () => {
  const overBudget = toCommand("", () => spend(REDIS_WORK_UNITS_MAX + 1));
  const oversized = toCommand("", () => new DeferredString(REDIS_REPLY_SIZE_BYTES_MAX, spy()));
  for (
    const [command, reply] of [
      [failing(REJECTED), REJECTED],
      [overBudget, "long"],
      [oversized, "long"],
    ]
  ) {
    assertEquals(execute([reading(), command, reading()]), {
      ...reply === "long" ? { kind: "rerouted", reason: reply } : { kind: "rejected", reply },
      count: 2,
      blamesLast: true,
    });
  }
  const huge = toCommand(
    "k",
    (txn) => (txn.replace("k", "list", ["x".repeat(TXN_SIZE_BYTES_MAX)]), 1),
  );
  assertEquals(execute([reading(), huge]).blamesLast, false);
});

Deno.test("a batch that exceeds a log entry is rejected as a whole", () => {
  const { count, reply } = execute([reading("k".repeat(TXN_SIZE_BYTES_MAX)), writing()]);
  assertEquals(
    [count, reply.text.startsWith("ERR the transaction would write too much")],
    [2, true],
  );
});

async function executeLong(execute, overrides = {}) {
  const readSet = createReadSet();
  const slices = { mayYield: true, run: (command) => finish(command()), rest: asyncSpy() };
  const txn = Object.assign(
    new SpeculativeTxn(readSet, LIMITS, slices),
    { release: spy() },
    overrides,
  );
  const result = await executeInSlices({ execute }, txn, readSet, { homeOf: () => 1 });
  assertEquals(txn.release.calls.length, 1);
  return { result, restCount: slices.rest.calls.length };
}

Deno.test("a long request yields around building its transaction, and once more for a large one", async () => {
  for (const [count, expected] of [[REDIS_ROUTED_PER_STEP, 2], [REDIS_ROUTED_PER_STEP + 1, 3]]) {
    const closeAll = spy();
    const { restCount } = await executeLong(() => 1, {
      closeAll,
      operations: () => Array(count).fill(remove()),
    });
    assertEquals([restCount, closeAll.calls.length], [expected, 1]);
  }
  for (const [command, hasWritten] of [[reading(), false], [writing(), true]]) {
    assertEquals((await executeLong(command.execute)).result.writers, [hasWritten]);
  }
});

Deno.test("a long request reports missing keys, an oversized reply and an internal error", async () => {
  for (
    const [body, expected] of [
      [(txn) => txn.get("x"), { kind: "needs-keys", missing: new Set(["x"]) }],
      [() => new DeferredString(REDIS_REPLY_SIZE_BYTES_MAX, spy()), { reply: REPLY_TOO_LARGE }],
      [() => Promise.reject("a bug"), {
        reply: new ErrorReply("ERR the command failed, and nothing was done: a bug"),
      }],
    ]
  ) assertEquals((await executeLong(body)).result, { kind: "rejected", count: 1, ...expected });
});

Deno.test("a pause of the process does not end a batch", () => {
  const clock = Object.assign(new VirtualClock(), { cpuMs: () => 0 });
  const paused = toCommand("", () => (clock.nowMs += 80, 1));
  assertEquals(execute([paused, paused, reading()], { clock }).replies.length, 3);
});
