// Sends the puts that cannot be packed (`packed_puts.ts`) as one JSON transaction per partition.
// Separate calls would each leave an idempotency record on every replica, and could not carry an
// absolute deadline. Each put still has its own result: a put that requires an absent key is skipped
// alone, and the puts of a rejected or failed transaction are repeated one by one.

import { utf8Bytes } from "../../base/bytes.ts";
import { TXN_REQUEST_OPERATIONS_MAX } from "../../base/limits.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import { ttlSeconds } from "../../client/encoding/records.ts";
import { encodeValue } from "../../client/encoding/value.ts";
import { BATCHED_BODY_LENGTH_MAX } from "../../client/limits.ts";
import { type BatchOperation, type BatchResult, type Kv, PontoonError } from "../../client/mod.ts";
import type { TxnDocument, TxnOperation } from "../../client/txn.ts";
import type { WriteOptions } from "../../client/types.ts";
import { putOperation, singleWriteTxn } from "../../client/write_operations.ts";
import { forEachLimited } from "./concurrency.ts";

/** Size beyond which a value costs more in a JSON document than a call of its own does. */
const SMALL_SIZE_BYTES_MAX = 1024;
/** Length of a transaction's puts. The SDK batches such requests, and proxies accept them. */
const GROUP_LENGTH_MAX = BATCHED_BODY_LENGTH_MAX - 1024;
/** Number of longer puts in flight, each of which has a request of its own. */
const LONG_REQUESTS_MAX = 16;

/** An operation of a batch. The Unix time `wallDeadlineMs` replaces the TTL of a put. */
export type TimedOperation = BatchOperation & { readonly wallDeadlineMs?: number | undefined };

type Put = TimedOperation & { readonly op: "put" };

interface SharedPut {
  /** Position among the operations. */
  readonly position: number;
  readonly given: Put;
  readonly encoded: TxnOperation;
  /** Revision that the transaction must compare, if `encoded` cannot express the condition. */
  readonly ifRevision: number | undefined;
  /** Upper bound on the length that the put adds to its transaction. */
  readonly length: number;
}

/**
 * Works like `kv.batch`, and likewise throws for an invalid operation before it sends any.
 * The key of a put with a deadline must not occur in another operation.
 */
export async function runTimedBatch(
  kv: Kv,
  operations: readonly TimedOperation[],
  options: WriteOptions,
): Promise<BatchResult[]> {
  // A condition may depend on an earlier write to its key, and only `kv.batch` keeps that order.
  const keys = operations.map(({ key }) => latin1OfKey(key));
  const counts = new Map<string, number>();
  for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
  const shared: SharedPut[] = [];
  const separate: number[] = [];
  operations.forEach((operation, position) => {
    const isOrdered = counts.get(keys[position])! > 1;
    const put = operation.op === "put" ? encodePut(operation, position, isOrdered) : undefined;
    if (put === undefined) separate.push(position);
    else shared.push(put);
  });
  const results = new Array<BatchResult>(operations.length);
  const sendCalls = async (positions: readonly number[]): Promise<void> => {
    if (positions.length === 0) return;
    const done = await kv.batch(positions.map((position) => operations[position]), options);
    positions.forEach((position, i) => results[position] = done[i]);
  };
  const sendTxn = async (group: readonly SharedPut[]): Promise<void> => {
    const done = await commit(kv, group, options);
    if (done !== undefined) return group.forEach(({ position }, i) => results[position] = done[i]);
    await Promise.all([
      sendCalls(group.filter((put) => !needsTxn(put)).map(({ position }) => position)),
      ...group.filter(needsTxn).map((put) => sendTxn([put])),
    ]);
  };
  const isLong = ({ length }: SharedPut) => length > GROUP_LENGTH_MAX;
  await Promise.all([
    sendCalls(separate),
    ...groupPuts(kv, shared.filter((put) => !isLong(put))).map(sendTxn),
    forEachLimited(shared.filter(isLong), LONG_REQUESTS_MAX, (put) => sendTxn([put])),
  ]);
  return results;
}

function needsTxn({ given }: SharedPut): boolean {
  return given.wallDeadlineMs !== undefined;
}

/** Validates a put, and encodes it if it belongs in a transaction. */
function encodePut(given: Put, position: number, isOrdered: boolean): SharedPut | undefined {
  const { key, ttlMs, wallDeadlineMs: expiresAt } = given;
  const { body, contentType } = encodeValue(given.value, given);
  const isSmall = body.length <= SMALL_SIZE_BYTES_MAX;
  const expiry = expiresAt !== undefined
    ? { expiresAt }
    : ttlMs !== undefined && { ttl: ttlSeconds(ttlMs) };
  if (expiresAt === undefined && (isOrdered || !isSmall)) return undefined;
  // The escapes of a JSON string could make the largest values too large for a request.
  const value = {
    body: typeof body === "string" && !isSmall ? utf8Bytes(body) : body,
    contentType,
  };
  const encoded = Object.assign(putOperation(key, value, {}), expiry);
  if (given.ifRevision === 0) Object.assign(encoded, { only: "absent" });
  const ifRevision = given.ifRevision === 0 ? undefined : given.ifRevision;
  const sent = ifRevision === undefined ? encoded : singleWriteTxn(encoded, ifRevision);
  return { position, given, encoded, ifRevision, length: JSON.stringify(sent).length + 1 };
}

function* groupPuts(kv: Kv, puts: readonly SharedPut[]): Generator<SharedPut[]> {
  for (const own of Map.groupBy(puts, ({ given }) => kv.partitionOf(given.key)).values()) {
    let group: SharedPut[] = [];
    let length = 0;
    for (const put of own) {
      length += put.length;
      const isFull = group.length === TXN_REQUEST_OPERATIONS_MAX ||
        length > GROUP_LENGTH_MAX;
      if (isFull) {
        yield group;
        [group, length] = [[], put.length];
      }
      group.push(put);
    }
    yield group;
  }
}

function buildTxn(group: readonly SharedPut[]): TxnDocument {
  const buildOwn = ({ encoded, ifRevision }: SharedPut) => singleWriteTxn(encoded, ifRevision);
  if (group.length === 1) return buildOwn(group[0]);
  const conditional = group.filter(({ ifRevision }) => ifRevision !== undefined);
  return {
    if: conditional.flatMap((put) => buildOwn(put).if!),
    then: group.map(({ encoded }) => encoded),
  };
}

/** Returns the result of each put, or undefined if they must be repeated separately. */
async function commit(
  kv: Kv,
  group: readonly SharedPut[],
  options: WriteOptions,
): Promise<BatchResult[] | undefined> {
  const isFinal = group.length === 1 && needsTxn(group[0]);
  try {
    // Only the transaction of a single put can return a value, which need not be parsed.
    const json = isFinal ? "text" : undefined;
    const { succeeded, results } = await kv.txn(buildTxn(group), { ...options, json });
    if (!succeeded && !isFinal) return undefined;
    return results.map((done) => ({
      op: "put",
      result: done.op === "put"
        ? { ok: true, revision: done.revision, created: done.created }
        : { ok: false, revision: (done as { revision: number }).revision },
    }));
  } catch (error) {
    if (!(error instanceof PontoonError)) throw error;
    if (!isFinal && !error.retryable && error.outcome === "none") return undefined;
    return group.map(() => ({ op: "error", error }));
  }
}
