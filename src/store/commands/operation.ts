// The interface that each transaction operation implements, and codecs for their shared fields.

import { type BytesReader, type BytesWriter, CodecError } from "../../base/codec.ts";
import type { Expiry, Key, TxnOperation } from "../types.ts";
import { INT64_MAX, INT64_MIN } from "./numbers.ts";
import type { OperationReturn, TxnContext } from "./txn_context.ts";

/** A key, or the range [start, end), that a transaction accesses. */
export interface Touched {
  readonly start: Key;
  readonly end?: Key | undefined;
  readonly isRange: boolean;
  /** Whether the access may write. */
  readonly writes: boolean;
}

type Of<Operation, Value> = Value | ((operation: Operation) => Value);

export interface OperationRow<Operation extends TxnOperation> {
  /** Feature level that the operation requires, ignoring its expiry. Defaults to `Commands`. */
  readonly level?: Of<Operation, number>;
  /** Whether the operation may store a value, in which case it is rejected while memory is full. */
  readonly stores: Of<Operation, boolean>;
  /**
   * Returns the key whose stored value `run` may read, if any. Replicas fetch only these cold
   * values before they apply an entry, and they count against `TXN_READ_SIZE_BYTES_MAX`.
   */
  readonly readsValue: (operation: Operation) => Key | undefined;
  /** Returns the key to which the operation writes a copy of the value that it reads. */
  readonly copiesTo?: (operation: Operation) => Key;
  /** Returns the keys that the operation names, including range bounds. Defaults to its `key`. */
  readonly keys?: (operation: Operation) => readonly Key[];
  /** Returns the keys and ranges that the operation accesses. Defaults to writing its `keys`. */
  readonly touches?: (operation: Operation) => readonly Touched[];
  /**
   * Set if the operation is not allowed in a cross-partition transaction, because it uses a range,
   * a generated key, several keys or a lease.
   */
  readonly isLocal?: true;
  /** Encodes the fields after the operation code. Throws `CodecError` on an invalid operation. */
  write(writer: BytesWriter, operation: Operation): void;
  /** Inverts `write`. Throws `CodecError` on malformed input. */
  read(reader: BytesReader): Operation;
  /**
   * Executes the operation on the overlay. It must not throw on any client input (invariant:
   * apply-never-throws).
   */
  run(work: TxnContext, operation: Operation): OperationReturn;
}

export function ownKey({ key }: { readonly key: Key }): Key {
  return key;
}

export function noKey(): undefined {
  return undefined;
}

// Expiry layout: u8 0 keep, 1 none, 2 after + f64, 3 at + f64, 4 lease + f64 (level `Leases`),
// 5 wall + f64 (level `Progress`).

export const NEVER: Expiry = { kind: "none" };
export const KEEP: Expiry = { kind: "keep" };
const EXPIRY_KINDS: readonly Expiry["kind"][] = ["keep", "none", "after", "at", "lease", "wall"];

export function writeExpiry(writer: BytesWriter, expiry: Expiry): void {
  writer.u8(EXPIRY_KINDS.indexOf(expiry.kind));
  if (expiry.kind === "at" || expiry.kind === "wall") writer.integer(expiry.timeMs);
  if (expiry.kind === "lease") writer.integer(expiry.lease);
  if (expiry.kind !== "after") return;
  if (expiry.ttlMs === 0) throw new CodecError("Cannot encode a TTL of 0");
  writer.integer(expiry.ttlMs);
}

export function readExpiry(reader: BytesReader): Expiry {
  const kind = EXPIRY_KINDS[reader.u8()];
  switch (kind) {
    case "keep":
      return KEEP;
    case "none":
      return NEVER;
    case "after":
      return { kind, ttlMs: reader.integer() };
    case "at":
    case "wall":
      return { kind, timeMs: reader.integer() };
    case "lease":
      return { kind, lease: reader.integer() };
    default:
      throw new CodecError("Cannot read expiry: unknown kind");
  }
}

export function writeInt64(writer: BytesWriter, number: bigint): void {
  if (number < INT64_MIN || number > INT64_MAX) {
    throw new CodecError(`Cannot encode ${number}: it is not a signed 64-bit integer`);
  }
  writeUint64(writer, BigInt.asUintN(64, number));
}

export function writeUint64(writer: BytesWriter, number: bigint): void {
  writer.u32(Number(number >> 32n)).u32(Number(number & 0xffffffffn));
}

export function readInt64(reader: BytesReader): bigint {
  return BigInt.asIntN(64, readUint64(reader));
}

export function readUint64(reader: BytesReader): bigint {
  const high = BigInt(reader.u32());
  return high << 32n | BigInt(reader.u32());
}
