// The Lua `struct` library, which packs and unpacks values in C's binary layouts. It is implemented
// from the library's manual, with Redis's limits.

import { bytesFromLatin1, latin1FromBytes } from "../../base/bytes.ts";
import {
  type Interpreter,
  type LuaFunction,
  type LuaState,
  LuaType,
  SMALL_VALUE_BYTES,
} from "./interpreter.ts";
import { toUint64 } from "./numbers.ts";

const SIZES: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
};
const INTEGER_SIZE_MAX = 32;
const INTEGER_SIZE_DEFAULT = 4;
const ALIGNMENT_DEFAULT = 8;
const NUMBER_MAX = 2 ** 31 - 1;

/** One field of a format string. */
interface Field {
  /**
   * Format letter: `b h l i`, their capitals and `T` are integers, `f` and `d` floats, `c` and `s`
   * strings, and `x` padding.
   */
  readonly kind: string;
  /** Size of the field; 0 for a variable-length string. */
  readonly sizeBytes: number;
  /** Number of alignment bytes before the field. */
  readonly padding: number;
  readonly isLittle: boolean;
}

/**
 * Incremental parser of a format string. Fields are parsed one at a time, because padding depends
 * on the offset.
 */
class Layout {
  readonly #lua: Interpreter;
  readonly #state: LuaState;
  readonly #letters: string;
  #at = 0;
  #isLittle = true;
  #alignment = 1;

  constructor(lua: Interpreter, state: LuaState) {
    this.#lua = lua;
    this.#state = state;
    // A C string ends at the first NUL byte.
    this.#letters = lua.checkString(state, 1).split("\0", 1)[0];
  }

  #number(otherwise: number): number {
    const [digits] = /^\d*/.exec(this.#letters.slice(this.#at))!;
    this.#at += digits.length;
    if (Number(digits) > NUMBER_MAX) this.#lua.fail(this.#state, "integral size overflow");
    return digits === "" ? otherwise : Number(digits);
  }

