// Tests of when the router resends a forwarded request and which outcome it reports (invariants:
// 503-means-not-applied, forward-at-most-once).

import { assert, assertEquals } from "@std/assert";
import {
  encodeBatchResponse,
  encodeReadResponse,
  encodeWriteResponse,
  RequestKind,
} from "../../../src/node/peer/peer_codec.ts";
import { busy, featureLevelError, NOT_LEADER, unreadable } from "../../../src/node/api/errors.ts";
import { RECORD } from "../../../src/node/routing/read_kinds.ts";
import { Router } from "../../../src/node/routing/router.ts";
import { allowsLockWait, FIRST_CHANGE_OFFSET } from "../../../src/store/mod.ts";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { WriteOperation } from "../../../src/node/routing/operations.ts";
import { REQUESTS_IN_FLIGHT_MAX } from "../../../src/base/limits.ts";
import { appliedAs, CallLog, createStub, OVERLOADED, peek, repeat } from "../doubles.ts";

import type { Clock } from "../../../src/platform/ports.ts";
import type { Route } from "../../../src/node/routing/leader_cache.ts";
import type { RequestOptions, WriteResponse } from "../../../src/node/service.ts";
import type { CallResult } from "../../../src/transport/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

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
    cutOff: { rejects: () => false },
    clock,
    nodeId: "a",
    topology: {
      epoch: 7,
      map: { level: NEWEST_LEVEL },
      member: (nodeId) => state.removed ? undefined : { nodeId },
    },
    transport: {
      versionOf: () => NEWEST_LEVEL,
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
      castReadVote: () => undefined,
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
  assertEquals(
    [response.code, response.outcome, state.sent, state.nowMs],
    ["no-leader", "none", 0, 0],
  );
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

Deno.test("the key at which a range deletion stands reaches the caller", async () => {
  const blocked = { ok: false, code: "timeout", outcome: "unknown", detail: "locked", keys: ["k"] };
  const { router } = routed(() => REMOTE, [responded(encodeWriteResponse(blocked))]);
  assertEquals((await router.write(1, ENVELOPE, true, OPTIONS, true)).keys, ["k"]);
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

Deno.test("a redirect does not override an unknown outcome", async () => {
  const { clock, router, state, local } = createRouter("local");
  const response = router.write(1, ENVELOPE, true, { ...OPTIONS, forward: "redirect" }, true);
  await local.answer({ ok: false, code: "timeout", outcome: "unknown", detail: "deposed" });
  state.kind = "remote";
  await clock.step();
  assertEquals((await peek(response)).outcome, "unknown");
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

const LOCAL_DONE = appliedAs({ kind: "none" });

/** Creates a router whose leader, local or remote, responds when the test says so. */
function createRouter(kind) {
  const clock = new VirtualClock();
  const calls = new CallLog();
  const stopping = new AbortController();
  const state = {
    kind,
    epoch: 7,
    isMember: true,
    isUp: true,
    version: NEWEST_LEVEL,
    vote: undefined,
  };
  const local = createStub((bytes) => bytes);
  const request = createStub((_, body, budgetMs, repeatable) => ({ body, budgetMs, repeatable }));
  const partition = {
    writes: {
      write: (envelope, _, done) => local(envelope).then(done),
      writeMany: (changes, _, __, done) => local(changes).then(done),
    },
  };
  const router = new Router({
    cutOff: { rejects: () => false },
    clock,
    nodeId: "a",
    stopping: stopping.signal,
    topology: Object.assign(state, {
      map: { level: NEWEST_LEVEL },
      member: () => state.isMember || undefined,
    }),
    transport: { request, isUp: () => state.isUp, versionOf: () => state.version },
    leaders: {
      route: () => ({ ...REMOTE, kind: state.kind, partition }),
      note: calls.spy("note"),
      castReadVote: () => state.vote,
      nextChange: (atMs) => new Promise((wake) => clock.setTimer(atMs - clock.nowMs, wake)),
    },
  });
  const write = (options = {}) =>
    router.write(1, new Uint8Array(20), false, { ...OPTIONS, ...options });
  return { clock, calls, stopping, state, local, request, router, write };
}

Deno.test("a write may wait for locks at its leader unless it asks to fail fast", () => {
  for (const failFastOnLock of [false, true]) {
    const { router, write, local } = createRouter("local");
    write({ failFastOnLock });
    router.writeMany(1, new Uint8Array(20), 1, false, { ...OPTIONS, failFastOnLock });
    const [single, batch] = local.open();
    assertEquals(allowsLockWait(single), !failFastOnLock);
    assertEquals(allowsLockWait(batch, FIRST_CHANGE_OFFSET), !failFastOnLock);
  }
});

Deno.test("only the write of a reservation's holder is copied for its first attempt", () => {
  for (const reservation of [undefined, { id: 1 }]) {
    const { router, local } = createRouter("local");
    const envelope = new Uint8Array(20);
    router.write(1, envelope, false, { ...OPTIONS, reservation });
    assertEquals(local.open()[0] === envelope, reservation === undefined);
  }
});

Deno.test("a lock conflict is waited out unless the request must fail fast", async () => {
  const rows = [
    [busy(["k"]), {}, true],
    [busy([]), { failFastOnLock: true }, true],
    [busy(["k"]), { failFastOnLock: true }, false],
    [{ ...busy(["k"]), isReserved: true }, {}, false],
    [OVERLOADED, {}, false],
  ];
  for (const [rejection, options, waits] of rows) {
    const { router, write, local } = createRouter("local");
    const response = write(options);
    await local.answer(rejection);
    assertEquals([await peek(response), router.inFlight], waits ? ["pending", 1] : [rejection, 0]);
  }
});

Deno.test("the pause after a lock conflict doubles up to a bound and the deadline", async () => {
  const { clock, router, write, local } = createRouter("local");
  const response = write({ timeoutMs: 55 });
  for (const pauseMs of [2, 4, 8, 16, 20, 5]) {
    await local.answer(busy(["k"]));
    assertEquals(clock.pendingMs, [pauseMs]);
    await clock.step();
  }
  assertEquals([await peek(response), router.inFlight], [busy(["k"]), 0]);
});

Deno.test("a lock conflict is not reported if the leader was lost afterwards", async () => {
  const { clock, state, write, local } = createRouter("local");
  const response = write();
  await local.answer(NOT_LEADER);
  await local.answer(busy(["k"]));
  state.kind = "unknown";
  await clock.advance(1000);
  assertEquals((await peek(response)).code, "no-leader");
});

Deno.test("a prepare waits only briefly for a leader, and not for locks", async () => {
  const { clock, state, router, local } = createRouter("local");
  const locked = router.prepare(1, ENVELOPE, OPTIONS);
  await local.answer(busy(["k"]));
  assertEquals(await peek(locked), busy(["k"]));
  state.kind = "unknown";
  const leaderless = router.prepare(1, ENVELOPE, OPTIONS);
  await clock.advance(OPTIONS.timeoutMs - 100);
  assertEquals((await peek(leaderless)).code, "no-leader");
});

Deno.test("a prepare follows a leader that steps down after holding it for long", async () => {
  const { clock, router, request } = createRouter("remote");
  const response = router.prepare(1, ENVELOPE, { ...OPTIONS, timeoutMs: 5000 });
  await request.answer(responded(encodeWriteResponse(NOT_LEADER)));
  await clock.advance(3000);
  await request.answer(responded(encodeWriteResponse(NOT_LEADER)));
  await clock.advance(100);
  await request.answer(responded(encodeWriteResponse(DONE)));
  assertEquals(await peek(response), DONE);
});

Deno.test("a request ends when its client disconnects or the node stops", async () => {
  const gone = createRouter("local").write({ client: { hasGone: true } });
  assertEquals((await peek(gone)).detail, "the client has disconnected");
  for (const code of ["unavailable", "stopping"]) {
    const { clock, stopping, write, request } = createRouter("remote");
    const client = { hasGone: false };
    const response = write({ client });
    await request.answer(NOT_SENT);
    if (code === "stopping") stopping.abort();
    else client.hasGone = true;
    await clock.advance(15);
    assertEquals((await peek(response)).code, code);
  }
});

Deno.test("a node that has no map yet forwards requests with a shorter budget", () => {
  const { state, write, request } = createRouter("remote");
  Object.assign(state, { epoch: 0, isMember: false });
  write({ forward: "local-reads" });
  write({ timeoutMs: 100 });
  assertEquals(request.open().map(({ budgetMs }) => budgetMs), [950, 90]);
});

Deno.test("only a not-leader rejection changes the leader hint", async () => {
  const { calls, write, request } = createRouter("remote");
  repeat(3, () => write());
  const responses = [LOCAL_DONE, OVERLOADED, { ...NOT_LEADER, leaderNodeId: "c" }];
  await request.answer(...responses.map((response) => responded(encodeWriteResponse(response))));
  assertEquals(calls.take(), [["note", 1, "c"]]);
});

Deno.test("an unreadable response leaves a write unknown, and a read is retried", async () => {
  const { clock, router, write, request } = createRouter("remote");
  const responses = [write(), router.read(RECORD, 1, "k", OPTIONS)];
  await request.answer(responded(Uint8Array.of(1)), responded(Uint8Array.of(1)));
  assertEquals([await peek(responses[0]), clock.pendingMs], [unreadable(), [15]]);
});

Deno.test("a forwarded read carries the replica's vote if the leader is linked", () => {
  const vote = { from: 1, term: 2 };
  const rows = [
    [NEWEST_LEVEL, vote, RequestKind.VotedRead],
    [undefined, vote, RequestKind.Read],
    [NEWEST_LEVEL, undefined, RequestKind.Read],
  ];
  for (const [version, vote, kind] of rows) {
    const { state, router, write, request } = createRouter("remote");
    Object.assign(state, { version, vote });
    router.read(RECORD, 1, "k", OPTIONS);
    write();
    assertEquals(request.open().map(({ body }) => body[0]), [kind, RequestKind.Write]);
  }
});

Deno.test("a single attempt counts as in flight, and needs a running member and a link", async () => {
  const operation = new WriteOperation(1, ENVELOPE, true);
  const { router, request } = createRouter("remote");
  const response = router.sendOnce("b", operation, 1000);
  assertEquals(router.inFlight, 1);
  await request.answer(responded(encodeWriteResponse(LOCAL_DONE)));
  assertEquals([await peek(response), router.inFlight], [LOCAL_DONE, 0]);
  for (const obstacle of ["isMember", "isUp", "stopping"]) {
    const { router, state, stopping } = createRouter("remote");
    if (obstacle === "stopping") stopping.abort();
    else state[obstacle] = false;
    assertEquals(await peek(router.sendOnce("b", operation, 1000)), undefined);
  }
});

Deno.test("a node rejects requests beyond its limit of requests in flight", async () => {
  const { router, write } = createRouter("local");
  const hanging = { partition: 1, local() {} };
  for (let i = 0; i < REQUESTS_IN_FLIGHT_MAX; i++) router.run(hanging, OPTIONS);
  assertEquals(
    [(await peek(write())).code, router.inFlight],
    ["overloaded", REQUESTS_IN_FLIGHT_MAX],
  );
  const operation = new WriteOperation(1, ENVELOPE, true);
  assertEquals(await peek(router.sendOnce("b", operation, 1000)), undefined);
});

Deno.test("a write that no leader takes below the serving floor names the level", async () => {
  const { clock, state, write } = createRouter("unknown");
  state.map.level = 15;
  const response = write({ timeoutMs: 10 });
  await clock.advance(100);
  const { outcome, detail } = await peek(response);
  assertEquals([outcome, /level 15.*kv level raise/.test(detail)], ["none", true]);
});

Deno.test("a write is sent again if the leader has yet to learn its level", async () => {
  const { clock, request, write } = createRouter("remote");
  write();
  const early = featureLevelError(NEWEST_LEVEL, NEWEST_LEVEL - 1);
  await request.answer(responded(encodeWriteResponse(early)));
  await clock.advance(100);
  assertEquals(request.open().length, 1);
});
