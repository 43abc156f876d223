// Idempotency keys of `kv.transact`. The commit also stores a receipt with the callback's result,
// which a repeated call returns instead of running its callback.

import { RECEIPT_TYPE } from "../../base/content_type.ts";
import type { CallExecutor } from "../calls/call_executor.ts";
import { ALL_KEYS } from "../calls/key_access.ts";
import { base64UrlOfLatin1, latin1OfBase64Url } from "../encoding/base64.ts";
import { type Key, keyOfLatin1, latin1OfKey } from "../encoding/key.ts";
import { permanentError, PontoonError } from "../error.ts";
import { PagedList } from "../list.ts";
import { TRANSACT_OPERATIONS_MAX } from "../limits.ts";
import type { CallOptions } from "../types.ts";
import { sendTxn } from "./send_txn.ts";
import type { SnapshotReader } from "./snapshot_reader.ts";
import { type BufferedTransaction, nextKey } from "./transaction.ts";

const RECEIPT_TTL_MS_DEFAULT = 86_400_000;
/** Every other write takes a mere name as its `idempotencyKey`, so errors explain the difference. */
const ADVICE =
  "transact stores its result at its idempotencyKey, so choose an unused key that you may write";

interface Receipt<T> {
  readonly result: T;
  /** One written key of each other partition, in base64url. Receipts from before 0.9.0 may lack it. */
  readonly keys?: readonly string[];
}

/** Returns the receipt of an earlier commit, if there is one. */
export async function readReceipt<T>(
  caller: CallExecutor,
  reader: SnapshotReader,
  key: Key,
  remaining: () => CallOptions,
): Promise<Receipt<T> | undefined> {
  const { revision, contentType, value } = await reader.getReceipt(latin1OfKey(key)).catch(
    (cause) => {
      // The reader throws the same error again when the run ends, so a new error would be lost.
      if (cause instanceof PontoonError && cause.status === 403) cause.message += `; ${ADVICE}`;
      throw cause;
    },
  );
  if (revision === 0) return undefined;
  if (contentType !== RECEIPT_TYPE) {
    throw permanentError(
      "idempotency-key-reused",
      `Cannot use ${key} as an idempotency key: it holds other data; ${ADVICE}`,
    );
  }
  const receipt: Receipt<T> = JSON.parse(value as string);
  await observeWrites(caller, key, receipt.keys, remaining);
  // A receipt names only one written key of each partition, so the others may have any prefix.
  const { routing } = caller;
  const written = receipt.keys?.map(latin1OfBase64Url).concat(latin1OfKey(key));
  const partitions = written?.map((one) => routing.partitionOf(one)) ?? routing.partitions;
  const applied = Object.fromEntries(partitions.map((id) => [id, caller.appliedAt(id)]));
  caller.noteAllApplied(applied, () => [ALL_KEYS]);
  return receipt;
}

/**
 * Reads the partitions that the earlier commit wrote, so that the client's stale and cached reads
 * include its writes. Only a read of a written key waits until the commit has reached its
 * partition.
 */
async function observeWrites(
  caller: CallExecutor,
  receiptKey: Key,
  keys: readonly string[] | undefined,
  remaining: () => CallOptions,
): Promise<void> {
  if (keys === undefined) {
    // A scan without a prefix reads every partition.
    const range = { start: receiptKey, end: keyOfLatin1(nextKey(latin1OfKey(receiptKey))) };
    for await (const _ of new PagedList(caller, range, { ...remaining(), keysOnly: true }));
    return;
  }
  // These comparisons are always true, and fetch no value.
  const revision = Number.MAX_SAFE_INTEGER;
  const compares = keys.map((key64) => ({ key64, op: "<", revision }) as const);
  while (compares.length > 0) {
    await sendTxn(caller, { if: compares.splice(0, TRANSACT_OPERATIONS_MAX) }, remaining);
  }
}

/** Adds the receipt to the transaction's writes. */
export function writeReceipt(
  { routing }: CallExecutor,
  tx: BufferedTransaction,
  key: Key,
  result: unknown,
  ttlMs = RECEIPT_TTL_MS_DEFAULT,
): void {
  const name = latin1OfKey(key);
  if (tx.writes.get(name)) {
    throw new TypeError(`Cannot write ${key}: it is the idempotency key; ${ADVICE}`);
  }
  const written = new Map(
    tx.writes.keys.map((writtenKey) => [routing.partitionOf(writtenKey), writtenKey]),
  );
  written.delete(routing.partitionOf(name));
  const keys = Array.from(written.values(), (writtenKey) => base64UrlOfLatin1(writtenKey));
  tx.set(key, { result, keys } satisfies Receipt<unknown>, { ttlMs, contentType: RECEIPT_TYPE });
}
