// Tests of the key API adapter against stub stores.

import { assertEquals } from "@std/assert";
import {
  keyApi,
  type Operation,
  type Store,
  type WatchEvent,
} from "../../chaos/systems/api_adapter.ts";
import { readEvents } from "../../chaos/workloads/event_stream.ts";

const none: Store = { transact: () => Promise.reject(new Error("unexpected call")) };

Deno.test("keyApi() streams a watch's start position, its writes and history-gone errors", async () => {
  const requested: unknown[] = [];
  const reported: WatchEvent[] = [
    { event: "progress", revision: 4 },
    { event: "put", key: "a", text: '{"x":1}', revision: 5 },
    { event: "delete", key: "a", revision: 6 },
    { event: "gone" },
  ];
  const api = keyApi({
    ...none,
    async *watch(prefix, after) {
      requested.push([prefix, after]);
      yield* await Promise.resolve(reported);
    },
  });
  const ask = (headers: Record<string, string>) =>
    api(new Request("http://x/watch?prefix=a%20b", { headers }));
  const { body } = await ask({});
  const events = await Array.fromAsync(readEvents(body!, new AbortController().signal));
  assertEquals(events.map(({ event, id, data }) => [event, id, JSON.parse(data)]), [
    ["progress", "4", { applied: { 1: 4 } }],
    ["put", "5", { partition: "1", key: "a", revision: 5, value: { x: 1 } }],
    ["delete", "6", { partition: "1", key: "a", revision: 6 }],
    ["error", undefined, { code: "history-gone" }],
  ]);
  await (await ask({ "Last-Event-ID": "5" })).text();
  assertEquals(requested, [["a b", undefined], ["a b", 5]]);
});

Deno.test("keyApi() passes TTLs to the store and reports a failed condition without a revision", async () => {
  const requested: Operation[] = [];
  const api = keyApi({
    transact(compares, then) {
      requested.push(...then);
      const succeeded = compares.length === 0;
      return Promise.resolve({
        succeeded,
        results: succeeded ? [{ op: "put", created: true }] : [],
      });
    },
  });
  const put = (headers: Record<string, string>) =>
    api(new Request("http://x/key/k?ttl=1.5", { method: "PUT", body: "v", headers }));
  assertEquals((await put({})).status, 201);
  assertEquals(requested, [{ op: "put", key: "k", text: '"v"', ttlMs: 1500 }]);
  const failed = await put({ "If-None-Match": "*" });
  assertEquals([failed.status, await failed.json()], [412, { code: "condition-failed" }]);
});
