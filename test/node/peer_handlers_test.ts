// Tests of the handlers for requests from other nodes.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { NOT_LEADER } from "../../src/node/api/errors.ts";
import { encodeMultiPageRequest, encodePageRequest } from "../../src/node/peer/page_codec.ts";
import {
  decodeBatchResponse,
  decodeJsonResponse,
  decodeReadResponse,
  decodeWriteResponse,
  encodeJsonResponse,
  encodeMetaRequest,
  encodeReadRequest,
  encodeRequest,
  encodeVotedRead,
  RequestKind,
} from "../../src/node/peer/peer_codec.ts";
import { handlePeerRequest } from "../../src/node/peer_handlers.ts";
import { encodeEventsRequest } from "../../src/node/peer/watch_codec.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import { drainMicrotasks } from "../sim/world/clock.ts";
import {
  B,
  C,
  createDamaged,
  createHosted,
  createHosting,
  createLevelLog,
  createSpies,
} from "./fake_members.ts";
import { createWritten, FAILURE, READ_AT } from "./peer/peer_messages.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

const [LED, FOLLOWED, DAMAGED, ABSENT] = [1, 2, 3, 4];
const OK = { ok: true };
const REDIRECT = { ...NOT_LEADER, leaderNodeId: C };
const WRITTEN = createWritten({ kind: "deleted", revision: 7 });
const FOUND = { ok: true, ...READ_AT, record: undefined };
const DELETE = encodeEnvelope({ timeMs: 0, command: { kind: "delete", key: "k" } }).slice();
const PAGE_QUERY = { start: "", reverse: false, want: "keys", limit: 1, sizeBytesMax: 9 };

const encodeWrite = (partition, body = DELETE) => encodeRequest(RequestKind.Write, partition, body);
const frame = (envelope, length = envelope.length) => [0, 0, 0, length, ...envelope];
const encodeChanges = (partition, bytes) =>
  encodeRequest(RequestKind.Changes, partition, Uint8Array.from(bytes));

/** Creates a node at 1000 ms whose replicas respond with `state.result` after `state.takesMs`. */
function createNode() {
  const clock = Object.assign(new VirtualClock(), {
    nowMs: 1000,
    setTimer: () => ({ cancel() {} }),
  });
  const { log, lines } = createLevelLog();
  const { calls, spy } = createSpies();
  const state = { result: WRITTEN, takesMs: 0, version: NEWEST_LEVEL, admits: true };
  const slow = [];
  const serve = (name) => (...args) => {
    calls.push([name, ...args.filter((arg) => typeof arg !== "function")]);
    clock.nowMs += state.takesMs;
    args.find((arg) => typeof arg === "function")(state.result);
  };
  const hosted = [createHosted(LED, { isLeader: true }), createHosted(FOLLOWED)];
  for (const { data, replica } of hosted) {
    const pinnedView = (name) => name === "cut" ? {} : undefined;
    data.reads = { read: serve("read"), page: serve("page"), pinnedView };
    data.writes = { write: serve("write"), writeMany: serve("writeMany") };
    data.level = NEWEST_LEVEL;
    data.replica = { serving: false };
    data.reads.confirmPage = (_query, _deadlineMs, done) => {
      clock.nowMs += state.takesMs;
      done(false);
    };
    replica.sendLatestSnapshot = spy("sendLatestSnapshot");
  }
  const deps = {
    platform: { clock, log },
    hosting: {
      ...createHosting([...hosted, createDamaged(DAMAGED)]),
      pinnedViews: { release: spy("release") },
    },
    leaders: { leaderOf: () => C },
    slowRequests: { isSlow: (ms) => ms >= 100, record: (request) => slow.push(request) },
    health: { reportDamaged: spy("reportDamaged") },
    peerShortages: { onNotification: spy("onNotification") },
    transfers: { transferHere: spy("transferHere", OK) },
    metaProposals: { proposeHere: spy("proposeHere", OK) },
    hotKeys: { sample: spy("sample", Promise.resolve(OK)) },
    reportCollector: {
      reportFor: spy("reportFor", OK),
      probedReport: spy("probedReport", Promise.resolve(OK)),
    },
    forwarder: {
      receive: () => {
        clock.nowMs += state.takesMs;
        return encodeJsonResponse(OK);
      },
    },
  };
  /** Returns the only response to a request from b, which has 500 ms left. */
  const send = async (body) => {
    const responses = [];
    const responder = {
      version: state.version,
      respond: (bytes) => responses.push(bytes),
      admitLongPoll: spy("admitLongPoll", () => state.admits),
    };
    const later = await handlePeerRequest(deps, B, body, 500, responder);
    if (later !== undefined) responses.push(later);
    await drainMicrotasks();
    assertEquals(responses.length, 1);
    return responses[0];
  };
  const ask = async (body) => decodeJsonResponse(await send(body));
  return { deps, hosted, state, calls, slow, lines, send, ask };
}

