// Writes keys with absolute deadlines, which only `POST /txn` accepts. The puts of one partition
// share transactions, but each put has its own result, as in a batch.

import { utf8Bytes } from "../../base/bytes.ts";
import { encodeKeyFields, latin1OfKey } from "../../client/encoding/key.ts";
import { encodeValue } from "../../client/encoding/value.ts";
import {
  type BatchOperation,
  type BatchResult,
  type Key,
  type Kv,
  PontoonError,
} from "../../client/mod.ts";
import type { TxnDocument, TxnOperation } from "../../client/txn.ts";
import type { WriteOptions } from "../../client/types.ts";
import { putOperation, singleWriteTxn } from "../../client/write_operations.ts";
import { forEachLimited } from "./concurrency.ts";

/** Bounds on a shared transaction. A larger value has a transaction to itself. */
const SHARED_PUTS_MAX = 100;
const SHARED_SIZE_BYTES_MAX = 256 * 1024;
const REQUESTS_MAX = 16;

/** An operation of a batch. The Unix time `wallDeadlineMs` replaces the TTL of a put. */
export type TimedOperation = BatchOperation & { readonly wallDeadlineMs?: number | undefined };

interface DeadlinePut {
  /** Position among the operations. */
  readonly position: number;
  readonly partition: number;
  readonly sizeBytes: number;
  /** The transaction that makes only this put. */
  readonly txn: TxnDocument;
}

/** Works like `kv.batch`. The key of a put with a deadline must not occur in another operation. */
export async function runTimedBatch(
  kv: Kv,
  operations: readonly TimedOperation[],
  options: WriteOptions,
): Promise<BatchResult[]> {
  const isPlain = ({ wallDeadlineMs }: TimedOperation) => wallDeadlineMs === undefined;
  const plainResults = await kv.batch(operations.filter(isPlain), options);
  if (plainResults.length === operations.length) return plainResults;
  const results: BatchResult[] = [];
  const puts: DeadlinePut[] = [];
  for (const [position, operation] of operations.entries()) {
    if (isPlain(operation)) results[position] = plainResults[position - puts.length];
    else puts.push(encodePut(kv, operation as TimedOperation & { op: "put" }, position));
  }
  const alone: DeadlinePut[][] = [];
  const send = async (group: DeadlinePut[]) => {
    const done = await commit(kv, group, options);
    if (done === undefined) alone.push(...group.map((put) => [put]));
    else group.forEach(({ position }, i) => results[position] = done[i]);
  };
  await forEachLimited([...groupPuts(puts)], REQUESTS_MAX, send);
  await forEachLimited(alone, REQUESTS_MAX, send);
  return results;
}

function encodePut(kv: Kv, put: TimedOperation & { op: "put" }, position: number): DeadlinePut {
  const { key, value, ifRevision, wallDeadlineMs: expiresAt } = put;
  const encoded = encodeValue(value, { contentType: put.contentType });
  // The escapes of a JSON string could make the largest values too large for a request.
  const body = typeof encoded.body === "string" ? utf8Bytes(encoded.body) : encoded.body;
  const operation = { ...putOperation(key, { ...encoded, body }, {}), expiresAt } as TxnOperation;
  const sizeBytes = latin1OfKey(key).length + body.length;
  const txn = singleWriteTxn(operation, ifRevision);
  return { position, partition: kv.partitionOf(key), sizeBytes, txn };
}

function* groupPuts(puts: readonly DeadlinePut[]): Generator<DeadlinePut[]> {
  for (const own of Map.groupBy(puts, ({ partition }) => partition).values()) {
    let group: DeadlinePut[] = [];
    let sizeBytes = 0;
    for (const put of own) {
      sizeBytes += put.sizeBytes;
      const isFull = group.length === SHARED_PUTS_MAX || sizeBytes > SHARED_SIZE_BYTES_MAX;
      if (isFull && group.length > 0) {
        yield group;
        [group, sizeBytes] = [[], put.sizeBytes];
      }
      group.push(put);
    }
    yield group;
  }
}

/** Returns the result of each put, or undefined if one put has prevented the others. */
async function commit(
  kv: Kv,
  group: readonly DeadlinePut[],
  options: WriteOptions,
): Promise<BatchResult[] | undefined> {
  const isShared = group.length > 1;
  const document = !isShared ? group[0].txn : {
    if: group.flatMap(({ txn }) => txn.if ?? []),
    then: group.flatMap(({ txn }) => txn.then!),
  };
  try {
    const { succeeded, results } = await kv.txn(document, { ...options, json: "text" });
    if (!succeeded && isShared) return undefined;
    return results.map((done) => ({
      op: "put",
      result: done.op === "put"
        ? { ok: true, revision: done.revision, created: done.created }
        : { ok: false, revision: (done as { revision: number }).revision },
    }));
  } catch (error) {
    if (!(error instanceof PontoonError)) throw error;
    if (isShared && !error.retryable && error.outcome === "none") return undefined;
    return group.map(() => ({ op: "error", error }));
  }
}

/** Gives a key a deadline, and returns the revision of that write, unless the key has changed. */
export async function setDeadline(
  kv: Kv,
  { key, revision }: { readonly key: Key; readonly revision: number },
  expiresAt: number,
  options: WriteOptions,
): Promise<number | undefined> {
  const fields = encodeKeyFields(latin1OfKey(key));
  const then = [{ op: "touch", ...fields, expiresAt }] as const;
  const done = await kv.txn({ if: [{ ...fields, revision }], then }, options);
  return done.succeeded ? done.revision : undefined;
}
