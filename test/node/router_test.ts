// Tests of when the router resends a forwarded request and which outcome it reports (invariants:
// 503-means-not-applied, forward-at-most-once).

import { assert, assertEquals } from "@std/assert";
import type { Clock } from "../../src/platform/ports.ts";
import {
  encodeBatchResponse,
  encodeReadResponse,
  encodeWriteResponse,
} from "../../src/node/peer_codec.ts";
import { NOT_LEADER } from "../../src/node/errors.ts";
import type { Route } from "../../src/node/routing/leader_cache.ts";
import { RECORD } from "../../src/node/routing/read_kinds.ts";
import { Router } from "../../src/node/routing/router.ts";
import type { RequestOptions, WriteResponse } from "../../src/node/service.ts";
import type { CallResult } from "../../src/transport/mod.ts";

const ENVELOPE = new Uint8Array(20);
const OPTIONS: RequestOptions = { forward: "forward", timeoutMs: 1000 };
const REMOTE: Route = { kind: "remote", nodeId: "b", http: "b:1" };
const DONE: WriteResponse = {
  ok: true,
  partition: 1,
  applied: {
    result: { kind: "put", created: true, revision: 3 },
    appliedIndex: 3,
    replayed: false,
  },
};

/** Creates a router with scripted peer responses. Time passes only while it waits. */
function routed(route: () => Route, responses: (CallResult | "late")[]) {
  const state = { nowMs: 0, sent: 0, removed: false };
  const clock = { monotonicMs: () => state.nowMs } as Clock;
  const router = new Router({
    clock,
    nodeId: "a",
    topology: {
      epoch: 7,
      member: (nodeId) => state.removed ? undefined : { nodeId },
    },
    transport: {
      versionOf: () => 1,
      request: (_to, _body, budgetMs) => {
        const response = responses[state.sent++] ?? "late";
        if (response !== "late") return Promise.resolve(response);
        state.nowMs += budgetMs;
        return Promise.resolve({ kind: "unknown", reason: "no answer within the deadline" });
      },
    },
    leaders: {
      route,
      note: () => {},
      nextChange: (deadlineMs) => {
        state.nowMs = Math.max(state.nowMs + 1, Math.min(deadlineMs, 1000));
        return Promise.resolve();
      },
    },
    stopping: new AbortController().signal,
  });
  return { router, state };
}

const responded = (body: Uint8Array): CallResult => ({ kind: "responded", body });
const LOST: CallResult = { kind: "unknown", reason: "the link was lost" };
const NOT_SENT: CallResult = { kind: "not-sent", reason: "the link is down" };

Deno.test("a write that was never sent is retried", async () => {
  const { router, state } = routed(() => REMOTE, [NOT_SENT, responded(encodeWriteResponse(DONE))]);
  assertEquals(await router.write(1, ENVELOPE, false, OPTIONS), DONE);
  assertEquals(state.sent, 2);
});

Deno.test("a removed node does not forward requests", async () => {
  const { router, state } = routed(() => REMOTE, []);
  state.removed = true;
  const response = await router.write(1, ENVELOPE, true, OPTIONS);
  assert(!response.ok);
  assertEquals([response.code, response.outcome, state.sent, state.nowMs], [
    "no-leader",
    "none",
    0,
    0,
  ]);
});

Deno.test("a write that was rejected with not-leader is retried", async () => {
  const rejection = responded(encodeWriteResponse(NOT_LEADER));
  const { router } = routed(() => REMOTE, [rejection, responded(encodeWriteResponse(DONE))]);
  assertEquals(await router.write(1, ENVELOPE, false, OPTIONS), DONE);
});

Deno.test("a write without an idempotency key is not resent after a lost response", async () => {
  const { router, state } = routed(() => REMOTE, [LOST, responded(encodeWriteResponse(DONE))]);
  const response = await router.write(1, ENVELOPE, false, OPTIONS);
  assertEquals(!response.ok && [response.code, response.outcome], ["timeout", "unknown"]);
  assertEquals(state.sent, 1);
});

Deno.test("a write with an idempotency key is resent after a lost response", async () => {
  const { router } = routed(() => REMOTE, [LOST, responded(encodeWriteResponse(DONE))]);
  assertEquals(await router.write(1, ENVELOPE, true, OPTIONS), DONE);
});

Deno.test("a later rejection does not override an unknown outcome", async () => {
  const full = encodeWriteResponse({
    ok: false,
    code: "overloaded",
    outcome: "none",
    detail: "full",
  });
  const { router } = routed(() => REMOTE, [LOST, responded(full)]);
  const response = await router.write(1, ENVELOPE, true, OPTIONS);
  assertEquals(!response.ok && [response.code, response.outcome], ["timeout", "unknown"]);
});

const TABLE_FULL = {
  ...DONE,
  applied: { ...DONE.applied, result: { kind: "idempotency-table-full" } },
};

Deno.test("a full idempotency table is reported as unknown after a lost attempt", async () => {
  const full = responded(encodeWriteResponse(TABLE_FULL));
  const first = routed(() => REMOTE, [NOT_SENT, full]);
  assertEquals(await first.router.write(1, ENVELOPE, true, OPTIONS), TABLE_FULL);
  const retried = routed(() => REMOTE, [LOST, full]);
  assertEquals((await retried.router.write(1, ENVELOPE, true, OPTIONS)).outcome, "unknown");
});

Deno.test("rejected members of a resent batch are reported as unknown", async () => {
  const members = [DONE, NOT_LEADER, TABLE_FULL];
  const body = encodeBatchResponse({ ok: true, count: 3, at: (index) => members[index] });
  const { router } = routed(() => REMOTE, [LOST, responded(body)]);
  const response = await router.writeMany(1, ENVELOPE, 3, true, OPTIONS);
  assertEquals(response.at(0), DONE);
  assertEquals([response.at(1).outcome, response.at(2).outcome], ["unknown", "unknown"]);
});

Deno.test("a write that finds no leader in time has outcome none", async () => {
  const { router, state } = routed(() => ({ kind: "unknown" }), []);
  const response = await router.write(1, ENVELOPE, false, OPTIONS);
  assertEquals(!response.ok && [response.code, response.outcome], ["no-leader", "none"]);
  assertEquals(state.sent, 0);
});

Deno.test("a read is retried after a lost response, and never has an unknown outcome", async () => {
  const read = encodeReadResponse({
    ok: true,
    partition: 1,
    appliedIndex: 3,
    timeMs: 0,
    record: undefined,
  });
  const { router } = routed(() => REMOTE, [LOST, responded(read)]);
  const response = await router.read(RECORD, 1, "k", OPTIONS);
  assertEquals(response.ok && response.appliedIndex, 3);
  const late = routed(() => REMOTE, ["late"]);
  const none = await late.router.read(RECORD, 1, "k", OPTIONS);
  assertEquals(!none.ok && [none.code, none.outcome], ["no-leader", "none"]);
});

Deno.test("a client that disables forwarding receives the leader's address", async () => {
  const { router, state } = routed(() => REMOTE, []);
  const response = await router.write(1, ENVELOPE, false, { ...OPTIONS, forward: "never" });
  assertEquals(!response.ok && [response.code, response.leaderHttp, response.epoch], [
    "not-leader",
    "b:1",
    7,
  ]);
  assertEquals(state.sent, 0);
});
