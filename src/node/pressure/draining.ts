// Classifies the writes that empty a full node, although they store a value (invariant:
// full-node-drains). Popping from an inline list rewrites the list, and taking a job from a queue
// records a lock or a claim before the job can be deleted.

import {
  BOOKKEEPING_SIZE_BYTES_MAX,
  CLAIM_SIZE_BYTES_MAX,
  REDIS_DOCUMENT_SIZE_BYTES_MAX,
  RESULT_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import {
  type Command,
  commandValueLength,
  isCollectionMarker,
  isCollectionType,
  plainLength,
  storedLength,
  storesValue,
} from "../../store/mod.ts";
import { splitMembers } from "../../store/txn/batch.ts";
import type { Key, RecordView, TxnCommand, TxnOperation } from "../../store/types.ts";
import { payloadSizeBytes } from "../api/submission.ts";

/**
 * Effects of a write, from the best to the worst. A write that `shrinks` lengthens no value. A
 * write that `drains` may need space now, and is a step towards freeing more. It `outgrows` if it
 * also stores a result. The memory reserve admits such a write, but a disk in the state `low` does
 * not.
 */
const EFFECTS = ["shrinks", "drains", "outgrows", "grows"] as const;
type WriteEffect = typeof EFFECTS[number];

/** Net growth that a move may cause for each deleted key, by stage (`disk/queue_growth.ts`). */
const ALLOWED_BYTES = {
  results: RESULT_SIZE_BYTES_MAX,
  bookkeeping: BOOKKEEPING_SIZE_BYTES_MAX,
  claims: BOOKKEEPING_SIZE_BYTES_MAX,
  none: 0,
} as const;
export type ResultStage = keyof typeof ALLOWED_BYTES;

/** The part of a store that the classification reads. It never reads a cold value. */
export interface DrainedStore {
  get(key: Key): RecordView | undefined;
  metadata(key: Key): RecordView | undefined;
  coldSizeBytes(key: Key): number;
  measureValue(key: Key): number;
}

/** Returns the effect of a command that stores a value. */
export function classifyWrite(
  command: Command,
  store: DrainedStore,
  stage: ResultStage = "results",
): WriteEffect {
  if (command.kind === "prepare") {
    // A member of a batch must not be admitted on another member's deletes.
    const members = command.members === undefined ? [command] : splitMembers(command);
    const effects = members.map(({ txn }) => classifyWrite(txn, store, stage));
    return EFFECTS.findLast((effect) => effects.includes(effect)) ?? "shrinks";
  }
  if (command.kind === "put") return classifyOperation(command, store);
  if (command.kind !== "txn") return "grows";
  const stores = [...command.then, ...command.else].filter(storesValue);
  const effects = stores.map((operation) => classifyOperation(operation, store));
  if (effects.every((effect) => effect === "shrinks")) return "shrinks";
  const growing = stores.filter((_, i) => effects[i] === "grows");
  if (growing.length > 0) {
    if (takesLock(command, growing, store)) return "drains";
    if (!isMove(command, store)) return "grows";
  } else if (stores.some((one) => one.isOutgrowing)) return "outgrows";
  // The frontend has measured a marked request, but allows it some growth in every stage.
  else if (stage !== "none") return "drains";
  return measureExcessBytes(command.then, store, ALLOWED_BYTES[stage]) > 0 ? "outgrows" : "drains";
}

function classifyOperation(operation: TxnOperation, store: DrainedStore): WriteEffect {
  const otherwise = operation.isDraining ? "drains" : "grows";
  if (operation.kind !== "put" && operation.kind !== "splice") return otherwise;
  const coldBytes = store.coldSizeBytes(operation.key);
  if (coldBytes > 0) {
    const isShorter = operation.kind === "put" && storedLength(operation.value) <= coldBytes;
    return isShorter && (expires(operation) || isCollectionType(operation.contentType))
      ? "drains"
      : otherwise;
  }
  const before = store.get(operation.key);
  if (before === undefined || isCollectionMarker(before.value)) return otherwise;
  const beforeBytes = plainLength(before.value);
  const isCollection = isCollectionType(before.contentType);
  // An inline collection that loses a member may compress less well, or be stored uncompressed.
  const storedBytesMax = Math.max(
    storedLength(before.value),
    isCollection ? REDIS_DOCUMENT_SIZE_BYTES_MAX : 0,
  );
  if (operation.kind === "splice") {
    const isWithin = operation.offset + operation.bytes.length <= beforeBytes;
    return isCollection && isWithin && beforeBytes <= storedBytesMax ? "shrinks" : otherwise;
  }
  // Writing a value of the same length with a TTL renews a lock.
  const afterBytes = commandValueLength(operation.value);
  const isShorter = afterBytes < beforeBytes || afterBytes === beforeBytes && expires(operation);
  return isShorter && storedLength(operation.value) <= storedBytesMax ? "shrinks" : otherwise;
}

function expires({ ttlMs, expiry }: Extract<TxnOperation, { kind: "put" }>): boolean {
  return ttlMs !== undefined || expiry !== undefined && !["keep", "none"].includes(expiry.kind);
}

/**
 * Returns whether a transaction deletes a key that exists, as a move to another key does. One that
 * continues after a failure may merge the requests of many Redis clients, and is marked instead.
 */
function isMove({ then, else: otherwise, onFailure }: TxnCommand, store: DrainedStore): boolean {
  return onFailure !== "continue" && !otherwise.some(storesValue) &&
    then.some((operation) =>
      operation.kind === "delete" && store.metadata(operation.key) !== undefined
    );
}

/** Returns the net growth of a move, less `allowedBytes` for each key that it deletes. */
function measureExcessBytes(
  operations: readonly TxnOperation[],
  store: DrainedStore,
  allowedBytes: number,
): number {
  let bytes = 0;
  for (const one of operations) {
    if (storesValue(one)) bytes += "value" in one ? storedLength(one.value) : payloadSizeBytes(one);
    if (one.kind !== "put" && one.kind !== "delete" || !store.metadata(one.key)) continue;
    const isCollection = isCollectionType(store.metadata(one.key)!.contentType);
    bytes -= isCollection ? store.measureValue(one.key) : measureStoredBytes(one.key, store);
    if (one.kind === "delete") bytes -= allowedBytes;
  }
  return bytes;
}

/**
 * Returns whether a command stores data in place of cold values. It takes that space at once, but
 * only a compaction frees the space of the cold values.
 */
export function rewritesColdData(command: Command, store: DrainedStore): boolean {
  if (command.kind === "prepare") return rewritesColdData(command.txn, store);
  const branches = command.kind === "txn"
    ? [command.then, command.else]
    : command.kind === "put"
    ? [[command]]
    : [];
  return branches.some((operations: readonly TxnOperation[]) => {
    let coldBytes = 0;
    for (const one of operations) {
      if (one.kind === "put" || one.kind === "delete") coldBytes += store.coldSizeBytes(one.key);
    }
    return coldBytes > 0 &&
      coldBytes + measureExcessBytes(operations, store, 0) > BOOKKEEPING_SIZE_BYTES_MAX;
  });
}

function measureStoredBytes(key: Key, store: DrainedStore): number {
  return store.coldSizeBytes(key) || storedLength(store.get(key)?.value ?? "");
}

/**
 * Returns whether a transaction takes a lock on stored data: it depends on an existing key, grows
 * the data only a little, and creates only keys that expire.
 */
function takesLock(
  { compares }: TxnCommand,
  growing: readonly TxnOperation[],
  store: DrainedStore,
): boolean {
  if (!compares.some(({ key }) => store.metadata(key) !== undefined)) return false;
  let addedBytes = 0;
  let hasLock = false;
  for (const operation of growing) {
    if (operation.kind !== "put") return false;
    const { key, value } = operation;
    const isNew = store.metadata(key) === undefined;
    if (isNew && !expires(operation)) return false;
    hasLock ||= isNew;
    addedBytes += storedLength(value) + (isNew ? key.length : -measureStoredBytes(key, store));
  }
  return hasLock && addedBytes <= CLAIM_SIZE_BYTES_MAX;
}
