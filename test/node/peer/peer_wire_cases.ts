// Sample peer and control messages for `peer_wire_test.ts`. Each sample encodes a fixed value with
// the production encoder, and names the production decoder if the message has one.

import { encodeCacheReport, readCacheReport } from "../../../src/node/peer/cache_codec.ts";
import {
  decodeReadIndexResponse,
  encodeReadIndexRequest,
  encodeReadIndexResponse,
} from "../../../src/node/peer/read_index_codec.ts";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import {
  encodeBinaryBatch,
  encodeBinaryRead,
  encodeBinaryWrite,
} from "../../../src/node/peer/binary_responses.ts";
import {
  decodeControl,
  encodeControl,
} from "../../../src/node/cluster/membership/control_messages.ts";
import {
  decodeBatchResponse,
  decodeJsonResponse,
  decodeReadResponse,
  decodeWriteResponse,
  encodeBatchResponse,
  encodeCutRequest,
  encodeHotKeysRequest,
  encodeItemsRequest,
  encodeJsonResponse,
  encodeLeadsRequest,
  encodeMemoryRequest,
  encodeMetaRequest,
  encodeReadRequest,
  encodeReadResponse,
  encodeReleaseRequest,
  encodeReplicaRequest,
  encodeReportRequest,
  encodeRequest,
  encodeTransferRequest,
  encodeVotedRead,
  encodeWriteResponse,
  openRequest,
  readCutRequest,
  readItemsRequest,
  readVote,
  RequestKind,
} from "../../../src/node/peer/peer_codec.ts";
import {
  encodeReservationRequest,
  readReservationRequest,
} from "../../../src/node/peer/reservation_codec.ts";
import {
  decodeTxnResponse,
  encodeTxnRequest,
  encodeTxnResponse,
  readTxnRequest,
} from "../../../src/node/peer/txn_forwarding_codec.ts";
import {
  decodeValueResponse,
  encodeValueRequest,
  encodeValueResponse,
  readValueRequest,
} from "../../../src/node/peer/value_codec.ts";
import {
  decodeMultiPageResponse,
  decodePageResponse,
  encodeMultiPageRequest,
  encodeMultiPageResponse,
  encodePageRequest,
  encodePageResponse,
  readMultiPageRequest,
  readPageRequest,
} from "../../../src/node/peer/page_codec.ts";
import {
  decodePiece,
  encodeCheckRequest,
  encodeLeaseRequest,
  encodeManyReadRequest,
  encodeNextRequest,
  encodePiece,
  encodeUnchangedRequest,
  readCheckRequest,
  readLeaseRequest,
  readManyRequest,
  readUnchangedRequest,
} from "../../../src/node/peer/read_many_codec.ts";
import { Broadcast } from "../../../src/node/routing/broadcast.ts";
import {
  Delegation,
  encodeDelegatedCut,
  readDelegatedCut,
} from "../../../src/node/routing/delegation.ts";
import { CommandForwarder } from "../../../src/node/routing/command_forwarding.ts";
import {
  decodeEventsResponse,
  encodeEventsRequest,
  encodeEventsResponse,
  readEventsRequest,
} from "../../../src/node/peer/watch_codec.ts";
import { encodeCommand } from "../../../src/partition/mod.ts";
import { allowLockWait, encodeChanges, encodeEnvelope } from "../../../src/store/mod.ts";

const PARTITION = 7;
const CACHE_REPORT = {
  share: 0.5,
  ageMsMin: 0,
  replicas: [{ partition: 3, appliedIndex: 2, hashes: [7] }],
};
const NODE = "00112233445566778899aabbccddeeff";
const READ_AT = { partition: PARTITION, appliedIndex: 41, timeMs: 1_700_000_000_000 };
const RECORD = {
  key: "k\xe9y",
  value: "value",
  contentType: "text/plain",
  revision: 40,
  createRevision: 12,
  expiresAtMs: 1_700_000_060_000,
};
const PUT = {
  timeMs: 0,
  command: { kind: "put", key: "key", value: utf8Bytes("value"), contentType: "text/plain" },
};
const FAILURE = {
  ok: false,
  code: "busy",
  outcome: "none",
  detail: "detail",
  leaderHttp: "127.0.0.1:8001",
  keys: ["a"],
  leaderNodeId: NODE,
  epoch: 3,
};
const PAGE_QUERY = {
  start: "a",
  end: "z",
  reverse: true,
  want: "keys",
  limit: 100,
  sizeBytesMax: 65_536,
  snapshotId: "cut",
};
const ITEMS_POSITION = { list: 1, key: "field", place: 5 };
const USAGE = { workSizeBytes: 10, answerSizeBytes: 20, documentsSizeBytes: 30 };
const VETO = { kind: "txn-failed", operation: 1, error: "not-a-number" };
const DETAILS = {
  name: "n1",
  peer: "127.0.0.1:7001",
  http: "127.0.0.1:8001",
  host: "h1",
  zone: "z1",
  weight: 2,
};