  #sizeOf(kind: string): number {
    if (kind in SIZES) return SIZES[kind];
    if (kind === "s") return 0;
    if (kind === "c") return this.#number(1);
    if (kind !== "i" && kind !== "I") {
      this.#lua.argumentError(this.#state, 1, `invalid format option '${kind}'`);
    }
    const size = this.#number(INTEGER_SIZE_DEFAULT);
    if (size > INTEGER_SIZE_MAX) {
      const text = `integral size ${size} is larger than limit of ${INTEGER_SIZE_MAX}`;
      this.#lua.fail(this.#state, text);
    }
    return size;
  }

  #align(): void {
    const alignment = this.#number(ALIGNMENT_DEFAULT);
    if (alignment === 0 || (alignment & (alignment - 1)) !== 0) {
      this.#lua.fail(this.#state, `alignment ${alignment} is not a power of 2`);
    }
    this.#alignment = alignment;
  }

  /** Returns the next field, with the padding that it needs at `offset`. */
  next(offset: number): Field | undefined {
    while (this.#at < this.#letters.length) {
      this.#lua.charge(1, SMALL_VALUE_BYTES);
      const kind = this.#letters[this.#at++];
      if (kind === "<" || kind === ">") this.#isLittle = kind === "<";
      else if (kind === "!") this.#align();
      else if (kind !== " ") {
        const sizeBytes = this.#sizeOf(kind);
        const step = Math.min(sizeBytes, this.#alignment);
        const padding = step === 0 || kind === "c"
          ? 0
          : (step - (offset & (step - 1))) & (step - 1);
        return { kind, sizeBytes, padding, isLittle: this.#isLittle };
      }
    }
    return undefined;
  }
}

function isText({ kind }: Field): boolean {
  return kind === "c" || kind === "s";
}

function numberBytes(value: number, { kind, sizeBytes, isLittle }: Field): string {
  const bytes = new Uint8Array(sizeBytes);
  const view = new DataView(bytes.buffer);
  if (kind === "f") view.setFloat32(0, value, isLittle);
  else if (kind === "d") view.setFloat64(0, value, isLittle);
  else {
    const whole = toUint64(value);
    for (let i = 0; i < Math.min(sizeBytes, 8); i++) {
      bytes[isLittle ? i : sizeBytes - 1 - i] = Number(whole >> BigInt(8 * i) & 0xffn);
    }
  }
  return latin1FromBytes(bytes);
}

function numberIn(text: string, { kind, sizeBytes, isLittle }: Field): number {
  const bytes = bytesFromLatin1(text);
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  if (kind === "f") return view.getFloat32(0, isLittle);
  if (kind === "d") return view.getFloat64(0, isLittle);
  if (!isLittle) bytes.reverse();
  const count = Math.min(sizeBytes, 8);
  let whole = 0n;
  for (let i = 0; i < count; i++) whole |= BigInt(bytes[i]) << BigInt(8 * i);
  return Number(kind === kind.toLowerCase() ? BigInt.asIntN(8 * count, whole) : whole);
}

export function structLibrary(lua: Interpreter): Record<string, LuaFunction> {
  return {
    pack: (state) => {
      const layout = new Layout(lua, state);
      let packed = "";
      let at = 2;
      for (let field = layout.next(0); field !== undefined; field = layout.next(packed.length)) {
        packed += "\0".repeat(field.padding);
        if (field.kind === "x") packed += "\0";
        else if (isText(field)) {
          const text = lua.checkString(state, at++);
          if (text.length < field.sizeBytes) lua.argumentError(state, at, "string too short");
          packed += field.sizeBytes === 0 ? text : text.slice(0, field.sizeBytes);
          if (field.kind === "s") packed += "\0";
        } else packed += numberBytes(lua.checkNumber(state, at++), field);
      }
      lua.pushString(state, packed);
      return 1;
    },
    unpack: (state) => {
      const layout = new Layout(lua, state);
      const data = lua.checkString(state, 2);
      let offset = (lua.top(state) < 3 ? 1 : lua.checkInteger(state, 3)) - 1;
      if (offset === -1) lua.argumentError(state, 3, "offset must be 1 or greater");
      // C converts a negative offset to a large unsigned one.
      if (offset < 0) offset += 2 ** 64;
      lua.setTop(state, 2);
      const checkEnd = (end: number) => {
        if (end > data.length) lua.argumentError(state, 2, "data string too short");
      };
      for (let field = layout.next(offset); field !== undefined; field = layout.next(offset)) {
        if (!lua.reserve(state, 2)) lua.fail(state, "too many results to unpack");
        offset += field.padding;
        let end = offset + field.sizeBytes;
        checkEnd(end);
        if (field.kind === "s") {
          end = data.indexOf("\0", offset) + 1;
          if (end === 0) lua.fail(state, "unfinished string in data");
          lua.pushString(state, data.slice(offset, end - 1));
        } else if (field.kind === "c") {
          if (field.sizeBytes === 0) {
            if (lua.top(state) < 3 || lua.typeAt(state, -1) !== LuaType.Number) {
              lua.fail(state, "format 'c0' needs a previous size");
            }
            const length = Math.trunc(lua.numberAt(state, -1));
            lua.setTop(state, -2);
            end = length >= 0 ? offset + length : Infinity;
            checkEnd(end);
          }
          lua.pushString(state, data.slice(offset, end));
        } else if (field.kind !== "x") {
          lua.pushNumber(state, numberIn(data.slice(offset, end), field));
        }
        offset = end;
      }
      lua.pushNumber(state, offset + 1);
      return lua.top(state) - 2;
    },
    size: (state) => {
      const layout = new Layout(lua, state);
      let size = 0;
      for (let field = layout.next(0); field !== undefined; field = layout.next(size)) {
        if (isText(field) && field.sizeBytes === 0) {
          const name = field.kind === "s" ? "s" : "c0";
          lua.argumentError(state, 1, `option '${name}' has no fixed size`);
        }
        size += field.padding + field.sizeBytes;
      }
      lua.pushNumber(state, size);
      return 1;
    },
  };
}
