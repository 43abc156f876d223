// Checks the request of a poll for changes, and how its event stream is decoded.

import { assertEquals, assertRejects } from "@std/assert";
import { changes, poll } from "../../src/client/changes.ts";
import { PontoonError } from "../../src/client/error.ts";
import { scripted } from "./scripted_executor.ts";
import { callResponse } from "./stubs.ts";

const END = 'event: end\nid: c9\ndata: {"applied":{"1":9}}\n\n';
const DELETE = 'event: delete\ndata: {"partition":1,"key":"a","revision":3}\n\n';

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
  const cases = [
    ["a", [1, 2], false],
    ["a", [1, 2, 3], true],
    ["{a}", [3], true],
    ["{a}", [], false],
  ];
  for (const [prefix, partitions, expected] of cases) {
    const applied = JSON.stringify(Object.fromEntries(partitions.map((id) => [id, 9])));
    const { caller } = scripted(callResponse(END.replace('{"1":9}', applied)));
    assertEquals((await changes(caller, { prefix }, {})).complete, expected);
  }
});
