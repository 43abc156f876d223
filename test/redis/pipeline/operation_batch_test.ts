// Tests how the operations of pipelined commands are batched, split and answered.

import { assertEquals } from "@std/assert";
import {
  READ_RECORDS_MAX,
  REDIS_REPLY_SIZE_BYTES_MAX,
  TXN_OPERATIONS_MAX,
} from "../../../src/base/limits.ts";
import {
  canBisect,
  canPace,
  canSplit,
  deliver,
  newPendingCommand,
  OperationBatchBuilder,
  split,
  splitByCommand,
  toRejection,
} from "../../../src/redis/pipeline/operation_batch.ts";
import { REPLY_TOO_LARGE } from "../../../src/redis_data/budget.ts";
import { ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { failureOf } from "../../http/fake_node.ts";
import { get, record, remove } from "../doubles.ts";

function createTask(count: number, more = {}, operation = get()) {
  return newPendingCommand({ operations: Array(count).fill(operation), ...more }, {});
}

function toBatch(...tasks) {
  const batch = new OperationBatchBuilder();
  for (const task of tasks) task.work.operations.forEach((_, i) => batch.add(task, i));
  return batch;
}

const DIVISIBLE = { divisible: true };

Deno.test("a command joins a batch only if all its operations fit", () => {
  for (
    const [earlier, task, expected] of [
      [createTask(READ_RECORDS_MAX - 2), createTask(2), true],
      [createTask(READ_RECORDS_MAX - 1), createTask(2, DIVISIBLE), false],
      [createTask(READ_RECORDS_MAX), createTask(1, {}, remove()), true],
      [createTask(1, {}, remove()), createTask(TXN_OPERATIONS_MAX - 1), true],
      [createTask(1, {}, remove()), createTask(TXN_OPERATIONS_MAX), false],
    ]
  ) assertEquals(toBatch(earlier).hasRoom(task, 0), expected);
});

Deno.test("an atomic command stays in its batch beyond the limit, and a divisible one fills it", () => {
  for (const [more, length] of [[{}, READ_RECORDS_MAX + 2], [DIVISIBLE, READ_RECORDS_MAX]]) {
    const [task, batch] = [createTask(READ_RECORDS_MAX + 2, more), new OperationBatchBuilder()];
    let at = 0;
    do batch.add(task, at++); while (at < task.missing && batch.hasRoom(task, at));
    assertEquals(at, length);
  }
});

Deno.test("a single command is paced or bisected only if it is divisible and too large", () => {
  const codes = ["read-too-large", "conflict", "memory-full", "timeout"];
  for (
    const [tasks, expected] of [
      [[createTask(1, DIVISIBLE)], []],
      [[createTask(READ_RECORDS_MAX + 1)], []],
      [[createTask(READ_RECORDS_MAX, DIVISIBLE)], ["split", "read-too-large", "conflict"]],
      [
        [createTask(READ_RECORDS_MAX + 1, DIVISIBLE)],
        ["split", "pace", "read-too-large", "conflict"],
      ],
      [
        [createTask(1), createTask(1)],
        ["split", "pace", "read-too-large", "conflict", "memory-full"],
      ],
    ]
  ) {
    const batch = toBatch(...tasks);
    const bisected = codes.filter((code) => canBisect(batch, failureOf(code)));
    assertEquals(
      [canSplit(batch) && "split", canPace(batch) && "pace", ...bisected].filter(Boolean),
      expected,
    );
  }
});

Deno.test("a batch is split at the last command boundary within the count, or else at the next", () => {
  const lengthsOf = (parts) => parts?.map(({ operations }) => operations.length);
  const batch = toBatch(createTask(3), createTask(2), createTask(1));
  assertEquals([0, 1, 3, 4, 5].map((count) => lengthsOf(split(batch, count))), [
    [3, 3],
    [3, 3],
    [3, 3],
    [3, 3],
    [5, 1],
  ]);
  assertEquals(lengthsOf(splitByCommand(batch)), [3, 2, 1]);
  assertEquals(split(toBatch(createTask(3, DIVISIBLE)), 2).map(({ positions }) => positions), [
    [0, 1],
    [2],
  ]);
  assertEquals(split(toBatch(createTask(3)), 2), undefined);
});

Deno.test("a command keeps its first failure, unless a later one has an unknown outcome", () => {
  const [first, unknown] = [failureOf("no-leader"), failureOf("timeout", "unknown")];
  for (
    const [failures, expected] of [
      [[first, failureOf("busy")], first],
      [[first, unknown], unknown],
      [[unknown, failureOf("internal", "unknown")], unknown],
    ]
  ) {
    const task = createTask(1);
    for (const one of failures) deliver(toBatch(task), one);
    assertEquals([task.failure, task.isBegun], [expected, false]);
  }
});

Deno.test("results reach their command with their time, and only known values count as read", () => {
  const task = createTask(4);
  const results = [
    { kind: "get", record: record("k") },
    { kind: "get" },
    { kind: "get", omitted: true },
    { kind: "put" },
  ];
  assertEquals(deliver(toBatch(task), { ok: true, succeeded: true, results, timeMs: 5 }), 3);
  const expected = { results, missing: 0, isBegun: true, readBytes: 3, timeMs: 5 };
  assertEquals(task, { ...createTask(4), ...expected });
});

Deno.test("a command whose values exceed the reply limit drops them", () => {
  for (const [excess, reply, keptCount] of [[0, undefined, 1], [1, REPLY_TOO_LARGE, 0]]) {
    const task = createTask(1);
    const value = { zstd: { length: REDIS_REPLY_SIZE_BYTES_MAX + excess } };
    deliver(toBatch(task), {
      ok: true,
      succeeded: true,
      results: [{ kind: "get", record: { value } }],
    });
    assertEquals([task.reply, task.results.length], [reply, keptCount]);
  }
});

Deno.test("the detail of a rejection does not claim that nothing was done", () => {
  assertEquals(
    toRejection(new ErrorReply("TRYAGAIN too many; nothing was done. Retry")).detail,
    "too many",
  );
});
