// The Lua `cmsgpack` library, implemented from the MessagePack specification. It chooses the same
// encoding for each value as Redis does. A long script can be suspended between the entries of a
// table, so the functions on tables are generators.

import { latin1FromBytes } from "../../base/bytes.ts";
import { BytesReader, BytesWriter, CodecError, Slab } from "../../base/codec.ts";
import { REDIS_SCRIPT_MEMORY_BYTES_MAX } from "../../base/limits.ts";
import type { Steps } from "../../redis_data/steps.ts";
import { LimitExceeded } from "./limits.ts";
import { type Interpreter, type LuaFunction, type LuaState, LuaType } from "./interpreter.ts";
import { toInt32 } from "./numbers.ts";

/** Maximum nesting of encoded tables. Deeper tables are encoded as nil, as in Redis. */
const DEPTH_MAX = 16;
const READ_DEPTH_MAX = 1000;
/** Largest encoding of a value, apart from the content of a string or table. */
const SCALAR_BYTES_MAX = 9;

/** Allocator for the bytes of a string while it is decoded. */
const slab = new Slab();

/** Thrown when the input is not valid MessagePack. */
class PackError extends Error {}

/** Format tags. For sized formats, the wider variants follow the listed tag consecutively. */
const enum Tag {
  Nil = 0xc0,
  False = 0xc2,
  True = 0xc3,
  Bytes = 0xc4,
  Float32 = 0xca,
  Float64 = 0xcb,
  Unsigned = 0xcc,
  Signed = 0xd0,
  Text = 0xd9,
  List16 = 0xdc,
  Map16 = 0xde,
}

// ---------------------------------------------------------------------------------------------
// writing

/** Encodes the first `count` values on the stack, and pushes their concatenation. */
function* packValues(lua: Interpreter, state: LuaState, count: number): Steps<number> {
  const writer = new BytesWriter();
  for (let at = 1; at <= count; at++) {
    lua.pushCopy(state, at);
    if (!packScalar(lua, state, writer, 0)) yield* packTable(lua, state, writer, 0);
    lua.setTop(state, -2);
  }
  lua.pushString(state, latin1FromBytes(writer.view()));
  return 1;
}

/** Encodes the value at the top of the stack. Returns false if that is left to `packTable`. */
function packScalar(
  lua: Interpreter,
  state: LuaState,
  writer: BytesWriter,
  depth: number,
): boolean {
  if (writer.length > REDIS_SCRIPT_MEMORY_BYTES_MAX) throw new LimitExceeded("memory");
  // A growing writer copies all its bytes, and so does the result.
  lua.takeHeadroom(SCALAR_BYTES_MAX, writer.length);
  const type = lua.typeAt(state, -1);
  if (type === LuaType.String) packText(writer, lua.stringAt(state, -1));
  else if (type === LuaType.Number) packNumber(writer, lua.numberAt(state, -1));
  else if (type === LuaType.Boolean) writer.u8(lua.booleanAt(state, -1) ? Tag.True : Tag.False);
  else if (type === LuaType.Table && depth < DEPTH_MAX && lua.reserve(state, 4)) return false;
  else writer.u8(Tag.Nil);
  return true;
}

function packText(writer: BytesWriter, text: string): void {
  if (text.length < 32) writer.u8(0xa0 | text.length);
  else if (text.length < 2 ** 8) writer.u8(Tag.Text).u8(text.length);
  else packLength(writer, text.length, Tag.Text + 1);
  writer.latin1(text);
}

function packLength(writer: BytesWriter, length: number, tag16: number): void {
  if (length < 2 ** 16) writer.u8(tag16).u16(length);
  else writer.u8(tag16 + 1).u32(length);
}

function packNumber(writer: BytesWriter, value: number): void {
  if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) {
    if (Math.fround(value) !== value) return void writer.u8(Tag.Float64).f64(value);
    return void writer.u8(Tag.Float32).u32(new Uint32Array(Float32Array.of(value).buffer)[0]);
  }
  if (value >= -32 && value < 128) return void writer.u8(value & 0xff);
  const tag = value < 0 ? Tag.Signed : Tag.Unsigned;
  // Magnitude that decides the width, doubled for a negative value to leave room for the sign bit.
  const reach = value < 0 ? -2 * value - 1 : value;
  if (reach < 2 ** 8) writer.u8(tag).u8(value);
  else if (reach < 2 ** 16) writer.u8(tag + 1).u16(value);
  else if (reach < 2 ** 32) writer.u8(tag + 2).u32(value);
  else writer.u8(tag + 3).u32(Math.floor(value / 2 ** 32)).u32(value);
}

