// Write buffer of one run of an optimistic transaction: the operations of its commit, and their
// effect on the run's later reads.

import { containsKey, type KeyRange } from "../../base/key_ranges.ts";
import { encodeKeyFields, keyOfLatin1 } from "../encoding/key.ts";
import { type EncodedValue, isJsonType } from "../encoding/value.ts";
import { TRANSACT_OPERATIONS_MAX } from "../limits.ts";
import type { TxnOperation } from "../txn.ts";
import { ABSENT, type KeyRead } from "./read_set.ts";

/** Buffered change of a key. */
export interface Write {
  /** The new value, or a sum that only the commit computes. Absent if the value stays. */
  readonly value?: EncodedValue | "deleted" | "incremented";
  /** The new TTL, or null if there is none or a lease determines it. Absent if the TTL stays. */
  readonly ttlMs?: number | null;
}

/** Returns a value in the form in which a read gets it from the cluster. */
function toStored({ body, contentType }: EncodedValue): string | Uint8Array {
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
  if (!isJsonType(contentType) && !/^text\//i.test(contentType)) return bytes;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return bytes;
  }
}

/** Returns the state of a key after a write. Its revisions are still those of `read`. */
export function applyWrite(key: string, read: KeyRead, write: Write | undefined): KeyRead {
  if (write === undefined) return read;
  const { value, ttlMs } = write;
  if (value === "incremented") {
    throw new TypeError(`Cannot read ${keyOfLatin1(key)} after incrementing it: use get and set`);
  }
  if (value === "deleted" || value === undefined && read.contentType === undefined) return ABSENT;
  return {
    ...read,
    ...value && { value: toStored(value), contentType: value.contentType, long: undefined },
    ...ttlMs !== undefined && { ttlMs: ttlMs ?? undefined, knowsTtl: true },
  };
}

export class WriteBuffer {
  readonly operations: TxnOperation[] = [];
  readonly #writes = new Map<string, Write>();

  get keys(): string[] {
    return [...this.#writes.keys()];
  }

  get(key: string): Write | undefined {
    return this.#writes.get(key);
  }

  /** Returns a copy of the writes in a range. */
  within(range: KeyRange): Map<string, Write> {
    return new Map([...this.#writes].filter(([key]) => containsKey(range, key)));
  }

  add(key: string, write: Write, operation: TxnOperation): void {
    if (this.operations.length >= TRANSACT_OPERATIONS_MAX) {
      throw new RangeError(`A transaction can make at most ${TRANSACT_OPERATIONS_MAX} writes`);
    }
    this.operations.push({ ...operation, ...encodeKeyFields(key) });
    const earlier = this.#writes.get(key);
    // A change of the TTL does nothing to a deleted key.
    if (write.value === undefined && earlier?.value === "deleted") return;
    const { value = earlier?.value, ttlMs = earlier?.ttlMs } = write;
    this.#writes.set(key, { value, ttlMs });
  }
}
