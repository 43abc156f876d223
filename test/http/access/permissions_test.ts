// Tests which roles and keys are derived from a request's URL and from its JSON body.

import {
  isRequestWithin,
  mayTouch,
  requiredPermissions,
} from "../../../src/http/access/permissions.ts";
import { assertRows, createPrincipal, rejected } from "../unit_fixtures.ts";

Deno.test("touching a key needs both the role and the prefix", () =>
  assertRows((role, key) => mayTouch(createPrincipal(["read"], { prefixes: ["a"] }), role, key), [
    ["read", "a1", true],
    ["write", "a1", false],
    ["read", "b", false],
  ]));

Deno.test("the key of a route comes from its path or from key64, without the suffix", () =>
  assertRows(
    (suffix, path, query) =>
      isRequestWithin(["a/"], { keys: "path", path: `/key/{key}${suffix}` }, path, query),
    [
      ["", "/key/a%2F1", "", true],
      ["", "/key/b", "key64=YS8", false],
      ["", "/key/", "raw&key64=YS8", true],
      ["", "/key", "key64=Yg", false],
      ["", "/key", "", false],
      ["/ttl", "/key/a/ttl", "", false],
      ["/ttl", "/key/a/1/ttl", "", true],
      ["/ttl", "/key/ttl", "key64=YS8", true],
    ],
  ));

Deno.test("a range lies within a prefix by its key, its prefix or both of its bounds", () =>
  assertRows((query) => isRequestWithin(["a"], { keys: "range", path: "/keys" }, "/keys", query), [
    ["prefix=a1&limit=%", true],
    ["prefix64=Yg", false],
    ["key=a&prefix=b", true],
    ["start=a&end=b", true],
    ["start=a", false],
    ["end=b", false],
    ["", false],
    ["prefix=%", rejected("invalid-parameter")],
  ]));

Deno.test("a whole partition is never within a prefix, and other routes are left to later", () =>
  assertRows((keys, path) => isRequestWithin(["a"], { keys, path }, path, ""), [
    ["partition", "/cluster/moment", false],
    ["database", "/kv/shop", false],
    ["database", "/kv/%", true],
    ["operations", "/txn", true],
    [undefined, "/cluster", true],
  ]));

Deno.test("a write also needs the role read if it reveals anything about a value", () =>
  assertRows((document) => [...requiredPermissions(document, "operations").roles].sort().join(), [
    [{ if: [{ key: "a" }] }, "read"],
    [{ then: [{ op: "get", previous: true }] }, "read"],
    [{ then: ["put", "delete", "deleteRange", "touch"].map((op) => ({ op })) }, "write"],
    [{ then: [{ op: "put" }], since: {}, unlogged: true, onFailure: "undo" }, "write"],
    [{ else: { op: "put" } }, "write"],
    [{ then: [{ op: "put", previous: true }] }, "read,write"],
    ...[{ op: "increment" }, {}, null, 7].map((item) => [{ then: [item] }, "read,write"]),
    ...[{}, null, "text"].map((document) => [document, "read"]),
  ]));

Deno.test("an operation is within a prefix only if all of its keys can be parsed and are", () =>
  assertRows(
    (item) => requiredPermissions({ then: [item] }, "operations").isWithin({ prefixes: ["a"] }),
    [
      [{ key: "a1" }, true],
      [{ key: "b", prefix: "a" }, false],
      [{ key64: "YQ" }, true],
      [{ key64: "*" }, false],
      [{ key: ["a"] }, false],
      [{ key64: ["YQ"] }, false],
      [{ prefix: "a" }, true],
      [{ prefix: "" }, false],
      [{ start: "a", end: "b" }, true],
      [{ start: "a", end: "c" }, false],
      [{ start: "a" }, false],
      [{ end: "b" }, false],
      [{ op: "move", key: "a", from64: "YQ" }, true],
      [{ op: "move", key: "a", from: "b" }, false],
      [null, false],
      ["a", false],
    ],
  ));

Deno.test("a range without an end is not within even the last prefix", () =>
  assertRows(
    (item) => requiredPermissions({ if: [item] }, "operations").isWithin({ prefixes: ["\xff"] }),
    [
      [{ start64: "_w" }, false],
      [{ prefix64: "_w" }, true],
    ],
  ));

Deno.test("a lock is within a prefix by its name, and leaving its queue is a write", () =>
  assertRows((document) => {
    const { roles, isWithin } = requiredPermissions(document, "lock");
    return [isWithin({ prefixes: ["{lock/a"] }), ...roles];
  }, [
    [{ name: "a1" }, [true]],
    [{ name: "a1", leave: true }, [true, "write"]],
    ...["b", "", ["a"], "a\ud800"].map((name) => [{ name }, [false]]),
    [null, [false]],
  ]));
