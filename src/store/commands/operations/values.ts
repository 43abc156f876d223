// Read-modify-write operations: increment, sum, min, max, append and splice. They work on inline
// values, and fail with `long-value` on a large collection.

import { latin1FromBytes } from "../../../base/bytes.ts";
import { type BytesWriter, CodecError } from "../../../base/codec.ts";
import { Feature, Level } from "../../../base/levels.ts";
import { findLayout } from "../../collections/layouts.ts";
import { readContentType, readKey, writeContentType, writeKey } from "../../entries/fields.ts";
import { pick } from "../../entries/codecs.ts";
import type {
  AppendOperation,
  IncrementOperation,
  SpliceOperation,
  Unsigned64Operation,
} from "../../types.ts";
import { isCollectionMarker, plainLength, plainValue } from "../../value.ts";
import { findEditedType } from "../edited_type.ts";
import {
  decodeUint64,
  encodeUint64,
  INT64_MAX,
  INT64_MIN,
  parseInt64,
  UINT64_MAX,
  wrapIntoRange,
} from "../numbers.ts";
import {
  KEEP,
  type OperationRow,
  ownKey,
  readExpiry,
  readInt64,
  readUint64,
  writeExpiry,
  writeInt64,
  writeUint64,
} from "../operation.ts";
import { failed, type OperationReturn, type TxnContext } from "../txn_context.ts";

const BEYOND: readonly IncrementOperation["beyond"][] = ["fail", "clamp", "wrap"];
/** Length of the longest signed 64-bit integer in decimal. */
const INT64_TEXT_LENGTH_MAX = 20;

/**
 * Layout: beyond u8 (0 fail, 1 clamp, 2 wrap) | expiry | amount i64 | initial i64 | min i64 | max
 * i64 | key | content type
 */
export const increment: OperationRow<IncrementOperation> = {
  stores: true,
  readsValue: ownKey,
  write(writer, operation) {
    const { amount, initial = 0n, min = INT64_MIN, max = INT64_MAX, beyond } = operation;
    if (min > max) {
      throw new CodecError(`Cannot encode an increment: min ${min} exceeds max ${max}`);
    }
    writer.u8(beyond === undefined ? 0 : BEYOND.indexOf(beyond));
    writeExpiry(writer, operation.expiry ?? KEEP);
    for (const number of [amount, initial, min, max]) writeInt64(writer, number);
    writeKey(writer, operation.key);
    writeContentType(writer, operation.contentType);
  },
  read(reader) {
    const beyond = pick(BEYOND, reader.u8(), "increment");
    const expiry = readExpiry(reader);
    const amount = readInt64(reader);
    const initial = readInt64(reader);
    const min = readInt64(reader);
    const max = readInt64(reader);
    const key = readKey(reader);
    const contentType = readContentType(reader);
    return { kind: "increment", key, amount, initial, min, max, beyond, expiry, contentType };
  },
  run(work, operation) {
    const { key, amount, initial = 0n, min = INT64_MIN, max = INT64_MAX, beyond } = operation;
    const live = work.overlay.get(key);
    const current = live?.value;
    let number: bigint | undefined = initial;
    if (isCollectionMarker(current)) return failed("long-value");
    if (current !== undefined) {
      // Checking the length first avoids decompressing a large value.
      number = plainLength(current) > INT64_TEXT_LENGTH_MAX
        ? undefined
        : parseInt64(plainValue(current));
      if (number === undefined) {
        return work.overlay.level >= Level.Tiering && findLayout(live!.contentType) !== undefined
          ? { kind: "failed", error: "not-a-number", isCollection: true }
          : failed("not-a-number");
      }
    }
    number += amount;
    if (number < min || number > max) {
      if (beyond === "wrap") number = wrapIntoRange(number, min, max);
      else if (beyond === "clamp") number = number < min ? min : max;
      else return failed("out-of-range");
    }
    const value = String(number);
    return { kind: "number", value, revision: work.change(operation, value, live) };
  },
};

