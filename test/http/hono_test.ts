// Checks that Hono routes and serves every request of the API.

import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import { Hono } from "hono";
import { ROUTES } from "../../src/http/routes.ts";
import { Api, rawRequest } from "./harness.ts";

function examplePath({ path }) {
  return path.replace("{key}", "a/b").replace("{partition}", "0").replace("{database}", "shop");
}

Deno.test("the API is a Hono app, and Hono dispatches every route of the table", async () => {
  const { app } = new Api();
  assertInstanceOf(app, Hono);
  // Redirecting Hono's own match result changes the response only if Hono dispatches the request.
  const probe = [[[[() => new Response(null, { status: 418 }), {}], {}]]];
  app.router.match = () => probe;
  for (const route of [...ROUTES, { method: "GET", path: "/unknown" }]) {
    const response = await app.fetch(rawRequest(route.method, examplePath(route)));
    assertEquals(response.status, 418, `${route.method} ${route.path}`);
  }
});

Deno.test("each route matches exactly one Hono handler, so no middleware chain is composed", () => {
  const { app } = new Api();
  for (const route of ROUTES.filter(({ method }) => method !== "HEAD")) {
    const [handlers] = app.router.match(route.method, examplePath(route));
    assertEquals(handlers.length, 1, `${route.method} ${route.path}`);
  }
  assert(app.router.name.endsWith("RegExpRouter"), `Hono fell back to ${app.router.name}`);
});

Deno.test("a path that only resembles a route template is not found", async () => {
  const { app } = new Api();
  const paths = [
    "/kv/shop/other",
    "/cluster/partitions/01/move",
    "/cluster/partitions/{partition}/move",
  ];
  for (const path of paths) {
    const response = await app.fetch(rawRequest("POST", path));
    assertEquals((await response.json()).code, "no-such-route", path);
  }
});
