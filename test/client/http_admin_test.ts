// Checks the request that each admin method sends, and how it decodes the response.

import { assertEquals } from "@std/assert";
import type { Admin } from "../../src/client/admin.ts";
import type { CallRequest } from "../../src/client/calls/call.ts";
import { createAdmin } from "../../src/client/http_admin.ts";
import type { CallOptions } from "../../src/client/types.ts";
import { callResponse } from "./stubs.ts";

async function capture<T>(act: (admin: Admin) => Promise<T>, document: object = {}) {
  const sent: { request: CallRequest; options: CallOptions }[] = [];
  const call = (request: CallRequest, options: CallOptions) => {
    sent.push({ request, options });
    return Promise.resolve(callResponse(document));
  };
  const result = await act(createAdmin({ call } as never));
  assertEquals(sent.length, 1);
  return { ...sent[0], result };
}

Deno.test("each admin change is one POST that is not retried", async () => {
  const options = { timeoutMs: 7 };
  const cases: [(admin: Admin) => Promise<unknown>, string, object][] = [
    [(admin) => admin.add("a:1", options), "members", { action: "add", peer: "a:1" }],
    [(admin) => admin.remove("a", options), "members", { action: "remove", node: "a" }],
    [(admin) => admin.drain("a", options), "members", { action: "drain", node: "a" }],
    [(admin) => admin.activate("a", options), "members", { action: "activate", node: "a" }],
    [(admin) => admin.setZone("a", null, options), "members", {
      action: "zone",
      node: "a",
      zone: null,
    }],
    [(admin) => admin.raiseLevel(options), "level", { action: "raise" }],
    [(admin) => admin.setReplicationFactor(5, options), "replicas", { replicas: 5 }],
    [(admin) => admin.setReplicationFactor(1, { ...options, force: true }), "replicas", {
      replicas: 1,
      force: true,
    }],
    [(admin) => admin.setLeaderPlacement("spread", options), "leaders", { placement: "spread" }],
    [(admin) => admin.setCache("a/", null, options), "caches", { prefix: "a/", policy: null }],
    [(admin) => admin.move(3, "a", "b", options), "partitions/3/move", { from: "a", to: "b" }],
    [(admin) => admin.transfer(3, "b", options), "transfer", { partition: 3, to: "b" }],
    [(admin) => admin.preferZone(3, "z", options), "partitions/3/zone", { preferredZone: "z" }],
    [(admin) => admin.raiseRevisions(9, options), "revisions", { floor: 9 }],
  ];
  for (const [act, path, document] of cases) {
    const { request: { method, kind, target, body }, options: given } = await capture(act);
    assertEquals([method, kind, target], ["POST", "once", `/cluster/${path}`]);
    assertEquals([JSON.parse(body as string), given], [document, options]);
  }
  const { result, request } = await capture((admin) => admin.abandon(12), { count: 4 });
  assertEquals([result, request.route], [4, "/cluster/partitions/:id/abandon"]);
});

Deno.test("hotKeys() waits beyond its sampling time and decodes binary keys", async () => {
  const keys = [{ key: "a", share: 1 }, { key64: "_w", share: 0 }];
  const { result, request, options } = await capture((admin) => admin.hotKeys(), { keys });
  assertEquals<unknown>(result.keys, [keys[0], { key: Uint8Array.of(255), share: 0 }]);
  assertEquals([request.waitMs, options.timeoutMs], [5000, 15_000]);
  const custom = { durationMs: 9, limit: 2, timeoutMs: 7 };
  const short = await capture((admin) => admin.hotKeys(custom), { keys });
  assertEquals([short.request.body, short.options.timeoutMs], ['{"durationMs":9,"limit":2}', 7]);
});

Deno.test("view() accepts only a response that lists members", async () => {
  const { judge } = (await capture((admin) => admin.view())).request;
  const responses = [
    callResponse({ members: [{}] }),
    callResponse({ members: [] }),
    callResponse({ code: "forbidden" }, 403),
  ];
  assertEquals(responses.map((response) => judge!(response).kind), ["decided", "retry", "refused"]);
});

Deno.test("a new replication factor is forced only on request, and returns its tolerance", async () => {
  const tolerance = { missing: 1, survives: 0 };
  for (
    const [options, body] of [
      [undefined, '{"replicas":2}'],
      [{ force: false }, '{"replicas":2,"force":false}'],
    ]
  ) {
    const { request, result } = await capture(
      (admin) => admin.setReplicationFactor(2, options),
      tolerance,
    );
    assertEquals([request.body, result], [body, tolerance]);
  }
});
