// Schema of the JSON in peer requests, peer responses and control messages.
//
// Nodes serialize their internal objects directly, without converting them, so the names of
// internal properties are part of the peer protocol. This module declares that protocol separately
// and imports nothing. `wire_checks.ts` makes the type check fail when an internal type no longer
// matches its wire type.
//
// Nodes of different versions talk to each other during a rolling upgrade, so never rename or
// remove a property or a string literal here. A new property must be optional. A new request kind
// or literal needs a feature level (`base/levels.ts`).
//
// The binary parts of messages are described in `peer_codec.ts`, `peer_handlers.ts` and the
// `*_codec.ts` files. `test/node/peer/peer_wire_test.ts` compares all of them with recorded bytes.

/** An error response. Every request kind can return one. */
export interface WireFailure {
  ok: false;
  code:
    | "not-leader"
    | "no-leader"
    | "overloaded"
    | "disk-full"
    | "memory-full"
    | "value-damaged"
    | "stopping"
    | "busy"
    | "unavailable"
    | "idempotency-table-full"
    | "forbidden"
    | "unknown-member"
    | "unknown-partition"
    | "conflict"
    | "read-too-large"
    | "feature-level"
    | "history-gone"
    | "timeout"
    | "internal";
  outcome: "none" | "unknown";
  detail: string;
  leaderHttp?: string;
  keys?: string[];
  leaderNodeId?: string;
  isReserved?: boolean;
  isCutOff?: boolean;
  sizeBytes?: number;
  ticket?: number;
  barrierAgeMs?: number;
  epoch?: number;
}

/** A successful response that has no other JSON fields. */
export interface WireOk {
  ok: true;
}

/** A record without its value, which follows the JSON as bytes. */
export interface WireRecord {
  key: string;
  contentType: string;
  revision: number;
  createRevision: number;
  expiresAtMs?: number;
  isAbsolute?: boolean;
}

type WireKeyState =
  | { revision: number; record?: WireRecord; omitted?: never }
  | { revision: number; omitted: true };

type WireOperationError =
  | "not-a-number"
  | "wrong-type"
  | "out-of-range"
  | "value-too-large"
  | "long-value"
  | "no-such-items"
  | "no-lease"
  | "too-many-leases"
  | "key-exists";

type WireOperationResult =
  | { kind: "get" } & WireKeyState
  | { kind: "put"; created: boolean; revision: number; previous?: WireKeyState; key?: string }
  | { kind: "skipped"; revision: number; previous?: WireKeyState }
  | { kind: "delete"; deleted: boolean; revision: number; previous?: WireKeyState }
  | { kind: "deleteRange"; deletedCount: number }
  | { kind: "number"; value: string; revision: number }
  | { kind: "length"; length: number; revision: number }
  | { kind: "touch"; touched: boolean; revision: number }
  | { kind: "lease"; lease: number; ttlMs: number }
  | { kind: "dropped"; dropped: boolean; deletedCount: number }
  | { kind: "receipt"; number: number; follows: boolean; response?: string }
  | { kind: "failed"; error: WireOperationError; isCollection?: true };

interface WireTxnUsage {
  workSizeBytes: number;
  answerSizeBytes: number;
  documentsSizeBytes?: number;
}

type WireVeto =
  | { kind: "txn-failed"; operation: number; error: WireOperationError }
  | { kind: "txn-too-large" };

type WireCommandResult =
  | { kind: "put"; created: boolean; revision: number }
  | { kind: "deleted"; revision: number }
  | { kind: "touched"; revision: number }
  | { kind: "not-found" }
  | { kind: "condition-failed"; revision: number }
  | { kind: "txn"; succeeded: boolean; revision: number; results: WireOperationResult[] }
  | WireVeto
  | { kind: "range-too-large" }
  | { kind: "expired"; count: number }
  | { kind: "long-value" }
  | { kind: "clearing"; id: number }
  | { kind: "cleared"; id: number; deletedCount?: number }
  | { kind: "none" }
  | { kind: "busy"; keys: string[] }
  | { kind: "prepared"; usage?: WireTxnUsage }
  | { kind: "committed" }
  | { kind: "never" }
  | { kind: "vetoed"; veto: WireVeto; usage: WireTxnUsage }
  | { kind: "unprepared"; reason: "void" | "full" | "leased" }
  | { kind: "objected"; verdicts: ("accepted" | "false" | "deferred" | "alone" | "failed")[] }
  | { kind: "settled" }
  | { kind: "abandoned"; count: number }
  | { kind: "idempotency-stale" }
  | { kind: "idempotency-key-reused"; key?: string }
  | { kind: "idempotency-table-full"; of?: "keys" | "sessions" | "session"; waitMs?: number };