Deno.test("a request for a partition that is not led here names its leader", async () => {
  const { calls, ask } = createNode();
  for (const partition of [FOLLOWED, DAMAGED, ABSENT]) {
    const requests = [
      encodeWrite(partition),
      encodeChanges(partition, frame(DELETE)),
      encodeReadRequest(partition, "k"),
      encodeRequest(RequestKind.ForwardedCommand, partition, new Uint8Array()),
    ];
    for (const request of requests) assertEquals(await ask(request), REDIRECT);
  }
  const pages = encodeMultiPageRequest([FOLLOWED, ABSENT], PAGE_QUERY);
  assertEquals([await ask(pages), calls], [NOT_LEADER, []]);
});

Deno.test("the responses to writes and to reads of one key are binary", async () => {
  const { state, send } = createNode();
  const batch = { ok: true, count: 1, at: () => WRITTEN };
  const rows = [
    [encodeWrite(LED), WRITTEN, 0x81, decodeWriteResponse, WRITTEN],
    [encodeChanges(LED, frame(DELETE)), batch, 0x82, (b) => decodeBatchResponse(b).at(0), WRITTEN],
    [encodeReadRequest(LED, "k"), FOUND, 0x83, (bytes) => decodeReadResponse(bytes).timeMs, 5000],
  ];
  for (const [request, result, tag, decode, decoded] of rows) {
    state.result = result;
    const bytes = await send(request);
    assertEquals([bytes[0], decode(bytes)], [tag, decoded]);
  }
});

Deno.test("the leader gets a copy of the writes, with their count and deadline", async () => {
  const { state, calls, send } = createNode();
  state.result = FAILURE;
  const changes = [...frame(DELETE), ...frame(DELETE)];
  for (const request of [encodeWrite(LED), encodeChanges(LED, changes)]) {
    await send(request);
    request.fill(0);
  }
  assertEquals(calls, [["write", DELETE, 1500], ["writeMany", Uint8Array.from(changes), 2, 1500]]);
});

Deno.test("bytes that are not a command or a batch of single-key writes are not proposed", async () => {
  const { calls, ask } = createNode();
  const time = encodeEnvelope({ timeMs: 0, command: { kind: "time" } });
  const batches = [
    [],
    [...frame(DELETE), 0, 0, 0],
    [...frame(DELETE), ...frame([])],
    frame(DELETE, DELETE.length + 1),
    frame(DELETE.subarray(0, -1)),
    [...frame(DELETE), ...frame(time)],
  ];
  const requests = batches.map((bytes) => encodeChanges(LED, bytes));
  for (const request of [encodeWrite(LED, DELETE.subarray(0, -1)), ...requests]) {
    const { code, outcome } = await ask(request);
    assertEquals([code, outcome], ["conflict", "none"]);
  }
  assertEquals(calls, []);
});

Deno.test("a read carries the sender's vote, and a write cannot", async () => {
  const { state, calls, ask } = createNode();
  const vote = { from: 2, term: 3 };
  state.result = FAILURE;
  assertEquals(await ask(encodeVotedRead(vote, encodeReadRequest(LED, "k"))), FAILURE);
  assertEquals((await ask(encodeVotedRead(vote, encodeWrite(LED)))).code, "internal");
  assertEquals(calls, [["read", "k", 1500, vote]]);
});

Deno.test("a follower serves only reads of a view that it has pinned", async () => {
  const { state, ask } = createNode();
  state.result = FAILURE;
  const read = (snapshotId) => ask(encodePageRequest(FOLLOWED, { ...PAGE_QUERY, snapshotId }));
  assertEquals(
    [await read("cut"), await read("other"), await read()],
    [FAILURE, REDIRECT, REDIRECT],
  );
});

Deno.test("a watch needs a replica, and needs admission only if it waits", async () => {
  const { state, calls, ask } = createNode();
  const query = { position: { revision: 1, subIndex: 0 }, filter: { kind: "key", key: "k" } };
  const watch = (partition, waitMs) => ask(encodeEventsRequest(partition, { ...query, waitMs }));
  state.admits = false;
  assertEquals(await watch(ABSENT, 1), NOT_LEADER);
  assertEquals([(await watch(FOLLOWED, 0)).code, calls], ["no-leader", []]);
  assertEquals((await watch(FOLLOWED, 1)).detail, "too many watches poll this node");
  state.admits = true;
  assertEquals((await watch(FOLLOWED, 1)).code, "no-leader");
});

Deno.test("a malformed request is a warning, a handler's exception an error", async () => {
  const { deps, state, lines, ask } = createNode();
  deps.metaProposals.proposeHere = () => Promise.reject(new Error("bug"));
  state.result = { ok: true };
  const rows = [
    [Uint8Array.of(0), "warn"],
    [Uint8Array.of(RequestKind.Events), "warn"],
    [encodeMetaRequest(new Uint8Array()), "error"],
    [encodePageRequest(LED, PAGE_QUERY), "error"],
  ];
  for (const [request, expected] of rows) {
    const { code, outcome } = await ask(request);
    const logged = lines.splice(0).map(([level, { event, from }]) => [level, event, from]);
    assertEquals([code, outcome], ["internal", "unknown"]);
    assertEquals(logged, [[expected, "peer.request_failed", B]]);
  }
});
