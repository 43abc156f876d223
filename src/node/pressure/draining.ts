// Classifies the writes that empty a full node, although they store a value (invariant:
// full-node-drains). Popping from an inline list rewrites the list, and taking a job from a queue
// records a lock or a claim before the job can be deleted.

import { CLAIM_SIZE_BYTES_MAX, REDIS_DOCUMENT_SIZE_BYTES_MAX } from "../../base/limits.ts";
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

/**
 * Effect of a write on memory. One that `shrinks` lengthens no value. One that `drains` may need
 * memory now, and is a step towards freeing more.
 */
export type MemoryEffect = "shrinks" | "drains" | "grows";

/** The part of a store that the classification reads. It never reads a cold value. */
export interface DrainedStore {
  get(key: Key): RecordView | undefined;
  metadata(key: Key): RecordView | undefined;
  coldSizeBytes(key: Key): number;
}

/** Returns the effect of a command that stores a value. */
export function classifyWrite(command: Command, store: DrainedStore): MemoryEffect {
  if (command.kind === "prepare") {
    // A member of a batch must not be admitted on another member's deletes.
    const members = command.members === undefined ? [command] : splitMembers(command);
    const effects = members.map(({ txn }) => classifyWrite(txn, store));
    return effects.includes("grows") ? "grows" : effects.includes("drains") ? "drains" : "shrinks";
  }
  if (command.kind === "put") return classifyOperation(command, store);
  if (command.kind !== "txn") return "grows";
  const stores = [...command.then, ...command.else].filter(storesValue);
  const effects = stores.map((operation) => classifyOperation(operation, store));
  if (effects.every((effect) => effect === "shrinks")) return "shrinks";
  const growing = stores.filter((_, i) => effects[i] === "grows");
  const drains = growing.length === 0 || isMove(command, store) ||
    takesLock(command, growing, store);
  return drains ? "drains" : "grows";
}

function classifyOperation(operation: TxnOperation, store: DrainedStore): MemoryEffect {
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
    const beforeBytes = isNew ? 0 : store.coldSizeBytes(key) || storedLength(store.get(key)!.value);
    addedBytes += (isNew ? key.length : 0) + storedLength(value) - beforeBytes;
  }
  return hasLock && addedBytes <= CLAIM_SIZE_BYTES_MAX;
}
