// Tests when the result of a poll for changes counts as complete.

import { assertEquals, assertRejects } from "@std/assert";
import { changes } from "../../../src/client/changes.ts";
import { PontoonError } from "../../../src/client/error.ts";
import type { WatchSelector } from "../../../src/client/types.ts";
import { callResponse, clusterMap, routed, sdkError } from "../stubs.ts";

Deno.test("changes() is complete only if every partition of its selector responded", async () => {
  const [route] = clusterMap().routing;
  const { routing } = routed(clusterMap({ routing: [route, { ...route, partition: 2 }] }));
  const ask = (text: string, selector: WatchSelector = { prefix: "" }) =>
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