const OPERATION_RESULTS = [
  { kind: "get", revision: 40, record: RECORD },
  { kind: "get", revision: 0 },
  {
    kind: "put",
    created: false,
    revision: 41,
    previous: { revision: 40, record: RECORD },
    key: "k",
  },
  { kind: "skipped", revision: 40 },
  { kind: "delete", deleted: true, revision: 41 },
  { kind: "deleteRange", deletedCount: 2 },
  { kind: "number", value: "-5", revision: 41 },
  { kind: "length", length: 9, revision: 41 },
  { kind: "touch", touched: true, revision: 41 },
  { kind: "lease", lease: 41, ttlMs: 5000 },
  { kind: "dropped", dropped: true, deletedCount: 3 },
  { kind: "failed", error: "wrong-type" },
];

const COMMAND_RESULTS = [
  { kind: "put", created: true, revision: 41 },
  { kind: "deleted", revision: 41 },
  { kind: "touched", revision: 41 },
  { kind: "not-found" },
  { kind: "condition-failed", revision: 40 },
  { kind: "txn", succeeded: true, revision: 41, results: OPERATION_RESULTS },
  VETO,
  { kind: "range-too-large" },
  { kind: "txn-too-large" },
  { kind: "expired", count: 4 },
  { kind: "long-value" },
  { kind: "clearing", id: 41 },
  { kind: "cleared", id: 41, deletedCount: 6 },
  { kind: "none" },
  { kind: "busy", keys: ["a"] },
  { kind: "prepared", usage: USAGE },
  { kind: "committed" },
  { kind: "never" },
  { kind: "vetoed", veto: VETO, usage: USAGE },
  { kind: "unprepared", reason: "void" },
  { kind: "objected", verdicts: ["accepted", "false", "deferred", "alone"] },
  { kind: "settled" },
  { kind: "abandoned", count: 1 },
  { kind: "idempotency-stale" },
  { kind: "idempotency-key-reused" },
  { kind: "idempotency-table-full", of: "keys", waitMs: 250 },
];

const REPORT = {
  version: "0.1.0",
  boots: 2,
  uptimeMs: 9000,
  memoryBytes: 1000,
  memoryFill: 0.5,
  memoryFull: false,
  logBytes: 2000,
  diskFreeBytes: 3000,
  diskLow: false,
  diskSlow: true,
  requestsInFlight: 1,
  requestsPerSecond: 10,
  redis: "127.0.0.1:6379",
  deadAfterMs: 60_000,
  work: Object.fromEntries(
    ["put", "get", "scan", "txn", "delete", "batch", "sync", "apply"].map((
      name,
    ) => [name, { count: 1, sumSeconds: 0.25, counts: [0, 1] }]),
  ),
  replicas: [{
    partition: PARTITION,
    replicaId: 3,
    role: "leader",
    term: 2,
    commitIndex: 41,
    unapplied: 1,
    behind: { [NODE]: 4 },
    keys: 5,
    asleep: true,
    locks: { forMs: 4000, count: 1, keys: ["a"], partitions: [PARTITION, 8] },
    leaderlessMs: 10,
    trouble: "awaiting-snapshot",
  }],
  sends: [{ partition: PARTITION, to: NODE, sentBytes: 1, sizeBytes: 2 }],
  happenings: [{
    id: 1,
    change: 2,
    atMs: 1_700_000_000_000,
    kind: "move-began",
    nodeId: NODE,
    count: 1,
    partitions: [PARTITION],
    term: 2,
    durationMs: 30,
    to: [NODE],
    from: [NODE],
  }],
  changes: 2,
};

/** Returns a sample whose `decode` must turn the recorded bytes back into `value`. */
function sample(value, encode, decode?) {
  return { value, encode: () => encode(value), decode };
}

