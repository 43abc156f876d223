// How Redis' strings and the cluster's values meet: a string is a value of any content type, and a value that a client
// of Redis writes gets the type that HTTP gives to a body without one. The types of structures (structures/) are no
// strings.

import { bytesFromLatin1, isUtf8 } from "../base/bytes.ts";
import { Slab } from "../base/codec.ts";
import { BYTES_TYPE, TEXT_TYPE } from "../base/content_type.ts";
import type { CommandValue, StoredValue } from "../store/mod.ts";
import { commandValueLength, plainLength, wholeValue } from "../store/mod.ts";
import type { ContentType, RecordView } from "../store/types.ts";
import { CommandError, type Work } from "./commands/command.ts";
import { OPERATION_ERRORS, WRONG_TYPE } from "./errors.ts";
import { DeferredString, type ErrorReply } from "./protocol/reply.ts";
import { kindOf } from "./structures/structure.ts";
import { readValue } from "./structures/structures.ts";

/** Bytes of a request as a value to write. */
export interface Written {
  readonly value: Uint8Array;
  readonly contentType: ContentType;
}

/** Of values on their way into the log, which copies them. */
const slab = new Slab();

export function written(text: string): Written {
  const value = slab.latin1(text);
  return { value, contentType: isUtf8(value) ? TEXT_TYPE : BYTES_TYPE };
}

/** The kind of value in Redis' words. */
export function typeOf(record: RecordView | undefined): string {
  return record === undefined ? "none" : kindOf(record.contentType) ?? "string";
}

/** Throws CommandError if the key holds something else than a string. */
export function checkString(record: RecordView | undefined): void {
  if (record !== undefined && kindOf(record.contentType) !== undefined) {
    throw new CommandError(WRONG_TYPE);
  }
}

/** The string that a key holds, one character per byte; null if there is none. Throws as {@linkcode checkString}. */
export function stringOf(record: RecordView | undefined): string | null {
  checkString(record);
  return record === undefined ? null : readValue(record.value);
}

/** Returns a string for a reply of many strings. A compressed one is expanded only as it is sent. */
export function deferString({ value }: RecordView): string | DeferredString {
  if (typeof value === "string") return value;
  return new DeferredString(plainLength(value), () => readValue(value));
}

/** What the state holds, as a command carries it to another key. */
export function commandValueOf(value: StoredValue): CommandValue {
  const stored = wholeValue(value);
  return typeof stored === "string"
    ? bytesFromLatin1(stored)
    : { ...stored, zstd: bytesFromLatin1(stored.zstd) };
}

const TOO_LONG = OPERATION_ERRORS["value-too-large"];

/** The error of work that would write a longer value than there may be; undefined if there is none. */
export function tooLong({ operations }: Work, sizeBytesMax: number): ErrorReply | undefined {
  const isTooLong = operations.some((operation) =>
    "value" in operation && commandValueLength(operation.value) > sizeBytesMax
  );
  return isTooLong ? TOO_LONG : undefined;
}
