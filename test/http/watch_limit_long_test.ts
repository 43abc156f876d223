// Tests of the limit on a node's open watches.

import { assertEquals } from "@std/assert";
import { WATCHES_MAX } from "../../src/base/limits.ts";
import { WatchRoute } from "../../src/http/watch/watch_route.ts";
import { Api, assertProblem, rawRequest, readResponse } from "./harness.ts";

Deno.test("a node rejects a watch at its limit, and accepts one again after another ends", async () => {
  const api = new Api();
  const idle = {
    result: new Promise<never>(() => {}),
    seen: () => undefined,
    refreshRevision: () => 0,
    cancel: () => {},
  };
  api.node.events = () => idle;
  const route = new WatchRoute(api.routeParts());
  const request = rawRequest("GET", "/watch?key=a");
  const open = () => route.handle(request, api.node, { client: {} } as never);
  const first = await open();
  for (let i = 1; i < WATCHES_MAX; i++) await open();
  const rejected = await open();
  assertEquals([route.count, rejected.status], [WATCHES_MAX, 503]);
  assertProblem(await readResponse(rejected), "overloaded", "too many are open");
  await first.body!.cancel();
  assertEquals((await open()).status, 200);
});
