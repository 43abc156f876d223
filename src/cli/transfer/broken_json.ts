// Stored values that have a JSON type, but are not JSON. Writes in place could leave them below level
// 31 (invariant: json-is-json). A cluster rejects such a value, so it is restored with the type that
// the store would give it now. In a bulk load, only a rejection starts that check.

import { latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { BYTES_TYPE } from "../../base/content_type.ts";
import type { BatchResult, Key } from "../../client/mod.ts";
import { findEditedType } from "../../store/commands/edited_type.ts";
import type { Context } from "../context.ts";
import { keyText, preferText } from "../format.ts";
import type { TimedOperation } from "./shared_puts.ts";

/** Returns an operation to send instead of one that has failed, or undefined if there is none. */
export type Mend = (operation: TimedOperation, result: BatchResult) => TimedOperation | undefined;

/** Returns the type with which a stored value can be written. `value` has one character per byte. */
export function findValidType(contentType: string, value: string): string {
  return findEditedType(contentType, BYTES_TYPE, value);
}

/** Works like `findValidType`, and reports a changed type. */
export function chooseWrittenType(
  context: Pick<Context, "note">,
  key: Key,
  stored: string,
  value: string,
): string {
  const type = findValidType(stored, value);
  if (type === stored) return type;
  context.note(`kv: ${keyText(preferText(key))} is not valid JSON, so its type is ${type}`);
  return type;
}

/** Returns a function that changes the type of a rejected value. */
export function mendBrokenJson(context: Pick<Context, "note">): Mend {
  return (put, result) => {
    if (put.op !== "put" || result.op !== "error" || result.error.code !== "invalid-json") return;
    const bytes = typeof put.value === "string" ? utf8Bytes(put.value) : put.value as Uint8Array;
    const contentType = chooseWrittenType(
      context,
      put.key,
      put.contentType!,
      latin1FromBytes(bytes),
    );
    return contentType === put.contentType ? undefined : { ...put, contentType };
  };
}