function* packTable(
  lua: Interpreter,
  state: LuaState,
  writer: BytesWriter,
  depth: number,
): Steps<void> {
  const inner = depth + 1;
  const { count, isList } = yield* shapeOf(lua, state);
  if (count < 16) writer.u8((isList ? 0x90 : 0x80) | count);
  else packLength(writer, count, isList ? Tag.List16 : Tag.Map16);
  if (isList) {
    for (let index = 1; index <= count; index++) {
      if (lua.isRestDue) yield;
      lua.element(state, -1, index);
      if (!packScalar(lua, state, writer, inner)) yield* packTable(lua, state, writer, inner);
      lua.setTop(state, -2);
    }
    return;
  }
  lua.pushNil(state);
  while (lua.next(state, -2)) {
    if (lua.isRestDue) yield;
    lua.pushCopy(state, -2);
    if (!packScalar(lua, state, writer, inner)) yield* packTable(lua, state, writer, inner);
    lua.setTop(state, -2);
    if (!packScalar(lua, state, writer, inner)) yield* packTable(lua, state, writer, inner);
    lua.setTop(state, -2);
  }
}

/** Counts a table's entries. It is an array if its keys are exactly 1 to n, or if it is empty. */
function* shapeOf(lua: Interpreter, state: LuaState): Steps<{ count: number; isList: boolean }> {
  let count = 0;
  let highest = 0;
  lua.pushNil(state);
  while (lua.next(state, -2)) {
    lua.setTop(state, -2);
    count++;
    if (lua.isRestDue) yield;
    const key = lua.typeAt(state, -1) === LuaType.Number ? lua.numberAt(state, -1) : 0;
    highest = key > 0 && Number.isInteger(key) ? Math.max(highest, key) : Infinity;
  }
  return { count, isList: highest === count };
}

// ---------------------------------------------------------------------------------------------
// reading

/**
 * Decodes and pushes up to `limit` values starting at `offset`. Returns their count and the next
 * offset.
 */
function* unpackValues(
  lua: Interpreter,
  state: LuaState,
  text: string,
  offset = 0,
  limit = Infinity,
): Steps<{ count: number; end: number }> {
  if (offset < 0 || limit < 0) {
    lua.fail(
      state,
      `Invalid request to unpack with offset of ${offset} and limit of ${text.length}.`,
    );
  }
  if (offset > text.length) {
    lua.fail(state, `Start offset ${offset} greater than input length ${text.length}.`);
  }
  const unpacker = new Unpacker(lua, state, text.slice(offset));
  const { reader } = unpacker;
  let count = 0;
  try {
    for (; reader.remaining > 0 && count < limit; count++) yield* unpacker.push(0) ?? [];
  } catch (error) {
    if (error instanceof CodecError) return lua.fail(state, "Missing bytes in input.");
    if (error instanceof PackError) return lua.fail(state, "Bad data format in input.");
    throw error;
  }
  return { count, end: text.length - reader.remaining };
}

/** Reads an unsigned integer of 2^`size` bytes. */
function unsigned(reader: BytesReader, size: number): number {
  if (size === 0) return reader.u8();
  if (size === 1) return reader.u16();
  return size === 2 ? reader.u32() : reader.u32() * 2 ** 32 + reader.u32();
}

function signed(reader: BytesReader, size: number): number {
  if (size === 3) return (reader.u32() | 0) * 2 ** 32 + reader.u32();
  const unused = 32 - 8 * 2 ** size;
  return unsigned(reader, size) << unused >> unused;
}

/** Decodes the values of one string onto the Lua stack. */
class Unpacker {
  readonly reader: BytesReader;
  readonly #lua: Interpreter;
  readonly #state: LuaState;
  readonly #text: string;

  constructor(lua: Interpreter, state: LuaState, text: string) {
    this.reader = new BytesReader(slab.latin1(text));
    this.#lua = lua;
    this.#state = state;
    this.#text = text;
  }