/** Response to `Write`. */
export interface WireWriteResponse extends WireOk {
  partition: number;
  applied: { result: WireCommandResult; appliedIndex: number; replayed: boolean };
  timeMs?: number;
}

/** Response to `Changes`, with one result per change in request order. */
export interface WireChangesResponse extends WireOk {
  answers: (WireWriteResponse | WireFailure)[];
}

interface WireReadPosition extends WireOk {
  partition: number;
  appliedIndex: number;
  timeMs: number;
}

/** Response to `Read`. */
export interface WireReadResponse extends WireReadPosition {
  record?: WireRecord;
  stale?: { ageMs?: number };
}

interface WireItemsPosition {
  list: number;
  key: string;
  place: number;
}

/** Body of `Items`. */
export interface WireItemsRequest {
  key: string;
  after?: WireItemsPosition;
  itemsMax: number;
  moment?: string;
}

/** Response to `Items`. */
export interface WireItemsResponse extends WireReadResponse {
  next?: WireItemsPosition;
}

/** Describes the records that follow the JSON of a scan page. */
export interface WireRecordList {
  recordCount: number;
  contentTypes: string[];
}

/** Response to `Page`. */
export interface WirePageResponse extends WireReadPosition, WireRecordList {
  count: number;
  expiringCount?: number;
  firstExpiring?: { key: string; revision: number; expiresAtMs: number }[];
  resume?: string;
  stale?: { ageMs?: number };
}

/** Response to `MultiPartitionPage`. */
export interface WireMultiPageResponse extends WireOk, WireRecordList {
  count: number;
  rest: { partitions: number[]; after?: string }[];
  partCount: number;
}

/** Response to `ReadManyNext`. */
export interface WireNextPieceResponse extends WireOk {
  itemCount: number;
}

/** Response to `ReadMany`. */
export interface WireFirstPieceResponse extends WireReadPosition, WireNextPieceResponse {
  /** Omitted if it is 0. */
  wallOffsetMs?: number;
  /** Omitted if it is 0. */
  queueAheadMs?: number;
  keyCount: number;
  rangeCounts: number[];
  rest?: { nodeId: string; read: number };
}

/** Response to `Unchanged`. */
export interface WireUnchangedResponse extends WireOk {
  unchanged: boolean;
}

/** Response to `Lease`. */
export interface WireLeaseResponse extends WireOk {
  key?: string;
}

/** Response to `Check`. */
export interface WireCheckResponse extends WireOk {
  verdict: "holds" | "changed" | "fails" | "long-value" | "txn-too-large";
  appliedIndex: number;
}

/** Response to `Events`. */
export interface WireEventsResponse extends WireOk {
  partition: number;
  timeMs: number;
  position: { revision: number; subIndex: number };
  eventCount: number;
  refreshRevision?: number;
}

/** Body of `CutProbe`. */
export interface WireCutRequest {
  id: string;
  holdMs: number;
  waitMs?: number;
  joins?: boolean;
  isTurn?: boolean;
  since?: number;
  keeps: boolean;
}

/** Response to `CutProbe`. */
export interface WireCutResponse extends WireOk {
  appliedIndex: number;
  timeMs: number;
  isStill: boolean;
}

/** Response to `Meta`. */
export interface WireCacheResponse {
  ok: true;
  ages?: { partition: number; cacheBytes: number; agesMs: number[] }[];
}

export type WireMetaResponse =
  | { ok: true; changed: boolean; epoch: number; cachesEpoch?: number }
  | {
    ok: false;
    code:
      | "unknown-member"
      | "unknown-partition"
      | "conflict"
      | "limit"
      | "last-member"
      | "holds-replicas"
      | "move-in-progress"
      | "no-such-move"
      | "stale"
      | "invalid-move"
      | "too-late"
      | "unexpected-configuration";
    detail: string;
  };

