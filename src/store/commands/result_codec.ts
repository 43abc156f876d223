// Codec for the operation results of an extended transaction, as snapshots of the idempotency table
// store them.
//
//   result: u8 position in the `RESULT` table, then its fields in table order, except for:
//     put      flags u8 (1 created, 2 previous, 4 key) | revision | previous: held
//              | key: u16 length, bytes
//     delete   flags u8 (1 deleted, 2 previous) | revision | previous: held
//     skipped  flags u8 (2 previous) | revision | previous: held
//     receipt  flags u8 (1 follows, 2 response) | number | response: u32 length, bytes
//   held:   revision | u8 (0 absent or omitted, 1 record follows) | record
//   record: u16 length, key | u8 length, content type | create revision | expiry (0: none)
//           | value (`value.ts`)

import { type BytesReader, type BytesWriter, CodecError } from "../../base/codec.ts";
import {
  BOOLEAN,
  type Codec,
  constant,
  fields,
  INTEGER,
  pick,
  tagged,
  U32,
} from "../entries/codecs.ts";
import type { KeyState, OperationError, TxnOperationResult } from "../types.ts";
import { readStoredValue, writeStoredValue } from "../value.ts";
import { keyStateWithoutRecord } from "./cached_result.ts";

const ERRORS: readonly OperationError[] = [
  "not-a-number",
  "wrong-type",
  "out-of-range",
  "value-too-large",
  "no-lease",
  "too-many-leases",
  "long-value",
  "no-such-items",
  "key-exists",
];

/** Error code of a failed operation whose result has `isCollection`. */
const COLLECTION_NOT_A_NUMBER = 128;

export const ERROR: Codec<OperationError> = {
  write: (writer, error) => writer.u8(ERRORS.indexOf(error)),
  read: (reader) => pick(ERRORS, reader.u8(), "error"),
};

const DIGITS: Codec<string> = {
  write: (writer, digits) => writer.u8(digits.length).latin1(digits),
  read: (reader) => reader.latin1(reader.u8()),
};

const DONE = 1;
const PREVIOUS = 2;
const KEY = 4;

/** Codec for one operation result. It throws `CodecError` on malformed input. */
export const RESULT: Codec<TxnOperationResult> = tagged<TxnOperationResult>({
  get: {
    write: writeHeld,
    read: (reader) => ({ kind: "get", ...readHeld(reader) }),
  },
  put: {
    write(writer, { created, revision, previous, key }) {
      writer.u8((created ? DONE : 0) | (previous ? PREVIOUS : 0) | (key === undefined ? 0 : KEY));
      writer.f64(revision);
      if (previous !== undefined) writeHeld(writer, previous);
      if (key !== undefined) writer.u16(key.length).latin1(key);
    },
    read(reader) {
      const flags = readFlags(reader, DONE | PREVIOUS | KEY);
      const revision = reader.integer();
      const previous = flags & PREVIOUS ? { previous: readHeld(reader) } : {};
      const key = flags & KEY ? { key: reader.latin1(reader.u16()) } : {};
      return { kind: "put", created: (flags & DONE) !== 0, revision, ...previous, ...key };
    },
  },
  delete: {
    write: (writer, result) => writePrevious(writer, result, result.deleted),
    read(reader) {
      const flags = readFlags(reader, DONE | PREVIOUS);
      return { kind: "delete", deleted: (flags & DONE) !== 0, ...readPrevious(reader, flags) };
    },
  },
  deleteRange: fields({ kind: constant("deleteRange"), deletedCount: U32 }),
  skipped: {
    write: (writer, result) => writePrevious(writer, result, false),
    read: (reader) => ({ kind: "skipped", ...readPrevious(reader, readFlags(reader, PREVIOUS)) }),
  },
  number: fields({ kind: constant("number"), value: DIGITS, revision: INTEGER }),
  length: fields({ kind: constant("length"), length: U32, revision: INTEGER }),
  touch: fields({ kind: constant("touch"), touched: BOOLEAN, revision: INTEGER }),
  failed: {
    write: (writer, { error, isCollection }) =>
      writer.u8(isCollection ? COLLECTION_NOT_A_NUMBER : ERRORS.indexOf(error)),
    read(reader) {
      const code = reader.u8();
      return code === COLLECTION_NOT_A_NUMBER
        ? { kind: "failed", error: "not-a-number", isCollection: true }
        : { kind: "failed", error: pick(ERRORS, code, "error") };
    },
  },
  lease: fields({ kind: constant("lease"), lease: INTEGER, ttlMs: INTEGER }),
  dropped: fields({ kind: constant("dropped"), dropped: BOOLEAN, deletedCount: U32 }),
  receipt: {
    write(writer, { number, follows, response }) {
      writer.u8((follows ? DONE : 0) | (response === undefined ? 0 : PREVIOUS)).f64(number);
      if (response !== undefined) writer.u32(response.length).latin1(response);
    },
    read(reader) {
      const flags = readFlags(reader, DONE | PREVIOUS);
      const number = reader.integer();
      const response = flags & PREVIOUS ? { response: reader.latin1(reader.u32()) } : {};
      return { kind: "receipt", number, follows: (flags & DONE) !== 0, ...response };
    },
  },
});

interface Replaced {
  readonly revision: number;
  readonly previous?: KeyState;
}

function writePrevious(writer: BytesWriter, { revision, previous }: Replaced, done: boolean): void {
  writer.u8((done ? DONE : 0) | (previous ? PREVIOUS : 0)).f64(revision);
  if (previous !== undefined) writeHeld(writer, previous);
}

function readPrevious(reader: BytesReader, flags: number): Replaced {
  const revision = reader.integer();
  return flags & PREVIOUS ? { revision, previous: readHeld(reader) } : { revision };
}

function readFlags(reader: BytesReader, known: number): number {
  const flags = reader.u8();
  if ((flags & ~known) !== 0) throw new CodecError(`Cannot read result: unknown flags ${flags}`);
  return flags;
}

function writeHeld(writer: BytesWriter, keyState: KeyState): void {
  const record = keyState.omitted ? undefined : keyState.record;
  writer.f64(keyState.revision).u8(record === undefined ? 0 : 1);
  if (record === undefined) return;
  const { key, contentType, createRevision, expiresAtMs, value } = record;
  writer.u16(key.length).latin1(key).u8(contentType.length).latin1(contentType);
  writer.f64(createRevision).f64(expiresAtMs ?? 0);
  writeStoredValue(writer, value);
}

function readHeld(reader: BytesReader): KeyState {
  const revision = reader.integer();
  if (!reader.boolean()) return keyStateWithoutRecord(revision);
  const key = reader.latin1(reader.u16());
  const contentType = reader.latin1(reader.u8());
  const createRevision = reader.integer();
  const expiresAtMs = reader.integer() || undefined;
  const value = readStoredValue(reader);
  return { revision, record: { key, value, contentType, revision, createRevision, expiresAtMs } };
}