  /** Decodes and pushes the next value. For a table, it returns the steps that do so. */
  push(depth: number): Steps<void> | undefined {
    const { reader } = this;
    const lua = this.#lua;
    const state = this.#state;
    if (depth > READ_DEPTH_MAX || !lua.reserve(state, 4)) throw new PackError();
    const tag = reader.u8();
    if (tag < 0x80) lua.pushNumber(state, tag);
    else if (tag < 0x90) return this.#pushMap(depth, tag & 0x0f);
    else if (tag < 0xa0) return this.#pushList(depth, tag & 0x0f);
    else if (tag < 0xc0) this.#pushText(tag & 0x1f);
    else if (tag === Tag.Nil) lua.pushNil(state);
    else if (tag === Tag.False || tag === Tag.True) lua.pushBoolean(state, tag === Tag.True);
    else if (tag >= Tag.Bytes && tag < Tag.Bytes + 3) {
      this.#pushText(unsigned(reader, tag - Tag.Bytes));
    } else if (tag === Tag.Float32) {
      lua.pushNumber(state, new Float32Array(Uint32Array.of(reader.u32()).buffer)[0]);
    } else if (tag === Tag.Float64) lua.pushNumber(state, reader.f64());
    else if (tag >= Tag.Unsigned && tag < Tag.Signed) {
      lua.pushNumber(state, unsigned(reader, tag - Tag.Unsigned));
    } else if (tag >= Tag.Signed && tag < Tag.Signed + 4) {
      lua.pushNumber(state, signed(reader, tag - Tag.Signed));
    } else if (tag >= Tag.Text && tag < Tag.List16) {
      this.#pushText(unsigned(reader, tag - Tag.Text));
    } else if (tag >= Tag.List16 && tag < Tag.Map16) {
      return this.#pushList(depth, unsigned(reader, tag - Tag.List16 + 1));
    } else if (tag >= Tag.Map16 && tag < 0xe0) {
      return this.#pushMap(depth, unsigned(reader, tag - Tag.Map16 + 1));
    } else if (tag >= 0xe0) lua.pushNumber(state, tag - 0x100);
    else throw new PackError();
    return undefined;
  }

  #pushText(length: number): void {
    const start = this.reader.skip(length);
    this.#lua.pushString(this.#state, this.#text.slice(start, start + length));
  }

  *#pushList(depth: number, count: number): Steps<void> {
    // Do not trust the declared count for preallocation. Each element takes at least one byte.
    this.#lua.pushTable(this.#state, Math.min(count, this.reader.remaining));
    for (let index = 1; index <= count; index++) {
      if (this.#lua.isRestDue) yield;
      const element = this.push(depth + 1);
      if (element !== undefined) yield* element;
      this.#lua.setElement(this.#state, -2, index);
    }
  }

  *#pushMap(depth: number, count: number): Steps<void> {
    const lua = this.#lua;
    const state = this.#state;
    lua.pushTable(state);
    for (let i = 0; i < count; i++) {
      if (lua.isRestDue) yield;
      const key = this.push(depth + 1);
      if (key !== undefined) yield* key;
      const isKey = mayBeKey(lua, state);
      const value = this.push(depth + 1);
      if (value !== undefined) yield* value;
      if (isKey) lua.setPair(state, -3);
      else lua.setTop(state, -3);
    }
  }
}

/** Returns whether the top value can be a table key, which excludes nil and NaN. */
function mayBeKey(lua: Interpreter, state: LuaState): boolean {
  const type = lua.typeAt(state, -1);
  return type !== LuaType.Nil &&
    !(type === LuaType.Number && Number.isNaN(lua.numberAt(state, -1)));
}

// ---------------------------------------------------------------------------------------------
// library

export function packLibrary(lua: Interpreter): Record<string, LuaFunction> {
  /** Returns the next offset, or -1 at the end of the input, followed by up to `limit` values. */
  function* unpackSome(state: LuaState, limit: number, offsetAt: number): Steps<number> {
    const text = lua.checkString(state, 1);
    const offset = lua.top(state) < offsetAt ? 0 : lua.checkInteger(state, offsetAt);
    lua.setTop(state, 0);
    lua.pushNil(state);
    const { count, end } = yield* unpackValues(lua, state, text, offset, limit);
    lua.pushNumber(state, end === text.length ? -1 : end);
    lua.replace(state, 1);
    return count + 1;
  }
  function* unpackAll(state: LuaState): Steps<number> {
    return (yield* unpackValues(lua, state, lua.checkString(state, 1))).count;
  }
  return {
    pack: (state) => {
      const count = lua.top(state);
      if (count === 0) lua.argumentError(state, 0, "MessagePack pack needs input.");
      return lua.runSteps(state, packValues(lua, state, count));
    },
    unpack: (state) => lua.runSteps(state, unpackAll(state)),
    unpack_one: (state) => lua.runSteps(state, unpackSome(state, 1, 2)),
    unpack_limit: (state) =>
      lua.runSteps(state, unpackSome(state, toInt32(lua.checkNumber(state, 2)), 3)),
  };
}