/** Response to `ListLeaders`. */
export interface WireLeadsResponse {
  leads: number[];
  slowDisk?: true;
  stalledDisk?: true;
  fullDisk?: true;
  isNew?: true;
  roundTripsMs?: Record<string, number> | undefined;
  saturatedBytesPerSecond?: number;
}

/** Response to a broadcast, with one reply per message. The frontend defines the replies. */
export interface WireBroadcastResponse extends WireOk {
  replies: unknown[];
}

interface WireReplicaReport {
  partition: number;
  replicaId: number;
  role: "leader" | "voter" | "learner" | "none";
  term: number;
  commitIndex: number;
  unapplied: number;
  behind?: Record<string, number>;
  behindMin?: Record<string, number>;
  copyAgesMs?: Record<string, number>;
  slowFollowers?: string[];
  voterSets?: number[][];
  isPreparingSnapshot?: true;
  keys?: number;
  dataBytes?: number;
  diskBytes?: number;
  coldIndexBytes?: number;
  load?: { reads: number; writes: number; readBytes: number; writtenBytes: number };
  asleep?: true;
  locks?: { forMs: number; count: number; keys: string[]; partitions: number[] };
  leaderlessMs?: number;
  isCandidate?: true;
  trouble?: string;
}

interface WireClusterEvent {
  id: number;
  change: number;
  atMs: number;
  kind:
    | "started"
    | "elected"
    | "outage-began"
    | "outage-ended"
    | "disk-low"
    | "disk-room"
    | "disk-slow"
    | "suspect"
    | "dead"
    | "alive"
    | "joined"
    | "left"
    | "draining"
    | "leaving"
    | "active"
    | "move-began"
    | "move-done"
    | "move-cancelled";
  nodeId: string;
  count: number;
  partitions: number[];
  partitionCount?: number;
  name?: string;
  lost?: string[];
  term?: number;
  durationMs?: number;
  to?: string[];
  from?: string[];
}

/** Response to `Report`. */
export interface WireReportResponse {
  version: string;
  boots: number;
  uptimeMs: number;
  hasEdges?: true;
  memoryBytes?: number;
  memoryFill?: number;
  memoryFull?: boolean;
  memoryUse?: {
    dataBytes: number;
    overheadBytes: number;
    accounts: {
      views: number;
      backups: number;
      responses: number;
      uploads: number;
      log: number;
      histories: number;
      scripts: number;
    };
  };
  evictedKeys?: number;
  cacheBytes?: number;
  cacheRoomBytes?: number;
  memoryRoomBytes?: number;
  diskRoomBytes?: number;
  tiering?: {
    state: "off" | "waiting" | "on";
    budgetBytes?: number;
    hotBytes: number;
    indexBytes: number;
    coldBytes: number;
    fileBytes: number;
    coldReads: number;
    readMs?: number;
    compactedBytes: number;
    repairs: number;
    damagedFiles: number;
  };
  logBytes: number;
  diskFreeBytes: number;
  diskLow: boolean;
  diskSlow?: boolean;
  diskStalled?: boolean;
  diskFull?: boolean;
  brokenLinks?: {
    nodeId: string;
    outbound: "direct" | "relayed" | "down";
    isUsable: boolean;
    forMs: number;
  }[];
  saturatedLinks?: string[];
  narrowLinks?: { from: string; to: string }[];
  requestsInFlight: number;
  overload?: { waiting: number; delayMs: number; rejected: number } | undefined;
  cpuSlow?: boolean;
  requestsPerSecond: number;
  redis?: string;
  deadAfterMs: number;
  dead?: string[];
  stalledMoves?: { partition: number; to: string[]; isCancelled: boolean }[];
  unfitMoves?: { partition: number; reason: string; missingBytes: number }[];
  plannedMoves?: number;
  work: Record<
    "put" | "get" | "scan" | "txn" | "delete" | "batch" | "sync" | "apply",
    {
      count: number;
      sumSeconds: number;
      counts: number[];
      responses?: { served: number; rejected: number; unknown: number };
    }
  >;
  replicas: WireReplicaReport[];
  sends: { partition: number; to: string; sentBytes: number; sizeBytes: number }[];
  happenings: WireClusterEvent[];
  changes: number;
}