/** Returns a sample of a request that starts with its kind and a partition. */
function partitionRequest(value, encode, read) {
  return sample(value, (query) => encode(PARTITION, query), (bytes) => {
    const { reader } = openRequest(bytes);
    reader.u32();
    return read(reader);
  });
}

const encodeOnly = (encode) => sample(undefined, encode);
const json = (value) => sample(value, encodeJsonResponse, decodeJsonResponse);
const control = (value) => sample(value, encodeControl, decodeControl);
const OK = json({ ok: true });

function writeResponse(result) {
  const applied = { result, appliedIndex: 41, replayed: false };
  return { ok: true, partition: PARTITION, applied, timeMs: READ_AT.timeMs };
}

function piece(value) {
  return sample(value, ({ items, ...header }) => encodePiece(header, items), decodePiece);
}

/** Returns a `Delegation` whose methods return the bytes that they would send. */
function createDelegation() {
  return new Delegation({ router: { run: (operation) => operation.encode() } });
}

/** Returns the bytes that a node sends to forward a frontend's command. */
function encodeForwardedCommand() {
  const forwarder = new CommandForwarder({ run: (operation) => operation.encode() });
  return forwarder.ask(PARTITION, utf8Bytes("command"), {});
}

function encodeForwardedReply() {
  const forwarder = new CommandForwarder({});
  forwarder.listen(() => Promise.resolve(utf8Bytes("reply")));
  return forwarder.receive(openRequest(Uint8Array.of(RequestKind.ForwardedCommand)).reader);
}

/** Returns the bytes that a node sends to broadcast two messages. */
function encodeBroadcast() {
  return new Promise((resolve) => {
    const broadcast = new Broadcast({
      nodeId: "self",
      topology: {
        map: { members: [{ nodeId: "self" }, { nodeId: NODE }] },
        isReadReplica: () => false,
      },
      clock: { defer: queueMicrotask.bind(globalThis), setTimer: () => ({ cancel() {} }) },
      transport: {
        versionOf: () => 255,
        isUp: () => true,
        request(_to, body) {
          resolve(body);
          return Promise.resolve({ kind: "unknown" });
        },
      },
    });
    broadcast.ask(utf8Bytes("one"));
    broadcast.ask(utf8Bytes("two"));
  });
}

async function encodeBroadcastReplies() {
  const broadcast = new Broadcast({});
  broadcast.listen((message) => message.length);
  return broadcast.receive(await encodeBroadcast());
}

const VALUE_QUERY = { partition: PARTITION, revision: 12, key: "key" };
const peerValue = (value) =>
  sample(
    value,
    () => encodeValueResponse(VALUE_QUERY, value),
    (bytes) => decodeValueResponse(VALUE_QUERY, bytes),
  );

const FORWARDED_TXN = {
  kind: "txn",
  compares: [{ target: "exists", key: "a", exists: true }],
  then: [{ kind: "get", key: "b" }],
  else: [],
  onFailure: "continue",
  limits: {
    valueSizeBytesMax: 1,
    rangeKeysMax: 2,
    workSizeBytesMax: 3,
    answerSizeBytesMax: 4,
    keptSizeBytesMax: 5,
  },
};

