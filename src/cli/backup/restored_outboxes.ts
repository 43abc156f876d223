// Writes the keys of edge proxies' outboxes for a restore, so that no entry is applied twice or lost:
//
// - No key is replaced. An existing cursor is newer than the backup's.
// - The cursors come last. A proxy delivers as soon as it finds them, and a later write of the
//   restore would replace what it has delivered.
// - A rejection that returns to a cluster in use may have been retried since the backup. Its outcome
//   becomes unknown, so that `kv outbox retry` keeps it.

import { parseExactJson } from "../../base/lossless_json.ts";
import {
  IN_DOUBT,
  isOutboxCursor,
  isOutboxRejection,
  OUTBOX_PREFIX,
  type Rejection,
} from "../../base/outbox_keys.ts";
import type { Kv } from "../../client/mod.ts";
import { plainValue } from "../../store/value.ts";
import type { Context } from "../context.ts";
import { decodeLatin1, formatCounted } from "../format.ts";
import { mendBrokenJson } from "../transfer/broken_json.ts";
import { BulkWriter } from "../transfer/bulk_writer.ts";
import type { PlainValue } from "./restored_keys.ts";

const DOUBT = {
  reason: IN_DOUBT,
  detail: "The entry was rejected before a backup, and may have been retried since",
  outcome: "unknown",
} as const;

export class RestoredOutboxes {
  readonly #context: Context;
  readonly #writer: BulkWriter;
  readonly #isInUse: boolean;
  readonly #cursors: PlainValue[] = [];

  /** `isInUse` tells that the cluster has, or may have, keys that are newer than the backup. */
  constructor(kv: Kv, context: Context, isInUse: boolean) {
    this.#context = context;
    this.#writer = new BulkWriter(kv, context, mendBrokenJson(context));
    this.#isInUse = isInUse;
  }

  /** Number of keys that were written. */
  get made(): number {
    return this.#writer.made;
  }

  /** Takes a key over and returns true, if it belongs to an outbox. */
  take(value: PlainValue): boolean {
    if (!value.key.startsWith(OUTBOX_PREFIX)) return false;
    if (isOutboxCursor(value.key)) this.#cursors.push(value);
    else this.#add(value);
    return true;
  }

  #add({ key, value, contentType, ttlMs, wallDeadlineMs }: PlainValue): void {
    const plain = decodeLatin1(plainValue(value));
    const written = this.#isInUse && isOutboxRejection(key) ? markAsDoubt(plain) : plain;
    const put = { key: decodeLatin1(key), value: written, contentType, ttlMs, ifRevision: 0 };
    const deadline = wallDeadlineMs === undefined ? {} : { wallDeadlineMs };
    this.#writer.add({ op: "put", ...put, ...deadline }, key.length + plain.length);
  }

  /** Writes the keys that were taken, except for the cursors. */
  async flush(): Promise<void> {
    if (!this.#writer.isEmpty) await this.#writer.flush();
  }

  /** Writes the cursors. Call it once all other keys are restored. */
  async finish(): Promise<void> {
    for (const cursor of this.#cursors) {
      this.#add(cursor);
      if (this.#writer.isFull) await this.flush();
    }
    await this.flush();
  }

  report(): void {
    const { skipped } = this.#writer;
    if (skipped === 0) return;
    this.#context.note(`kv: kept ${formatCounted(skipped, "existing keys")} of outboxes`);
  }
}

/** Returns a record with an unknown outcome. A value that is no record stays as it is. */
function markAsDoubt(value: string | Uint8Array): string | Uint8Array {
  try {
    const record = parseExactJson(value as string) as Rejection;
    return record.txn === undefined && record.pieces === undefined || record.outcome !== "none"
      ? value
      : JSON.stringify({ ...record, ...DOUBT });
  } catch {
    return value;
  }
}
