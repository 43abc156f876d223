// Checks how `kv.batch` turns operations into rounds of calls, and responses into results.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { runBatch } from "../../src/client/batch.ts";
import { FakeRuntime } from "./fake_runtime.ts";
import { callResponse, sdkError } from "./stubs.ts";

const GET = { op: "get", key: "a" };
const PUT = { op: "put", key: "a", value: "v" };

/** Returns a caller that gives each call `respond(request)`. */
function setUp(respond = () => callResponse({ revision: 7 })) {
  const rounds = [];
  const callEach = (requests, options) => {
    rounds.push({ requests, ...options });
    return Promise.resolve(requests.map(respond));
  };
  const caller = {
    routing: { partitionOf: () => 1 },
    computeDeadline: () => 1000,
    runRounds: (run) => run(callEach),
  };
  return { caller, rounds };
}

Deno.test("each operation gets its own result, in the order given", async () => {
  const error = sdkError("deadline");
  const responses = { GET: callResponse({}, 404), PUT: callResponse({ revision: 7 }, 201) };
  const { caller } = setUp(({ method, key }) =>
    key === "x" ? error : responses[method] ?? responses.PUT
  );
  const lost = { op: "get", key: "x" };
  assertEquals(await runBatch(caller, [GET, PUT, lost, lost, { op: "delete", key: "b" }], {}), [
    { op: "get", entry: { key: "a", value: null, revision: 0 } },
    { op: "put", result: { ok: true, revision: 7, created: true } },
    { op: "error", error },
    { op: "error", error },
    { op: "delete", result: { ok: true, deleted: true, revision: 7 } },
  ]);
});

Deno.test("the rounds share one deadline and the signal", async () => {
  using runtime = new FakeRuntime();
  const { caller, rounds } = setUp(() => {
    runtime.nowMs += 600;
    return callResponse({});
  });
  const { signal } = new AbortController();
  await runBatch(caller, [GET, PUT, GET], { signal });
  assertEquals(rounds.map(({ timeoutMs }) => timeoutMs), [1000, 400, 1]);
  assert(rounds.every((round) => round.signal === signal));
});

Deno.test("reads that share a call each get their own copy of the value", async () => {
  const { caller, rounds } = setUp(() => callResponse({ value: [1] }));
  const [first, second] = await runBatch(caller, [GET, GET], {});
  first.entry.value.push(2);
  assertEquals([second.entry.value, rounds[0].requests.length], [[1], 1]);
});

Deno.test("only the blob of a put is read, and other values are sent as they are", async () => {
  const { caller, rounds } = setUp();
  const unread = Object.assign(new Blob(), { arrayBuffer: () => Promise.reject(new Error()) });
  const operations = [PUT, { ...PUT, key: "b", value: new Blob(["v"]) }];
  await runBatch(caller, [...operations, { op: "delete", key: "c", value: unread }], {});
  assertEquals(rounds[0].requests.map(({ body }) => body), ["v", Uint8Array.of(118), undefined]);
});

Deno.test("one invalid operation or option rejects the batch before anything is sent", async () => {
  const cases = [
    [{ op: "set", key: "a" }, {}, 'got "set"'],
    [{ ...PUT, ttl: 1 }, {}, "ttlMs"],
    [{ ...PUT, ttlM: 1 }, { strict: true }, "ttlMs"],
    [{ ...GET, consistency: "stale" }, { strict: true }, "this method takes"],
  ];
  for (const [operation, options, message] of cases) {
    const { caller, rounds } = setUp();
    await assertRejects(() => runBatch(caller, [PUT, operation], options), TypeError, message);
    assertEquals(rounds, []);
  }
});