interface WireMemberDetails {
  name: string;
  peer: string;
  http: string;
  host?: string;
  zone?: string;
  weight: number;
  role?: "read-replica";
}

/** A control request (`cluster/membership/control_messages.ts`). */
export type WireControlRequest =
  | { ask: "identity" }
  | { ask: "genesis"; genesis: string }
  | {
    ask: "join";
    nodeId: string;
    details: WireMemberDetails;
    passedOn?: true;
    isZoneAssigned?: true;
    namesake?: string;
  }
  | { ask: "adopt"; clusterId: string; map: string }
  | { ask: "moved"; nodeId: string; details: WireMemberDetails }
  | { ask: "map" };

/** Response to any control request. */
export interface WireControlResponse {
  ok: boolean;
  reason?: string;
  identity?: {
    nodeId: string;
    details: WireMemberDetails;
    clusterId: string;
    genesis?: string;
    bootNonce?: number;
  };
  clusterId?: string;
  map?: string;
  namesake?: string;
  assignedZone?: string;
}

/** Response to `Report` with the start count -3. 0.9.0 and 0.10.0 send their report instead. */
export interface WireProxySupportResponse {
  supportsProxies: true;
}

/** Response to `Report` with the start count -2. 0.9.0 sends its report instead. */
export interface WireEdgesResponse {
  edges: {
    name: string;
    version: string;
    ageMs: number | null;
    durable: boolean;
    problem?:
      | "unreachable"
      | "refused"
      | "too-old"
      | "other-cluster"
      | "loading"
      | "memory-full"
      | "disk-full"
      | "behind"
      | "incomplete"
      | "stopped";
    keys?: number;
    outbox?: {
      pending: number;
      oldestAgeMs: number;
      rejected?: number;
      accepting: boolean;
      problem?: string;
      incident?: string;
    };
    token?: string;
    reportAgeMs: number;
  }[];
  forgotten?: { name: string; token?: string; forgottenAgeMs: number }[];
}

/** Response to `HotKeys`. */
export interface WireHotKeysResponse extends WireOk {
  durationMs: number;
  total: number;
  keys: { key: string; reads: number; writes: number }[];
}

export interface WireDelegatedCutRequest {
  partitions: readonly number[];
  keeps: boolean;
  owner?: string;
  holders?: number;
}

export interface WireDelegatedCutResponse {
  ok: true;
  id: string;
  partitions: [partition: number, WireCutResponse][];
}

export interface WireReservationResponse {
  ok: true;
  isHeld: boolean;
  appliedIndex: number;
}

/**
 * The JSON of a successful response, by the number of its `RequestKind`. An `ForwardedCommand`
 * response (19) is followed by bytes that the frontend defines.
 */
export interface WireResponses {
  1: WireWriteResponse;
  2: WireReadResponse;
  3: WireMetaResponse;
  4: WireOk;
  5: WireOk;
  6: WirePageResponse;
  7: WireOk;
  8: WireLeadsResponse;
  9: WireEventsResponse;
  10: WireReportResponse | WireEdgesResponse | WireProxySupportResponse;
  11: WireFirstPieceResponse;
  12: WireNextPieceResponse;
  13: WireOk;
  14: WireChangesResponse;
  15: WireUnchangedResponse;
  16: WireItemsResponse;
  17: WireCutResponse;
  18: WireMultiPageResponse;
  19: WireOk;
  20: WireOk;
  21: WireResponses[2 | 6 | 11 | 15 | 16 | 22 | 24 | 29];
  22: WireCheckResponse;
  /** Only failures are JSON (`value_codec.ts`). */
  23: never;
  24: WireReservationResponse;
  25: WireHotKeysResponse;
  /** The JSON follows a binary prefix (`txn_forwarding_codec.ts`). */
  26: WireWriteResponse;
  27: WireDelegatedCutResponse;
  28: WireCacheResponse;
  29: WireLeaseResponse;
  30: WireOk;
  /** Only a failure is JSON (`read_index_codec.ts`). */
  31: WireOk;
}
