// Checks the request of a poll for changes, and how its event stream is decoded.

import { assertEquals, assertRejects } from "@std/assert";
import { changes, poll } from "../../src/client/changes.ts";
import { PontoonError } from "../../src/client/error.ts";
import { scripted } from "./scripted_executor.ts";
import { callResponse, clusterMap, routed, sdkError } from "./stubs.ts";

const END = 'event: end\nid: c9\ndata: {"applied":{"1":9}}\n\n';
const DELETE = 'event: delete\ndata: {"partition":1,"key":"a","revision":3}\n\n';

Deno.test("a poll goes to one partition only for a prefix with a hash tag", async () => {
  const cases = [
    [{ key: "a" }, undefined, {}, "key=a&until=now", undefined],
    [{ prefix: "a" }, "c1", {}, "prefix=a&until=now&after=c1", undefined],
    [{ prefix: "{a}" }, undefined, { keysOnly: true }, "prefix=%7Ba%7D&until=now&keysOnly=true", 3],
  ];
  for (const [selector, after, options, query, partition] of cases) {
    const { caller, sent } = scripted(callResponse(END));
    const result = await poll(caller, selector, after, options);
    assertEquals(result, { events: [], cursor: "c9", applied: { 1: 9 } });
    const target = `/watch?${query}`;
    assertEquals(sent, [{
      method: "GET",
      route: "/watch",
      target,
      partition,
      forward: true,
      kind: "read",
    }]);
  }
});

Deno.test("a response without a complete end event is discarded", async () => {
  const truncated = ["connection: the response was truncated", "connection", true];
  const error = (fields) => `event: error\ndata: ${JSON.stringify(fields)}\n\n`;
  const cases = [
    ["", truncated],
    [DELETE + END.slice(0, -1), truncated],
    [END.replace("id: c9\n", ""), truncated],
    ['event: progress\nid: c1\ndata: {"code":"other"}\n\n', truncated],
    [error({ code: "gone", detail: "why", retryable: false }), ["gone: why", "gone", false]],
    [error({ code: "slow", detail: "why" }), ["slow: why", "slow", true]],
  ];
  for (const [text, expected] of cases) {
    const read = () => poll(scripted(callResponse(text)).caller, { key: "a" });
    const { message, code, retryable } = await assertRejects(read, PontoonError);
    assertEquals([message, code, retryable], expected);
  }
});

Deno.test("changes have no cursor of their own, and exclude progress and unknown events", async () => {
  const others = "event: progress\ndata: {}\n\nevent: future\ndata: {}\n\n";
  const { caller } = scripted(callResponse(DELETE + others + END));
  assertEquals(await changes(caller, { key: "a" }, {}), {
    changes: [{ type: "delete", partition: 1, key: "a", revision: 3 }],
    cursor: "c9",
    complete: true,
  });
});

Deno.test("a prefix without a hash tag is complete only with every partition", async () => {
  const cases = [["a", [1, 2], false], ["a", [1, 2, 3], true], ["{a}", [3], true], [
    "{a}",
    [],
    false,
  ]];
  for (const [prefix, partitions, expected] of cases) {
    const applied = JSON.stringify(Object.fromEntries(partitions.map((id) => [id, 9])));
    const { caller } = scripted(callResponse(END.replace('{"1":9}', applied)));
    assertEquals((await changes(caller, { prefix }, {})).complete, expected);
  }
});

Deno.test("with strict, changes() rejects the cursor option of a list", async () => {
  const read = () => changes(scripted().caller, { key: "a" }, { strict: true, cursor: "c" });
  await assertRejects(read, TypeError, '"cursor"');
});

Deno.test("changes() is complete only if every partition of its selector responded", async () => {
  const [route] = clusterMap().routing;
  const { routing } = routed(clusterMap({ routing: [route, { ...route, partition: 2 }] }));
  const ask = (text: string, selector = { prefix: "" }) =>
    changes({ routing, call: () => callResponse(text) } as never, selector, {});
  const end = (applied: object) =>
    `event: progress\ndata: {}\n\nevent: end\nid: 7\ndata: ${JSON.stringify({ applied })}\n\n`;
  assertEquals(await ask(end({ 1: 1, 2: 1 })), { changes: [], cursor: "7", complete: true });
  assertEquals((await ask(end({ 2: 1 }))).complete, false);
  assertEquals((await ask(end({ 2: 1 }), { key: "k" })).complete, true);
  assertEquals((await ask(end({ 2: 1 }), { prefix: "{tag}" })).complete, true);
  const failures = [
    ["event: put\nid: 1\ndata: {}\n\n", sdkError("connection", { retryable: true })],
    ["event: end\ndata: {}\n\n", sdkError("connection", { retryable: true })],
    ['event: error\ndata: {"code":"gone","retryable":false}\n\n', sdkError("gone")],
  ] as const;
  for (const [text, { code, retryable }] of failures) {
    const error = await assertRejects(() => ask(text), PontoonError);
    assertEquals([error.code, error.retryable], [code, retryable]);
  }
});
