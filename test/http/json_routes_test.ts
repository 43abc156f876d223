// Tests the checks that precede the schema of a JSON route, and the audit of admin routes.

import { assertEquals } from "@std/assert";
import { ADMIN_BODY_SIZE_BYTES_MAX, JSON_WHOLE_BYTES_MAX } from "../../src/base/limits.ts";
import { JsonRoutes } from "../../src/http/json_routes.ts";
import { ROUTES } from "../../src/http/routes.ts";
import {
  assertRows,
  createContext,
  createDeps,
  createPrincipal,
  createRequest,
  rejected,
  repeat,
  summarize,
} from "./unit_fixtures.ts";

/** Returns a function that posts a body and resolves to the detail of the problem. */
function setUp() {
  const deps = createDeps();
  const routes = new JsonRoutes(() => deps);
  const post = async (target, body, principal, headers) => {
    const all = { "content-type": "application/json", ...headers };
    const request = createRequest("POST", target, all, body);
    const context = createContext(request, { principal });
    const route = ROUTES.find(({ path }) => path === context.path);
    return (await summarize(routes.post(route, request, context))).body.detail;
  };
  return { post, log: deps.log };
}

Deno.test("a query, an unsupported header and an oversized body are rejected", () => {
  const { post } = setUp();
  return assertRows((target, body, headers) => post(target, body, undefined, headers), [
    ["/txn?a", "{}", {}, rejected("invalid-parameter")],
    ["/txn", "{}", { "content-range": "bytes 0-1/9" }, rejected("invalid-header")],
    ["/txn", "{}", { "if-match": "*" }, rejected("invalid-condition")],
    ["/cluster/level", " ".repeat(ADMIN_BODY_SIZE_BYTES_MAX + 1), {}, rejected("value-too-large")],
  ]);
});

Deno.test("a token needs the roles and the keys of a body before the body is validated", () => {
  const { post } = setUp();
  const body = (op) => JSON.stringify({ then: [{ op, key: "a", stray: 1 }] });
  const denied = (what) => `The token "ada" does not allow ${what}`;
  const invalid = 'then.0: Unrecognized key: "stray"';
  return assertRows(
    (text, roles, prefixes) => post("/txn", text, createPrincipal(roles, { prefixes })),
    [
      ["not JSON", ["admin"], undefined, denied("the role read or write")],
      [body("get"), ["write"], undefined, denied("the role read")],
      [body("put"), ["read"], undefined, denied("the role write")],
      [body("get"), ["read"], ["b"], denied('these keys: its prefixes are "b"')],
      [body("get"), ["read"], ["a"], invalid],
      [body("put"), ["write"], undefined, invalid],
    ],
  );
});

Deno.test("only the comparisons of a transaction may exceed the length of an array", () => {
  const { post } = setUp();
  const body = `{"if":[${repeat(1001, () => "0")}]}`.padEnd(JSON_WHOLE_BYTES_MAX + 1);
  return assertRows((target) => post(target, body), [
    ["/txn", rejected("invalid-body", "if.0: ")],
    ["/batch", rejected("invalid-body", "at most 1000 elements")],
  ]);
});

Deno.test("only admin routes are audited, and their bodies need no access to keys", async () => {
  const { post, log } = setUp();
  await post("/txn", '{"a":1}');
  await post("/cluster/level", '{"a":1}', createPrincipal(["admin"], { prefixes: ["b"] }));
  const operation = { path: "/cluster/level", document: { a: 1 }, status: 400 };
  assertEquals(log.lines, [{ level: "info", event: "admin.executed", by: "ada", ...operation }]);
});
