// Helpers that build collection items for tests.

import { utf8Bytes } from "../../../src/base/bytes.ts";
import { BytesWriter } from "../../../src/base/codec.ts";

const writer = new BytesWriter();

export const plain = utf8Bytes;

/** Encodes a list item from a latin1 key and value. */
export function itemOf(key: string, value: string): Uint8Array<ArrayBuffer> {
  if (key.length < 255) writer.u8(key.length);
  else writer.u8(255).u32(key.length);
  return writer.latin1(key).latin1(value).take();
}

/** Returns a reference to an item that occupies all of `bytes`. */
export function whole(bytes: Uint8Array) {
  return { bytes, at: 0, end: bytes.length };
}
