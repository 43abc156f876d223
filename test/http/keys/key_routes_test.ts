// Tests the commands, the redirects and the response memory of the single-key handlers.

import { assertEquals } from "@std/assert";
import {
  JSON_WHOLE_BYTES_MAX,
  POST_BODY_SIZE_BYTES_MAX,
  RESPONSE_CHUNK_SIZE_BYTES as CHUNK,
} from "../../../src/base/limits.ts";
import { KeyRoutes } from "../../../src/http/keys/key_routes.ts";
import {
  assertRows,
  createClient,
  createContext,
  createDeps,
  createFailure,
  createRecord,
  createRequest,
  createWritten,
  readVerdict,
  summarize,
} from "../unit_fixtures.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const JSON_TYPE = { "content-type": "application/json" };
const LIST_TYPE = { "content-type": "application/x-redis-list+json", "if-none-match": "*" };
const PUT = createWritten({ kind: "put", revision: 9, created: false });
/** A valid request for each handler. */
const REQUESTS = [
  ["get", "GET", "/key/a?raw", {}, undefined],
  ["put", "PUT", "/key/a?ttl=1", {}, "v"],
  ["delete", "DELETE", "/key?key64=YQ", {}, undefined],
  ["touch", "POST", "/key/a/ttl", JSON_TYPE, '{"ttl":1}'],
  ["increment", "POST", "/key/increment?key64=YQ", JSON_TYPE, "{}"],
  ["addItems", "POST", "/key/a/items?ttl=1", LIST_TYPE, '["a"]'],
];

const found = (value, more) => (
  { ok: true, partition: 1, appliedIndex: 9, record: createRecord("a", value), ...more }
);

function call(deps, name, ...parts) {
  const request = createRequest(...parts);
  return new KeyRoutes(deps)[name](request, createContext(request));
}

Deno.test("every handler redirects to its own target, if the request asks for it", async () => {
  const fail = () => Promise.resolve(createFailure("not-leader", "none", { leaderHttp: "h:1" }));
  const deps = createDeps({ read: fail, write: fail });
  for (const [name, method, target, headers, body] of REQUESTS) {
    await assertRows(async (mode) => {
      const all = { ...headers, "pontoon-forward": mode };
      return (await call(deps, name, method, target, all, body)).headers.get("location");
    }, [["redirect", `http://h:1${target}`], ["never", null]]);
  }
});

Deno.test("every handler turns a fault of the node into a problem", async () => {
  const faults = [
    () => Promise.reject(new Error("rejected")),
    // This response can be rendered neither as a read nor as a write.
    () => Promise.resolve({ ok: true, record: { value: 7 }, applied: { result: { kind: "odd" } } }),
    () => {
      throw new Error("thrown");
    },
  ];
  for (const fault of faults) {
    for (const request of REQUESTS) {
      const deps = createDeps({ read: fault, write: fault });
      assertEquals(await readVerdict(call(deps, ...request)), "internal", request[0]);
    }
  }
});

Deno.test("every write rejects an unsupported header before it reaches the node", async () => {
  for (const [name, method, target, headers, body] of REQUESTS.slice(1)) {
    const all = { ...headers, "content-range": "bytes 0-0/9" };
    const response = call(createDeps(), name, method, target, all, body);
    assertEquals(await readVerdict(response), "invalid-header", name);
  }
});

Deno.test("a malformed read is rejected before it reaches the node", () =>
  assertRows((target, headers) => readVerdict(call(createDeps(), "get", "GET", target, headers)), [
    ["/key/a", { "if-match": "7" }, "invalid-condition"],
    ["/key/a", { "if-none-match": "7" }, "invalid-condition"],
    ["/key/a?limit=1&raw", {}, "invalid-parameter"],
    ["/key/a?limit=1&consistency=stale", {}, "invalid-parameter"],
  ]));

Deno.test("the ETag of a read follows the representation that is sent", () =>
  assertRows(async (method, target, value) => {
    const deps = createDeps({ read: () => found(value) });
    const response = await call(deps, "get", method, target, { "accept-encoding": "zstd" });
    return response.headers.get("etag");
  }, [
    ["GET", "/key/a", "v", '"5.json.01234567"'],
    ["HEAD", "/key/a", "v", '"5"'],
    ["GET", "/key/a?raw", "v", '"5"'],
    ["GET", "/key/a?raw", { zstd: "z", plainLength: 9 }, '"5.zstd.01234567"'],
  ]));