/** Samples by name. A name is `<case> request` or `<case> response`, with an optional variant. */
export const SAMPLES = {
  "write request": encodeOnly(() =>
    encodeRequest(RequestKind.Write, PARTITION, encodeEnvelope(PUT))
  ),
  ...Object.fromEntries(COMMAND_RESULTS.map((result) => [
    `write response: ${result.kind}`,
    sample(writeResponse(result), encodeWriteResponse, decodeWriteResponse),
  ])),
  "write response: receipt": sample(
    writeResponse({
      kind: "txn",
      succeeded: true,
      revision: 41,
      results: [{ kind: "receipt", number: 7, follows: true, response: "+OK" }],
    }),
    encodeWriteResponse,
    decodeWriteResponse,
  ),
  "write request: waits for locks": encodeOnly(() => {
    const envelope = encodeEnvelope({ ...PUT, timeMs: 0 });
    allowLockWait(envelope);
    return encodeRequest(RequestKind.Write, PARTITION, envelope);
  }),
  "write response: ticket": sample(
    { ...FAILURE, ticket: 5000 },
    encodeWriteResponse,
    decodeWriteResponse,
  ),
  "read-many request: fails fast": partitionRequest(
    { keys: ["a"], ranges: [], sizeBytesMax: 1000, failsFast: true },
    encodeManyReadRequest,
    readManyRequest,
  ),
  "read-many request: ignores values": partitionRequest(
    { keys: ["a"], ranges: [], sizeBytesMax: 1000, ignoresValues: true },
    encodeManyReadRequest,
    readManyRequest,
  ),
  "write response: failure": sample(FAILURE, encodeWriteResponse, decodeWriteResponse),

  "read request": partitionRequest(
    "k\xe9y",
    encodeReadRequest,
    (reader) => reader.latin1(reader.remaining),
  ),
  "read response": sample(
    { ok: true, ...READ_AT, record: RECORD },
    encodeReadResponse,
    decodeReadResponse,
  ),
  "read response: absent": sample({ ok: true, ...READ_AT }, encodeReadResponse, decodeReadResponse),

  "voted-read request": sample(
    { from: 3, term: 5 },
    (vote) => encodeVotedRead(vote, encodeReadRequest(PARTITION, "k\xe9y")),
    (bytes) => readVote(openRequest(bytes).reader),
  ),
  "voted-read response": sample(
    { ok: true, ...READ_AT, record: RECORD },
    encodeBinaryRead,
    decodeReadResponse,
  ),
  "voted-read response: absent": sample(
    { ok: true, ...READ_AT, record: undefined },
    encodeBinaryRead,
    decodeReadResponse,
  ),
  ...Object.fromEntries(
    COMMAND_RESULTS.filter((result) => encodeBinaryWrite(writeResponse(result))).map((result) => [
      `write response: binary ${result.kind}`,
      sample(writeResponse(result), encodeBinaryWrite, decodeWriteResponse),
    ]),
  ),
  "changes response: binary": sample(
    COMMAND_RESULTS.slice(0, 2).map(writeResponse),
    (results) => encodeBinaryBatch({ ok: true, count: results.length, at: (i) => results[i] }),
    (bytes) => {
      const response = decodeBatchResponse(bytes);
      return Array.from({ length: response.count }, (_, i) => response.at(i));
    },
  ),

  "meta request": encodeOnly(() =>
    encodeMetaRequest(encodeCommand({ kind: "drainMember", nodeId: NODE }))
  ),
  "meta response": json({ ok: true, changed: true, epoch: 9 }),
  "meta response: rejected": json({ ok: false, code: "stale", detail: "detail" }),

  "snapshot-wanted request": encodeOnly(() =>
    encodeReplicaRequest(RequestKind.SnapshotRequest, PARTITION, 3)
  ),
  "snapshot-wanted response": OK,

  "suspect request": encodeOnly(() => encodeReplicaRequest(RequestKind.Suspect, PARTITION, 3)),
  "suspect response": OK,

  "page request": partitionRequest(PAGE_QUERY, encodePageRequest, readPageRequest),
  "page response": sample(
    { ok: true, ...READ_AT, records: [RECORD], count: 1, resume: "m" },
    encodePageResponse,
    decodePageResponse,
  ),

  "transfer request": encodeOnly(() => encodeTransferRequest(PARTITION, NODE)),
  "transfer response": OK,

  "leads request": encodeOnly(encodeLeadsRequest),
  "leads response": json({ leads: [1, PARTITION], slowDisk: true }),

  "events request": partitionRequest(
    {
      position: { revision: 40, subIndex: 2 },
      waitMs: 500,
      filter: { kind: "prefix", prefix: "k" },
    },
    encodeEventsRequest,
    readEventsRequest,
  ),
  "events request: latest documents": partitionRequest(
    {
      position: { revision: 40, subIndex: 2 },
      waitMs: 0,
      filter: { kind: "key", key: "k", documents: "latest" },
    },
    encodeEventsRequest,
    readEventsRequest,
  ),
  "events response": sample(
    {
      ok: true,
      partition: PARTITION,
      timeMs: READ_AT.timeMs,
      events: [
        { ...RECORD, subIndex: 0, kind: "put" },
        { revision: 41, subIndex: 0, kind: "delete", key: "a" },
        { revision: 41, subIndex: 1, kind: "expire", key: "b" },
      ],
      position: { revision: 41, subIndex: 1 },
    },
    encodeEventsResponse,
    decodeEventsResponse,
  ),

  "report request": encodeOnly(() => encodeReportRequest(2, 17)),
  "report response": json(REPORT),

  "read-many request": partitionRequest(
    {
      keys: ["a", "b"],
      ranges: [{ start: "c", end: "d", limit: 5, reverse: true }],
      sizeBytesMax: 4096,
    },
    encodeManyReadRequest,
    readManyRequest,
  ),
  "read-many response": piece({
    ok: true,
    ...READ_AT,
    keyCount: 2,
    rangeCounts: [1],
    rest: { nodeId: NODE, read: 6 },
    items: [RECORD, undefined],
  }),

  "read-many-next request": encodeOnly(() => encodeNextRequest(6, 2)),
  "read-many-next response": sample(
    [RECORD],
    (items) => encodePiece({ ok: true }, items),
    (bytes) => decodePiece(bytes).items,
  ),

  "memory request": encodeOnly(() => encodeMemoryRequest(2)),
  "memory response": OK,
  "cache request": {
    value: CACHE_REPORT,
    encode: () => encodeCacheReport(CACHE_REPORT),
    decode: (bytes) => readCacheReport(openRequest(bytes).reader),
  },
  "cache response": OK,
  "cache request: least age": {
    value: { share: 0.5, ageMsMin: 2, replicas: [] },
    encode: () => encodeCacheReport({ share: 0.5, ageMsMin: 2, replicas: [] }),
    decode: (bytes) => readCacheReport(openRequest(bytes).reader),
  },
  "cache response: ages": json({ ok: true, ages: [{ partition: 3, cacheBytes: 9, agesMs: [2] }] }),
  "lagging-reader response": OK,
  "lagging-reader request": encodeOnly(() =>
    encodeRequest(RequestKind.LaggingReader, PARTITION, new Uint8Array())
  ),
  "read-index request": encodeOnly(() =>
    encodeReadIndexRequest([{ partition: PARTITION, vote: { from: 2, term: 4 } }])
  ),
  "read-index response": sample(
    [{ index: 2, timeMs: 4 }, undefined],
    encodeReadIndexResponse,
    decodeReadIndexResponse,
  ),
  "memory request: disk reserve": encodeOnly(() => encodeMemoryRequest(4)),

  "reservation request": partitionRequest(
    {
      action: "reserve",
      id: 2 ** 52 + 1,
      owner: "app",
      accesses: [
        { start: "k", isRange: false, writes: true },
        { start: "a", end: "b", isRange: true, writes: false },
        { start: "z", isRange: true, writes: true },
      ],
    },
    encodeReservationRequest,
    readReservationRequest,
  ),
  "reservation response": json({ ok: true, isHeld: true, appliedIndex: 9 }),

  "hot-keys request": encodeOnly(() => encodeHotKeysRequest(5000)),
  "hot-keys response": json({
    ok: true,
    durationMs: 5001,
    total: 9,
    keys: [{ key: "k", reads: 7, writes: 1 }],
  }),

  "transaction request": sample(
    { command: FORWARDED_TXN, idempotency: undefined, limits: FORWARDED_TXN.limits },
    encodeTxnRequest,
    (bytes) => readTxnRequest(openRequest(bytes).reader),
  ),
  "transaction response": sample(
    {
      ok: true,
      result: { kind: "txn", succeeded: false, revision: 0, results: [] },
      replayed: true,
      applied: new Map([[1, 9], [2, 11]]),
      timeMs: 5,
    },
    encodeTxnResponse,
    decodeTxnResponse,
  ),

  "value request": sample(
    VALUE_QUERY,
    encodeValueRequest,
    (bytes) => readValueRequest(openRequest(bytes).reader),
  ),
  "value response": peerValue(Uint8Array.of(0, 0, 0, 0, 1, 118)),
  "value response: absent": peerValue("absent"),
  "value response: unavailable": peerValue("unavailable"),

  "changes request": encodeOnly(() =>
    encodeRequest(RequestKind.Changes, PARTITION, encodeChanges([PUT, PUT]))
  ),
  "changes response": sample(
    [writeResponse(COMMAND_RESULTS[0]), FAILURE],
    (results) => encodeBatchResponse({ ok: true, count: results.length, at: (i) => results[i] }),
    (bytes) => {
      const response = decodeBatchResponse(bytes);
      return Array.from({ length: response.count }, (_, i) => response.at(i));
    },
  ),

  "unchanged request": partitionRequest(
    { appliedIndex: 41, keys: [{ key: "a", revision: 40 }] },
    encodeUnchangedRequest,
    readUnchangedRequest,
  ),
  "unchanged response": json({ ok: true, unchanged: true }),

  "check request": partitionRequest(
    {
      since: 41,
      compares: [{ target: "range", key: "a", end: "b" }, { target: "lease", key: "c", lease: 40 }],
    },
    encodeCheckRequest,
    readCheckRequest,
  ),
  "check response": json({ ok: true, verdict: "holds", appliedIndex: 41 }),

  "lease request": partitionRequest(41, encodeLeaseRequest, readLeaseRequest),
  "lease response": json({ ok: true, key: "a" }),

  "items request": partitionRequest(
    { key: "a", after: ITEMS_POSITION, itemsMax: 100, snapshotId: "cut" },
    encodeItemsRequest,
    readItemsRequest,
  ),
  "items response": sample(
    { ok: true, ...READ_AT, record: RECORD, next: ITEMS_POSITION },
    encodeReadResponse,
    decodeReadResponse,
  ),

  "cut request": partitionRequest(
    { id: "cut", holdMs: 400, since: 41, keeps: true },
    encodeCutRequest,
    readCutRequest,
  ),
  "cut response": json({ ok: true, appliedIndex: 41, timeMs: READ_AT.timeMs, isStill: true }),

  "multi-page request": sample(
    { partitions: [PARTITION, 8], query: PAGE_QUERY },
    ({ partitions, query }) => encodeMultiPageRequest(partitions, query),
    (bytes) => readMultiPageRequest(openRequest(bytes).reader),
  ),
  "multi-page response": sample(
    {
      parts: [READ_AT],
      records: [RECORD],
      positions: [0],
      count: 1,
      rest: [{ partitions: [PARTITION], after: "m" }],
    },
    encodeMultiPageResponse,
    decodeMultiPageResponse,
  ),

  "forwarded-command request": encodeOnly(encodeForwardedCommand),
  "forwarded-command response": encodeOnly(encodeForwardedReply),

  "release-cut request": encodeOnly(() => encodeReleaseRequest("cut")),
  "release-cut response": OK,

  "broadcast request": encodeOnly(encodeBroadcast),
  "broadcast response": encodeOnly(encodeBroadcastReplies),

  "reserved-transaction request": sample(
    {
      command: FORWARDED_TXN,
      idempotency: undefined,
      limits: FORWARDED_TXN.limits,
      reservationId: 2 ** 52,
    },
    encodeTxnRequest,
    (bytes) => readTxnRequest(openRequest(bytes).reader),
  ),
  "delegated-cut request": sample(
    { partitions: [PARTITION, 8], keeps: true, owner: "ab", holders: 2 },
    (request) => createDelegation().findCut(request, {}),
    (bytes) => readDelegatedCut(openRequest(bytes).reader),
  ),
  "delegated-cut response": encodeOnly(() => {
    const view = { ok: true, appliedIndex: 41, timeMs: 5, isStill: true };
    return encodeDelegatedCut({ ok: true, id: "cut", partitions: new Map([[PARTITION, view]]) });
  }),

  "control-identity request": control({ ask: "identity" }),
  "control-identity response": control({
    ok: true,
    identity: { nodeId: NODE, details: DETAILS, clusterId: "c1", genesis: "{}", bootNonce: 99 },
  }),
  "control-genesis request": control({ ask: "genesis", genesis: "{}" }),
  "control-genesis response": control({ ok: true }),
  "control-join request": control({ ask: "join", nodeId: NODE, details: DETAILS, passedOn: true }),
  "control-join response": control({ ok: true, clusterId: "c1", map: "{}" }),
  "control-adopt request": control({ ask: "adopt", clusterId: "c1", map: "{}" }),
  "control-adopt response": control({ ok: false, reason: "reason" }),
  "control-moved request": control({ ask: "moved", nodeId: NODE, details: DETAILS }),
  "control-moved response": control({ ok: true }),
  "control-map request": control({ ask: "map" }),
  "control-map response": control({ ok: true, clusterId: "c1", map: "{}" }),
};

/** Formats bytes as printable ASCII, with `%xx` for every other byte and for `%`. */
export function escapeBytes(bytes) {
  return String.fromCharCode(...bytes).replace(
    /[^ -$&-~]/g,
    (char) => `%${char.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}

export function unescapeBytes(text) {
  const raw = text.replace(/%(..)/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  return Uint8Array.from(raw, (char) => char.charCodeAt(0));
}
