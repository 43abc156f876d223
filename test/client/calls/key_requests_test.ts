// Checks the requests for single keys, and the arguments that they reject.

import { assertEquals, assertThrows } from "@std/assert";
import {
  decodeGetResponse,
  deleteRequest,
  postRequest,
  readRequest,
} from "../../../src/client/calls/key_requests.ts";
import { JSON_TYPE } from "../../../src/client/encoding/value.ts";
import { callResponse } from "../stubs.ts";

const ROUTING = { partitionOf: (key) => key.length };
const BASE = { route: "/key", target: "/key/k", partition: 1, key: "k" };

Deno.test("a read is stale only on request, and only then has a staleness bound", () => {
  const cases = [
    [{}, "read", ""],
    [{ consistency: "linearizable", maxStalenessMs: 5 }, "read", ""],
    [{ consistency: "stale" }, "stale", "?consistency=stale"],
    [{ consistency: "stale", maxStalenessMs: 5.9 }, "stale", "?consistency=stale&maxStaleness=5"],
  ];
  for (const [options, kind, query] of cases) {
    const expected = { ...BASE, method: "GET", kind, maySpread: true, target: `/key/k${query}` };
    assertEquals(readRequest(ROUTING, "k", options), expected);
  }
});

Deno.test("a delete and a POST take a revision of at least 1", () => {
  const remove = (options) => deleteRequest(ROUTING, "k", options);
  const post = (options) => postRequest(ROUTING, "k", "/ttl", "{}", options);
  assertEquals(remove({}), { ...BASE, method: "DELETE", kind: "session", headers: {} });
  assertEquals(remove({ ifRevision: 1 }).headers, { "if-match": '"1"' });
  assertEquals(post({ ifRevision: 1 }), {
    ...BASE,
    method: "POST",
    route: "/key/ttl",
    target: "/key/k/ttl",
    kind: "session",
    headers: { "content-type": "application/json", "if-match": '"1"' },
    body: "{}",
  });
  for (const build of [remove, post]) assertThrows(() => build({ ifRevision: 0 }), RangeError);
});

Deno.test("an entry has the key in the form that the caller gave, also if it is absent", () => {
  const key = Uint8Array.of(107);
  const fields = { value: 1, revision: 2, createRevision: 1, contentType: JSON_TYPE };
  const found = callResponse({ key: "k", ...fields });
  assertEquals(decodeGetResponse(key, found, {}), { key, ...fields });
  assertEquals(decodeGetResponse(key, found, { json: "text" }), { key, ...fields, value: "1" });
  assertEquals(decodeGetResponse(key, callResponse({}, 404), {}), {
    key,
    value: null,
    revision: 0,
  });
});
