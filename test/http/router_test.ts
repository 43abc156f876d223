// Tests dispatch from a small route table, and the responses to unrouted requests.

import { assertEquals } from "@std/assert";
import { createRouter } from "../../src/http/router.ts";
import { assertRows, createLog, createRequest, summarize } from "./unit_fixtures.ts";

const ROUTES = [
  { method: "GET", path: "/key/{key}" },
  { method: "HEAD", path: "/key/{key}" },
  { method: "POST", path: "/key/{key}/ttl" },
  { method: "POST", path: "/form", hint: "post it" },
  { method: "POST", path: "/key/{key}/items" },
  { method: "GET", path: "/page" },
  { method: "GET", path: "/stream", withoutHead: true },
  { method: "GET", path: "/fault" },
];

function setUp(access) {
  const log = createLog();
  const createHandler = ({ method, path }) => () => {
    if (path === "/fault") throw new Error("fault");
    return new Response(null, { headers: { route: `${method} ${path}` } });
  };
  const app = createRouter({ routes: ROUTES, createHandler, access, log });
  return { log, call: (method, target) => summarize(app.fetch(createRequest(method, target))) };
}

Deno.test("a request reaches its route, and HEAD falls back to GET", () =>
  assertRows(async (method, target) => (await setUp().call(method, target)).headers.route, [
    ["GET", "/key/a/items", "GET /key/{key}"],
    ["GET", "/key/ttl", "GET /key/{key}"],
    ["HEAD", "/key/a", "HEAD /key/{key}"],
    ["HEAD", "/page", "GET /page"],
    ["POST", "/key/a/b/ttl", "POST /key/{key}/ttl"],
    ["POST", "/key/ttl?key64=YQ", "POST /key/{key}/ttl"],
  ]));

Deno.test("a 405 lists the allowed methods, and has a hint only if the route has one", () =>
  assertRows(async (method, target) => {
    const { status, headers, body } = await setUp().call(method, target);
    return [status, headers.allow, body.detail];
  }, [
    ["PUT", "/page", [405, "GET, HEAD", "PUT is not allowed on this path"]],
    ["PUT", "/stream", [405, "GET", "PUT is not allowed on this path"]],
    ["HEAD", "/stream", [405, "GET", undefined]],
    ["GET", "/form", [405, "POST", "GET is not allowed on this path; post it"]],
  ]));

Deno.test("an unknown path is repeated up to 200 characters", async () => {
  const { body } = await setUp().call("GET", `/${"x".repeat(300)}`);
  assertEquals(body.detail, `No route matches /${"x".repeat(199)}; GET / lists the routes`);
});

Deno.test("a handler that throws causes a logged problem response", async () => {
  const { call, log } = setUp();
  assertEquals((await call("GET", "/fault")).body.code, "internal");
  assertEquals(log.lines.map(({ event }) => event), ["http.request_failed"]);
});
