// Tests the target of a single-key request, and the parts of it that identify a retry.

import { deleteIdentity, parseTarget, putIdentity } from "../../../src/http/keys/key_request.ts";
import { assertRows, rejected } from "../unit_fixtures.ts";

Deno.test("the key is either in the path or in key64", () =>
  assertRows((path, query) => {
    const { key, pathAndQuery } = parseTarget(path, query, ["key64", "ttl"]);
    return [key, pathAndQuery];
  }, [
    ["/key/a", "", ["a", "/key/a"]],
    ["/key/a", "ttl=1", ["a", "/key/a?ttl=1"]],
    ["/key/", "key64=YQ", ["a", "/key/?key64=YQ"]],
    ["/key/a", "key64=YQ", rejected("invalid-key", "both")],
    ["/key", "", rejected("invalid-key", "is empty")],
  ]));

Deno.test("the identity of a write has its TTL and its condition", () => {
  const put = { method: "PUT", route: "/key", key: "k", contentType: "a/b" };
  const remove = { ...put, method: "DELETE", contentType: "" };
  return assertRows(
    (identify, condition) => identify({ key: "k", ttlMs: 9, contentType: "a/b", condition }),
    [
      [putIdentity, undefined, { ...put, details: [9] }],
      [putIdentity, { kind: "absent" }, { ...put, details: [9, "absent", undefined] }],
      [deleteIdentity, { kind: "revision", revision: 7 }, { ...remove, details: ["revision", 7] }],
    ],
  );
});