Deno.test("only a linearizable read has an applied index, and only a stale one an age", () =>
  assertRows(async (query, stale) => {
    const read = () => found("v", { stale });
    const deps = createDeps({ read, readStale: read });
    const { headers } = await call(deps, "get", "GET", `/key/a${query}`);
    return ["applied", "applied-at", "staleness-ms"].map((name) => headers.get(`pontoon-${name}`));
  }, [
    ["", undefined, ["9", null, null]],
    ["?consistency=stale", undefined, ["9", null, "0"]],
    ["?consistency=stale", { ageMs: 4 }, [null, "9", "4"]],
  ]));

Deno.test("a value above one chunk holds response memory until it is read", () =>
  assertRows(async (length) => {
    const deps = createDeps({ read: () => found("v".repeat(length)) });
    const response = await call(deps, "get", "GET", "/key/a?raw");
    const heldBytes = deps.responseBudget.sizeBytes;
    assertEquals((await response.bytes()).length, length);
    return [heldBytes, deps.responseBudget.sizeBytes, deps.service.calls.length];
  }, [[CHUNK, [0, 0, 1]], [CHUNK + 1, [CHUNK + 1, 0, 1]]]));

Deno.test("a read that has waited for memory reads again, and frees the memory", () =>
  assertRows(async (isGranted, second) => {
    const reads = [() => found("v".repeat(CHUNK + 1)), second];
    const deps = createDeps({ read: () => reads.shift()() });
    const { responseBudget } = deps;
    responseBudget.beginSized = () =>
      Promise.resolve(isGranted ? responseBudget.begin(createClient(), 50, 0) : undefined);
    const { body } = await summarize(call(deps, "get", "GET", "/key/a"));
    assertEquals(responseBudget.sizeBytes, 0);
    return body.code ?? body.value;
  }, [
    [true, () => found("new"), "new"],
    [true, () => createFailure("no-leader"), "no-leader"],
    [true, () => Promise.reject(new Error("fault")), "internal"],
    [false, () => found("new"), "overloaded"],
  ]));

Deno.test("only JSON above the size for one step is validated in time slices", () =>
  assertRows(async (type, text, excess) => {
    const deps = createDeps(
      { write: () => Promise.resolve(PUT) },
      new VirtualClock({ stepMs: 5, runsDeferred: true }),
    );
    const body = text.padEnd(JSON_WHOLE_BYTES_MAX + excess);
    const response = call(deps, "put", "PUT", "/key/a", { "content-type": type }, body);
    return [await readVerdict(response), deps.clock.deferCount > 0];
  }, [
    ["application/json", "{}", 0, [200, false]],
    ["application/json", "{]", 0, ["invalid-json", false]],
    ["application/json", "{}", 1, [200, true]],
    ["application/json", "{]", 1, ["invalid-json", false]],
    ["text/plain", "{]", 1, [200, false]],
  ]));

Deno.test("only a page of items may create a key, take a TTL or have a large body", () => {
  const padded = (text) => text.padEnd(POST_BODY_SIZE_BYTES_MAX + 1);
  const many = JSON.stringify(Array(30_001).fill(0));
  return assertRows(
    (name, target, headers, body) =>
      readVerdict(call(createDeps({ write: () => PUT }), name, "POST", target, headers, body)),
    [
      ["touch", "/key/a/ttl", LIST_TYPE, '{"ttl":1}', "invalid-condition"],
      ["touch", "/key/a/ttl?ttl=1", JSON_TYPE, '{"ttl":1}', "invalid-parameter"],
      ["touch", "/key/a/ttl", JSON_TYPE, padded('{"ttl":1}'), "value-too-large"],
      ["touch", "/key/a/ttl", {}, '{"ttl":1}', "unsupported-media-type"],
      ["addItems", "/key/a/items?ttl=1", LIST_TYPE, padded('["a"]'), 200],
      ["addItems", "/key/a/items", LIST_TYPE, many, "value-too-large"],
    ],
  );
});