/** Defines an unsigned operation. Layout: expiry | operand u64 | key | content type */
function unsigned64(
  kind: Unsigned64Operation["kind"],
  combine: (current: bigint, operand: bigint) => bigint,
): OperationRow<Unsigned64Operation> {
  return {
    stores: true,
    readsValue: ownKey,
    write(writer, { key, operand, contentType, expiry = KEEP }) {
      if (operand < 0n || operand > UINT64_MAX) {
        throw new CodecError(`Cannot encode ${operand}: it is not an unsigned 64-bit integer`);
      }
      writeExpiry(writer, expiry);
      writeUint64(writer, operand);
      writeKey(writer, key);
      writeContentType(writer, contentType);
    },
    read(reader) {
      const expiry = readExpiry(reader);
      const operand = readUint64(reader);
      const key = readKey(reader);
      return { kind, key, operand, contentType: readContentType(reader), expiry };
    },
    run(work, operation) {
      const live = work.overlay.get(operation.key);
      const value = live?.value;
      let number = operation.operand;
      if (isCollectionMarker(value)) return failed("long-value");
      if (value !== undefined) {
        if (live?.contentType !== operation.contentType || plainLength(value) !== 8) {
          return failed("wrong-type");
        }
        number = combine(decodeUint64(plainValue(value)), number);
      }
      const revision = work.change(operation, encodeUint64(number), live);
      return { kind: "number", value: String(number), revision };
    },
  };
}

export const sum = unsigned64("sum", (current, operand) => BigInt.asUintN(64, current + operand));
export const min = unsigned64("min", (current, operand) => current < operand ? current : operand);
export const max = unsigned64("max", (current, operand) => current > operand ? current : operand);

function writeBytes(writer: BytesWriter, operation: AppendOperation | SpliceOperation): void {
  writeKey(writer, operation.key);
  writeContentType(writer, operation.contentType);
  writer.u32(operation.bytes.length).raw(operation.bytes);
}

/** Layout: expiry | key | content type | u32 length, bytes */
export const append: OperationRow<AppendOperation> = {
  stores: true,
  readsValue: ownKey,
  write(writer, operation) {
    writeExpiry(writer, operation.expiry ?? KEEP);
    writeBytes(writer, operation);
  },
  read(reader) {
    const expiry = readExpiry(reader);
    const key = readKey(reader);
    const contentType = readContentType(reader);
    return { kind: "append", key, bytes: reader.raw(reader.u32()), contentType, expiry };
  },
  run: (work, operation) => lengthen(work, operation, undefined),
};

/** Layout: expiry | offset u32 | key | content type | u32 length, bytes */
export const splice: OperationRow<SpliceOperation> = {
  stores: true,
  readsValue: ownKey,
  write(writer, operation) {
    const { offset } = operation;
    if (!Number.isInteger(offset) || offset < 0 || offset > 0xffffffff) {
      throw new CodecError(`Cannot encode an offset of ${offset}`);
    }
    writeExpiry(writer, operation.expiry ?? KEEP);
    writer.u32(offset);
    writeBytes(writer, operation);
  },
  read(reader) {
    const expiry = readExpiry(reader);
    const offset = reader.u32();
    const key = readKey(reader);
    const contentType = readContentType(reader);
    return { kind: "splice", key, offset, bytes: reader.raw(reader.u32()), contentType, expiry };
  },
  run(work, operation) {
    if (operation.bytes.length > 0) return lengthen(work, operation, operation.offset);
    const live = work.overlay.get(operation.key);
    const value = live?.value ?? "";
    if (isCollectionMarker(value)) return failed("long-value");
    return { kind: "length", length: plainLength(value), revision: live?.revision ?? 0 };
  },
};

/**
 * Writes the operation's bytes at offset `from` of the value, or at its end if `from` is undefined.
 */
function lengthen(
  work: TxnContext,
  operation: AppendOperation | SpliceOperation,
  from: number | undefined,
): OperationReturn {
  const live = work.overlay.get(operation.key);
  const current = live?.value ?? "";
  if (isCollectionMarker(current)) return failed("long-value");
  const before = plainLength(current);
  const offset = from ?? before;
  const end = offset + operation.bytes.length;
  const length = Math.max(before, end);
  if (length > work.limits.valueSizeBytesMax) return failed("value-too-large");
  if (!work.count(before + length)) return "txn-too-large";
  const old = plainValue(current);
  const head = old.slice(0, offset).padEnd(offset, "\0");
  const value = head + latin1FromBytes(operation.bytes) + old.slice(end);
  // Reading a character makes V8 flatten the concatenated string, which is otherwise a rope.
  value.charCodeAt(0);
  const { overlay } = work;
  if (live === undefined || overlay.level < Feature.editedTypes) {
    return { kind: "length", length, revision: work.change(operation, value, live) };
  }
  const kept = overlay.lostTypes?.get(live.key) ?? live.contentType;
  const editedType = findEditedType(kept, operation.contentType, value);
  const revision = work.change(operation, value, live, editedType);
  if (editedType !== kept) (overlay.lostTypes ??= new Map()).set(live.key, kept);
  return { kind: "length", length, revision };
}
