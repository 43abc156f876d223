// Tests the batching of store operations from several connections.

import { assertEquals } from "@std/assert";
import {
  READ_RECORDS_MAX,
  REDIS_BATCH_SIZE_BYTES_MAX,
  REDIS_BATCHES_IN_FLIGHT_MAX,
  REDIS_READ_RESULTS_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { busy } from "../../../src/node/api/errors.ts";
import { getMetadata } from "../../../src/redis/keyspace/keyspace_results.ts";
import { Keyspace } from "../../../src/redis/keyspace/keyspace.ts";
import { WriteBatcher } from "../../../src/node/routing/write_batcher.ts";
import { failureOf } from "../../http/fake_node.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";
import { get, hasRevision, put, record, remove } from "../doubles.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { BufferBudget } from "../../../src/node/buffer_budget.ts";
import { ReplyMemory } from "../../../src/redis/connection/reply_memory.ts";

/** Returns a batcher whose requests stay in flight until the test responds to them. */
function createBatcher(overrides = {}, options = {}) {
  const clock = new VirtualClock({ runsDeferred: true });
  const requests = [];
  const hold = (keys, options, query, success) =>
    new Promise((resolve) => {
      const respond = async (response = success) => (resolve(response), await runTurns());
      requests.push({ keys: keys.join(" "), count: keys.length, ...options, query, respond });
    });
  const service = {
    leads: () => false,
    readMany: (_, query, options) =>
      hold(query.keys, options, query, { ok: true, records: query.keys.map((key) => record(key)) }),
    write: ({ then }, _, options) => {
      const results = then.map(({ key }) => ({ kind: "put", key }));
      const applied = { result: { kind: "txn", succeeded: true, results } };
      return hold(then.map(({ key }) => key), options, undefined, { ok: true, applied });
    },
    ...overrides,
  };
  const deps = { service, clock, random: new SeededRandom(1) };
  const batcher = new WriteBatcher(deps);
  service.submit = (...args) => batcher.submit(...args);
  const keyspace = new Keyspace({ ...deps, timeoutMs: 100, ...options });
  const settled: string[] = [];
  const done = (result) =>
    settled.push(
      result.ok ? result.results.map((one) => (one.record ?? one).key).join(" ") : result.code,
    );
  /** Submits each list of operations, all in one turn of the event loop. */
  const submit = async (lists, more = {}) => {
    for (const operations of lists) {
      keyspace.submit(7, { operations, failFastOnLock: false, ...more })
        .then(done);
    }
    await runTurns();
  };
  const listRequests = () =>
    requests.map(({ keys, failFastOnLock }) => failFastOnLock ? keys : `${keys} waits`);
  return { clock, requests, settled, submit, listRequests };
}

Deno.test("reads, metadata reads and writes of one turn form one batch each", async () => {
  const { clock, requests, settled, submit } = createBatcher();
  await submit([
    [get("a")],
    [getMetadata("m")],
    [remove("w"), get("x")],
    [get("b"), getMetadata("c")],
    [remove("y")],
  ]);
  assertEquals(requests.map(({ keys, query }) => [keys, query?.ignoresValues]), [
    ["a b c", false],
    ["m", true],
    ["w x y", undefined],
  ]);
  for (const { respond } of requests) await respond();
  assertEquals([settled, clock.deferCount], [["a", "b c", "m", "w x", "y"], 3]);
});

Deno.test("submissions accumulate while the batches in flight are at their limit", async () => {
  const { clock, requests, submit, listRequests } = createBatcher();
  for (const key of ["a", "b", "c", "d"]) await submit([[remove(key)]]);
  assertEquals([listRequests(), clock.deferCount], [["a", "b"], REDIS_BATCHES_IN_FLIGHT_MAX]);
  clock.nowMs = 99;
  await requests[0].respond();
  assertEquals([listRequests(), requests[2].timeoutMs], [["a", "b", "c d"], 1]);
});

Deno.test("a submission whose deadline passes in the queue is never sent", async () => {
  const { clock, requests, settled, submit } = createBatcher();
  const submitted = submit([[remove("a")], [remove("b")]]);
  clock.nowMs = 100;
  await submitted;
  assertEquals([requests, settled], [[], ["overloaded", "overloaded"]]);
});

Deno.test("a conditional submission is sent at once and alone, with its reservation", async () => {
  const { requests, settled, submit, listRequests } = createBatcher();
  const compares = [hasRevision("k", 0)];
  await submit([[remove("a")], [remove("b")]], { compares, reservation: "r" });
  await submit([[remove("c")]], { compares, failFastOnLock: true });
  assertEquals([listRequests(), requests[0].reservation], [["a waits", "b waits", "c"], "r"]);
  await requests[0].respond(busy(["a"]));
  assertEquals(settled, ["busy"]);
});

Deno.test("a batch is filled up to its limits of operations and bytes, and has at least one submission", async () => {
  const sized = (length: number) => [put({ value: new Uint8Array(length) })];
  for (
    const [lists, counts] of [
      [[Array(READ_RECORDS_MAX - 1).fill(get()), [get()], [get()]], [READ_RECORDS_MAX, 1]],
      [[sized(REDIS_BATCH_SIZE_BYTES_MAX - 1), sized(1), sized(1)], [2, 1]],
      [Array(3).fill(sized(REDIS_BATCH_SIZE_BYTES_MAX + 1)), [1, 1]],
    ]
  ) {
    const { requests, submit } = createBatcher();
    await submit(lists);
    assertEquals(requests.map(({ count }) => count), counts);
  }
});

Deno.test("a read carries a size limit", async () => {
  for (
    const [overrides, count, expected] of [
      [{ leads: () => true }, 1, 5],
      [{ leads: () => true }, 2, REDIS_READ_RESULTS_SIZE_BYTES_MAX],
      [{ leads: () => false }, 1, 5],
    ]
  ) {
    const { requests, submit } = createBatcher(overrides);
    await submit(Array(count).fill([get()]), { readBytesMax: 5 });
    assertEquals(requests[0].query.sizeBytesMax, expected);
  }
});

Deno.test("one single read at a time waits for locks in its place, and others wait outside the queue", async () => {
  const { requests, settled, submit, listRequests } = createBatcher();
  for (const key of ["a", "b"]) await submit([[get(key)]]);
  await requests[1].respond(busy(["b"]));
  await submit([[get("c")]]);
  await requests[0].respond(busy(["a"]));
  await submit([[get("d")]]);
  await requests[2].respond(busy(["b"]));
  assertEquals(
    [listRequests(), settled],
    [["a waits", "b", "b waits", "c", "d waits"], ["busy", "busy"]],
  );
});

Deno.test("a submission that must not wait for locks gets the failure", async () => {
  for (const operation of [get(), remove()]) {
    const { requests, settled, submit, listRequests } = createBatcher();
    await submit([[operation]], { failFastOnLock: true });
    await requests[0].respond(busy(["k"]));
    assertEquals([listRequests(), settled], [["k"], ["busy"]]);
  }
});

Deno.test("a failed batch is retried without the members that may have caused the failure", async () => {
  for (
    const [cause, retries, codes] of [
      [busy(["b"]), ["b waits", "a c"], []],
      [busy(["a", "b", "c"]), ["a waits", "b waits", "c waits"], []],
      [busy(["other"]), ["a waits", "b waits", "c waits"], []],
      [failureOf("memory-full"), ["a"], []],
      [failureOf("no-leader"), [], ["no-leader", "no-leader", "no-leader"]],
    ]
  ) {
    const { clock, requests, settled, submit, listRequests } = createBatcher();
    await submit([[remove("a")], [remove("b")], [remove("c")]]);
    clock.nowMs = 40;
    await requests.shift().respond(cause);
    assertEquals([listRequests(), settled], [retries, codes]);
    assertEquals(requests.map(({ timeoutMs }) => timeoutMs), retries.map(() => 60));
  }
});

Deno.test("a large read of a batch does not make the others wait for it", async () => {
  const memory = new ReplyMemory(new BufferBudget(Infinity), {});
  const { requests, settled, submit } = createBatcher();
  await submit([[get("large")], [get("a")], [get("b")]], { memory });
  await requests[0].respond(failureOf("read-too-large"));
  for (const request of requests.slice(2)) await request.respond();
  await requests[1].respond(failureOf("read-too-large"));
  await requests[4].respond();
  assertEquals(settled, ["a", "b", "large"]);
});
