// Fuel metering for a WebAssembly module, by rewriting its code before it is compiled.
//
// Lua's count hook fires only between VM instructions, so it cannot interrupt a C function such as
// a backtracking pattern match, a sort, or the compiler. Every long computation repeats a loop or a
// call, so this rewrite charges one unit of fuel at each loop header and each function entry. When
// the fuel is used up, the module calls the host, which returns more fuel or throws. An instruction
// that copies or fills memory is charged by its length.
//
// The binary format is defined at https://webassembly.github.io/spec/core/binary/. The decoder
// knows the instructions of WebAssembly 1.0, sign extension, saturating casts, `memory.copy` and
// `memory.fill`, and rejects all others.

const HEADER_SIZE_BYTES = 8;

const enum Section {
  Type = 1,
  Table = 4,
  Global = 6,
  Export = 7,
  Code = 10,
}

const enum Op {
  Block = 0x02,
  Loop = 0x03,
  If = 0x04,
  End = 0x0b,
  Br = 0x0c,
  BrIf = 0x0d,
  BrTable = 0x0e,
  Call = 0x10,
  CallIndirect = 0x11,
  LocalGet = 0x20,
  GlobalGet = 0x23,
  GlobalSet = 0x24,
  I32Load = 0x28,
  I64Store32 = 0x3e,
  MemorySize = 0x3f,
  I32Const = 0x41,
  I64Const = 0x42,
  F32Const = 0x43,
  F64Const = 0x44,
  I32Eqz = 0x45,
  I32LeS = 0x4c,
  I32Sub = 0x6b,
  I32DivU = 0x6e,
  I64Extend32S = 0xc4,
  Prefix = 0xfc,
}

/** The opcodes that follow `Op.Prefix`. */
const enum PrefixedOp {
  LastSaturatingCast = 7,
  MemoryCopy = 10,
  MemoryFill = 11,
}

/** The bytes that can be copied in about the time of one unit of work. */
export const BYTES_PER_FUEL = 8;

/** unreachable, nop, else, end, return, drop and select. */
const OPS_WITHOUT_IMMEDIATES: ReadonlySet<number> = new Set([0, 1, 5, 0x0b, 0x0f, 0x1a, 0x1b]);

const I32 = 0x7f;
const NO_RESULT = 0x40;
/** The type `() -> i32`. */
const REFUEL_TYPE = [0x60, 0, 1, I32];
/** A mutable i32 that starts at 0. */
const COUNTER_GLOBAL = [I32, 1, Op.I32Const, 0, Op.End];

/** Name under which the module exports the global with its fuel. */
export const FUEL_EXPORT = "fuel";
const GLOBAL_KIND = 3;

type Part = ArrayLike<number>;

class Reader {
  readonly bytes: Uint8Array;
  at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.at >= this.bytes.length;
  }

  byte(): number {
    return this.bytes[this.at++];
  }

  /** Reads an unsigned LEB128 integer. It also skips a signed one. */
  integer(): number {
    let value = 0;
    for (let factor = 1;; factor *= 128) {
      const byte = this.byte();
      value += (byte & 0x7f) * factor;
      if ((byte & 0x80) === 0) return value;
    }
  }

  /** Reads a length and that many bytes. */
  sized(): Uint8Array {
    const length = this.integer();
    return this.bytes.subarray(this.at, this.at += length);
  }

  rest(): Uint8Array {
    return this.bytes.subarray(this.at);
  }
}

/** Encodes a non-negative integer so that it is valid as signed and as unsigned LEB128. */
function encodeInteger(value: number): number[] {
  return value < 0x40 ? [value] : [value & 0x7f | 0x80, ...encodeInteger(value >>> 7)];
}

function concatenate(parts: readonly Part[]): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Skips the immediate operands of the instruction `op`. */
function skipImmediates(reader: Reader, op: number): void {
  if (op >= Op.I32Eqz && op <= Op.I64Extend32S || OPS_WITHOUT_IMMEDIATES.has(op)) return;
  if (op === Op.F32Const) reader.at += 4;
  else if (op === Op.F64Const) reader.at += 8;
  else if (op === Op.BrTable) { for (let n = reader.integer(); n >= 0; n--) reader.integer(); }
  else if (op === Op.CallIndirect || op >= Op.I32Load && op <= Op.I64Store32) {
    reader.integer();
    reader.integer();
  } else if (
    op >= Op.Block && op <= Op.If || op === Op.Br || op === Op.BrIf || op === Op.Call ||
    op >= Op.LocalGet && op <= Op.GlobalSet || op >= Op.MemorySize && op <= Op.I64Const
  ) reader.integer();
  else throw new Error(`Cannot meter the module: opcode 0x${op.toString(16)} is unknown`);
}

