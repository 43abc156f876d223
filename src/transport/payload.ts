// Codecs for timestamps and short names in peer payloads.

import { assert } from "../base/assert.ts";
import { type BytesReader, type BytesWriter, CodecError } from "../base/codec.ts";

/** Maximum length of a node ID or cluster ID. */
const NAME_LENGTH_MAX = 64;

/** Reads a time or duration in milliseconds. Throws `CodecError` unless it is finite. */
export function readTime(reader: BytesReader): number {
  const value = reader.f64();
  if (!Number.isFinite(value)) throw new CodecError(`Cannot read a time: got ${value}`);
  return value;
}

/** Returns true if `name` is printable ASCII within the length limit. It may be empty. */
export function isName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX && /^[\x21-\x7e]*$/.test(name);
}

export function writeName(writer: BytesWriter, name: string): void {
  assert(isName(name), `not a short ASCII name: ${name}`);
  writer.u8(name.length).latin1(name);
}

export function readName(reader: BytesReader): string {
  const name = reader.latin1(reader.u8());
  if (!isName(name)) throw new CodecError("Cannot read a name: it is too long or not ASCII");
  return name;
}
