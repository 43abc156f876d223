// Tests what the app adds to its routes: the wait for the map, common headers and request metrics.

import { createApp } from "../../src/http/app.ts";
import { FakeNode } from "./fake_node.ts";
import {
  assertRows,
  createLog,
  createRequest,
  digest,
  readVerdict,
  summarize,
} from "./unit_fixtures.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

function setUp() {
  const [node, clock, log] = [new FakeNode(), new VirtualClock(), createLog()];
  const app = createApp(node, { clock, digest, log, requestTimeoutMs: 5000, bodyIdleMs: 1000 });
  return { node, clock, call: (...request) => app.fetch(createRequest(...request)) };
}

Deno.test("a request for keys waits for the cluster map within its timeout", () => {
  const { node, call } = setUp();
  return assertRows(async (target, headers, arrives) => {
    const waits = [];
    node.partitions = [];
    node.awaitMap = (timeoutMs) => (waits.push(timeoutMs), arrives);
    return [await readVerdict(call("GET", target, headers)), ...waits];
  }, [
    ["/key/a", {}, true, ["not-found", 5000]],
    ["/key/a", { "pontoon-timeout-ms": "70" }, false, ["no-leader", 70]],
    ["/key/a", { "pontoon-timeout-ms": "x" }, true, ["invalid-header"]],
    ["/health/live", {}, false, [200]],
  ]);
});

Deno.test("reads are not cacheable by default, and only batches of calls disable buffering", () => {
  const { call } = setUp();
  const calls = [{ "content-type": "application/json" }, '{"calls":[["GET","/key/a",100]]}'];
  return assertRows(async (request) => {
    const { headers } = await summarize(call(...request));
    return [headers["cache-control"], headers["x-accel-buffering"], headers["content-length"]];
  }, [
    [["GET", "/health/live"], ["no-store", undefined, undefined]],
    [["HEAD", "/health/live"], ["no-store", undefined, "13"]],
    [
      ["GET", "/keys", { accept: "application/ndjson" }],
      ["no-store, no-transform", undefined, undefined],
    ],
    [["DELETE", "/keys?prefix=a"], [undefined, undefined, undefined]],
    [["POST", "/calls", ...calls], [undefined, "no", undefined]],
  ]);
});