/** Skips the rest of an instruction after `Op.Prefix`, and returns whether it takes a length. */
function skipPrefixed(reader: Reader): boolean {
  const op = reader.integer();
  if (op <= PrefixedOp.LastSaturatingCast) return false;
  if (op === PrefixedOp.MemoryCopy) reader.integer();
  else if (op !== PrefixedOp.MemoryFill) {
    throw new Error(`Cannot meter the module: opcode 0xfc ${op} is unknown`);
  }
  reader.integer();
  return true;
}

/**
 * Inserts `charge` at the start of a function body and after each `loop` instruction, and
 * `chargeLength` before each instruction that takes a length.
 */
function meterFunction(body: Uint8Array, charge: Part, chargeLength: Part): Uint8Array {
  const reader = new Reader(body);
  for (let localGroups = reader.integer(); localGroups > 0; localGroups--) {
    reader.integer();
    reader.byte();
  }
  const parts = [body.subarray(0, reader.at), charge];
  let copied = reader.at;
  while (!reader.isAtEnd) {
    const start = reader.at;
    const op = reader.byte();
    if (op !== Op.Prefix) skipImmediates(reader, op);
    else if (skipPrefixed(reader)) parts.push(body.subarray(copied, copied = start), chargeLength);
    if (op === Op.Loop) parts.push(body.subarray(copied, copied = reader.at), charge);
  }
  return concatenate([...parts, body.subarray(copied)]);
}

/**
 * Returns the module with fuel metering. The module must import only functions.
 *
 * Before it calls an export, the host must append a function of type `() -> i32` to the module's
 * table. The module calls that function whenever it needs fuel. Appending a table entry, a type and
 * globals leaves all existing indices valid, which a new import would not.
 */
export function meterModule(module: Uint8Array): Uint8Array<ArrayBuffer> {
  const reader = new Reader(module.subarray(HEADER_SIZE_BYTES));
  const sections: { readonly id: number; readonly content: Uint8Array }[] = [];
  while (!reader.isAtEnd) sections.push({ id: reader.byte(), content: reader.sized() });
  const open = (id: Section) => new Reader(sections.find((section) => section.id === id)!.content);

  const globalCount = open(Section.Global).integer();
  const [fuel, length] = [encodeInteger(globalCount), encodeInteger(globalCount + 1)];
  const refuelType = encodeInteger(open(Section.Type).integer());
  const table = open(Section.Table);
  table.at += 3; // The number of tables, the element type and the limit flags precede the size.
  const refuelIndex = encodeInteger(table.integer());
  // if (--fuel <= 0) fuel = table[refuelIndex]();
  const charge = Uint8Array.from([
    ...[Op.GlobalGet, ...fuel, Op.I32Const, 1, Op.I32Sub, Op.GlobalSet, ...fuel],
    ...[Op.GlobalGet, ...fuel, Op.I32Const, 0, Op.I32LeS, Op.If, NO_RESULT],
    ...[Op.I32Const, ...refuelIndex, Op.CallIndirect, ...refuelType, 0],
    ...[Op.GlobalSet, ...fuel, Op.End],
  ]);
  // fuel -= length / BYTES_PER_FUEL, where the length is the top of the stack and stays there.
  const chargeLength = Uint8Array.from([
    ...[Op.GlobalSet, ...length, Op.GlobalGet, ...fuel, Op.GlobalGet, ...length],
    ...[Op.I32Const, ...encodeInteger(BYTES_PER_FUEL), Op.I32DivU, Op.I32Sub],
    ...[Op.GlobalSet, ...fuel, Op.GlobalGet, ...length],
  ]);

  const name = Array.from(FUEL_EXPORT, (letter) => letter.charCodeAt(0));
  const additions = new Map<number, readonly Part[]>([
    [Section.Type, [REFUEL_TYPE]],
    [Section.Global, [COUNTER_GLOBAL, COUNTER_GLOBAL]],
    [Section.Export, [[name.length, ...name, GLOBAL_KIND, ...fuel]]],
  ]);
  const rewrite = (id: number, content: Uint8Array): readonly Part[] => {
    const items = new Reader(content);
    const added = additions.get(id);
    if (added !== undefined) {
      return [encodeInteger(items.integer() + added.length), items.rest(), ...added];
    }
    if (id !== Section.Code) return [content];
    const count = items.integer();
    const bodies = Array.from(
      { length: count },
      () => meterFunction(items.sized(), charge, chargeLength),
    );
    return [encodeInteger(count), ...bodies.flatMap((body) => [encodeInteger(body.length), body])];
  };
  return concatenate([
    module.subarray(0, HEADER_SIZE_BYTES),
    ...sections.flatMap(({ id, content }) => {
      const rewritten = concatenate(rewrite(id, content));
      return [[id], encodeInteger(rewritten.length), rewritten];
    }),
  ]);
}
