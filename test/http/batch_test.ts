// Tests of `POST /batch`: results are in order, each with the status of the equivalent separate
// request.

import { assert, assertEquals } from "@std/assert";
import { failureOf, PARTITION } from "./fake_node.ts";
import { Api, assertProblem } from "./harness.ts";

const JSON_TYPE = { "content-type": "application/json" };
const TEXT = "text/plain; charset=utf-8";

function batch(api: Api, operations: unknown, headers: HeadersInit = {}) {
  const body = new TextEncoder().encode(JSON.stringify({ operations }));
  return api.call("POST", "/batch", { body, headers: { ...JSON_TYPE, ...headers } });
}

/** Returns each result's status, with the problem code for failures. */
function verdicts(results: { status: number; problem?: { code: string; status: number } }[]) {
  return results.map(({ status, problem }) => {
    assert(problem === undefined || problem.status === status);
    return problem === undefined ? status : `${status} ${problem.code}`;
  });
}

Deno.test("a batch across partitions returns one result per operation, in order", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  const response = await batch(api, [
    { op: "get", key: "a" },
    { op: "put", key: "far", value: "2", ttl: 2 },
    { op: "put", key: "a", json: { x: 1 }, ifRevision: 1 },
    { op: "get", key: "missing" },
    { op: "delete", key: "missing" },
    { op: "put", key64: "_w", value: "AAH/", encoding: "base64" },
  ]);
  assertEquals(response.status, 200);
  const { results } = response.json;
  const record = { key: "a", value: "1", revision: 1, createRevision: 1, contentType: TEXT };
  assertEquals(results[0], { status: 200, record, partition: PARTITION, applied: 1 });
  assertEquals(results[1], {
    status: 201,
    revision: 2,
    created: true,
    partition: PARTITION + 1,
    applied: 2,
  });
  assertEquals(results[2], {
    status: 200,
    revision: 3,
    created: false,
    partition: PARTITION,
    applied: 3,
  });
  assertEquals(verdicts(results.slice(3)), ["404 not-found", "404 not-found", 201]);
  assertEquals(results[3].partition, PARTITION);
  assertEquals((await api.get("/key/a")).json.value, { x: 1 });
  assertEquals((await api.get("/key/far")).json.ttlMs, 2000);
  const removed = await batch(api, [{ op: "delete", key: "a", ifRevision: 3 }]);
  assertEquals(removed.json.results[0].deleted, true);
});

Deno.test("each operation of a batch has its own condition", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  const { results } = (await batch(api, [
    { op: "put", key: "a", value: "2", ifRevision: 0 },
    { op: "put", key: "a", value: "2", ifRevision: 9 },
    { op: "delete", key: "a", ifRevision: 9 },
    { op: "put", key: "b", value: "2", ifRevision: 0 },
  ])).json;
  const failed = "412 condition-failed";
  assertEquals(verdicts(results), [failed, failed, failed, 201]);
  assertEquals([results[0].problem.revision, results[0].applied], [1, 2]);
});

Deno.test("a failed operation does not affect the rest of its batch", async () => {
  const api = new Api();
  api.node.valueSizeBytesMax = 10;
  api.node.nextFailure = failureOf("timeout", "unknown");
  const { results } = (await batch(api, [
    { op: "put", key: "a", value: "first" },
    { op: "put", key: "b", value: "more than ten bytes" },
    { op: "put", key: "", value: "v" },
    { op: "get", key: "a", key64: "YQ" },
    { op: "put", key: "j", value: "{", contentType: "application/json" },
    { op: "put", key: "far", value: "done" },
  ])).json;
  assertEquals(verdicts(results), [
    "504 timeout",
    "413 value-too-large",
    "400 invalid-key",
    "400 invalid-body",
    "400 invalid-json",
    201,
  ]);
  assertEquals(results[0].problem.outcome, "unknown");
  assertEquals(results[1].problem.outcome, "none");
});

Deno.test("a batch retried with the same idempotency key is not applied twice", async () => {
  const api = new Api();
  const headers = { "idempotency-key": "k" };
  const operations = [
    { op: "put", key: "a", value: "1" },
    { op: "put", key: "far", value: "2" },
    { op: "delete", key: "a" },
  ];
  const first = (await batch(api, operations, headers)).json.results;
  const again = (await batch(api, operations, headers)).json.results;
  assertEquals(again.map(({ replayed }: { replayed: boolean }) => replayed), [true, true, true]);
  const plain = ({ replayed: _, ...rest }: Record<string, unknown>) => rest;
  assertEquals(again.map(plain), first.map(plain));
  assertEquals(
    api.node.writes.slice(0, 3).map(({ idempotency }) =>
      idempotency?.kind === "key" && idempotency.key
    ),
    ["k/0", "k/1", "k/2"],
  );
  const other = [{ op: "put", key: "a", value: "another" }];
  assertEquals(verdicts((await batch(api, other, headers)).json.results), [
    "422 idempotency-key-reused",
  ]);
});

Deno.test("a malformed batch is rejected entirely", async () => {
  const api = new Api();
  const put = { op: "put", key: "a", value: "1" };
  for (
    const operations of [
      {},
      [put, { op: "increment", key: "a" }],
      [{ ...put, ifRevision: -1 }],
      [{ ...put, unknown: true }],
      Array.from({ length: 1001 }, () => put),
    ]
  ) {
    const response = await batch(api, operations);
    assertEquals(response.status, 400);
    assertProblem(response, "invalid-body");
  }
  const session = { "pontoon-session": `${"0".repeat(32)};seq=1;ack=0` };
  const both = { ...session, "idempotency-key": "k" };
  assertProblem(await batch(api, [put], both), "invalid-header", "mutually exclusive");
  assertProblem(await batch(api, [put], { "pontoon-session": "s" }), "invalid-header", "32");
  assertEquals(api.node.writes.length, 0);
});

Deno.test("a batch in a session uses one sequence number per operation, and acknowledged results are dropped", async () => {
  const api = new Api();
  const under = (sequence: number, acknowledged: number) => ({
    "pontoon-session": `${"1".repeat(32)};seq=${sequence};ack=${acknowledged}`,
  });
  const operations = [
    { op: "put", key: "a", value: "1" },
    { op: "get", key: "far" },
    { op: "delete", key: "missing" },
  ];
  const first = (await batch(api, operations, under(1, 0))).json.results;
  assertEquals(verdicts(first), [201, "404 not-found", "404 not-found"]);
  const again = (await batch(api, operations, under(1, 0))).json.results;
  assertEquals(again[0], { ...first[0], replayed: true });
  assertEquals(again[2].replayed, true);
  const reused = await batch(api, [{ op: "put", key: "a", value: "2" }], under(1, 0));
  assertEquals(verdicts(reused.json.results), ["422 idempotency-key-reused"]);
  await batch(api, [{ op: "put", key: "a", value: "2" }], under(4, 3));
  const late = (await batch(api, operations, under(1, 0))).json.results;
  assertEquals(verdicts(late), ["409 idempotency-stale", "404 not-found", "409 idempotency-stale"]);
  assertEquals((await api.get("/key/a")).json.value, "2");
});

Deno.test("a batch in a session is rejected if its writes span partitions", async () => {
  const api = new Api();
  const session = { "pontoon-session": `${"1".repeat(32)};seq=1;ack=0` };
  const operations = [
    { op: "put", key: "a", value: "1" },
    { op: "put", key: "far", value: "1" },
  ];
  const response = await batch(api, operations, session);
  assertEquals(response.status, 409);
  assertProblem(response, "cross-partition");
  assertEquals(api.node.writes.length, 0);
});
