// BITFIELD and BITFIELD_RO: a string as an array of big-endian integers of 1 to 64 bits.

import { REDIS_BITFIELD_OPERATIONS_MAX } from "../../base/limits.ts";
import { syntaxError } from "../errors.ts";
import type { Reply } from "../../redis_data/resp/reply.ts";
import { parseInt64 } from "./arguments.ts";
import { checkLength, parseBitOffset } from "./bitmaps.ts";
import type { CollectionAccess, Command, PlanCall } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { Cost, spend } from "../../redis_data/budget.ts";
import type { PatchedString } from "../../redis_data/patched_string.ts";

const OVERFLOW_MODES = ["WRAP", "SAT", "FAIL"] as const;

/** The position and type of one integer. */
interface Field {
  readonly isSigned: boolean;
  readonly bitCount: number;
  /** The offset in bits. */
  readonly offset: number;
}

interface Operation extends Field {
  readonly kind: "GET" | "SET" | "INCRBY";
  /** The value of SET, or the increment of INCRBY. */
  readonly operand: bigint;
  readonly overflow: typeof OVERFLOW_MODES[number];
}

function parseField(type: string, offset: string): Field {
  const isSigned = type.startsWith("i");
  const bitCount = /^[iu][1-9]\d?$/.test(type) ? Number(type.slice(1)) : Infinity;
  if (bitCount > (isSigned ? 64 : 63)) {
    throw new CommandError(
      "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
    );
  }
  return {
    isSigned,
    bitCount,
    offset: offset.startsWith("#")
      ? parseBitOffset(offset.slice(1), bitCount)
      : parseBitOffset(offset),
  };
}

/** Parses the arguments after the key. Throws `CommandError`. */
function parseOperations(words: readonly string[]): Operation[] {
  const operations: Operation[] = [];
  let overflow: Operation["overflow"] = "WRAP";
  for (let at = 2, count = 1; at < words.length; count++) {
    if (count > REDIS_BITFIELD_OPERATIONS_MAX) {
      throw new CommandError(
        `ERR BITFIELD takes at most ${REDIS_BITFIELD_OPERATIONS_MAX} subcommands`,
      );
    }
    const kind = words[at++].toUpperCase();
    const left = words.length - at;
    if (kind === "OVERFLOW" && left >= 1) {
      const name = words[at++].toUpperCase();
      const mode = OVERFLOW_MODES.find((candidate) => candidate === name);
      if (mode === undefined) throw new CommandError("ERR Invalid OVERFLOW type specified");
      overflow = mode;
    } else if (kind === "GET" && left >= 2 || (kind === "SET" || kind === "INCRBY") && left >= 3) {
      const field = parseField(words[at++], words[at++]);
      const operand = kind === "GET" ? 0n : parseInt64(words[at++]);
      operations.push({ ...field, kind, operand, overflow });
    } else throw syntaxError();
  }
  return operations;
}

function isWrite({ kind }: Operation): boolean {
  return kind !== "GET";
}

/** Returns the half-open range of bytes that contains a field. */
function byteRange({ offset, bitCount }: Field): [start: number, end: number] {
  return [Math.floor(offset / 8), Math.ceil((offset + bitCount) / 8)];
}

/** Truncates a value to the field's type. */
function wrap({ isSigned, bitCount }: Field, value: bigint): bigint {
  return isSigned ? BigInt.asIntN(bitCount, value) : BigInt.asUintN(bitCount, value);
}

/** The integers in a string, which is followed by any number of zero bytes. */
class Bits {
  readonly #text: PatchedString;
  /** Whether the command has changed the string. A no-op must not trigger WATCH. */
  isChanged = false;

  constructor(text: PatchedString) {
    this.#text = text;
  }

  /** Returns the bytes that contain the field as one number, and the count of bits after it. */
  #window(field: Field): { bits: bigint; shift: bigint } {
    spend(Cost.search);
    const [start, end] = byteRange(field);
    let bits = 0n;
    for (let at = start; at < end; at++) bits = bits << 8n | BigInt(this.#text.byteAt(at));
    return { bits, shift: BigInt(8 * end - field.offset - field.bitCount) };
  }

  get(field: Field): bigint {
    const { bits, shift } = this.#window(field);
    return wrap(field, bits >> shift);
  }

  set(field: Field, value: bigint): void {
    const { bits, shift } = this.#window(field);
    let changed = bits ^ BigInt.asUintN(field.bitCount, bits >> shift ^ value) << shift;
    if (changed === bits) return;
    const [start, end] = byteRange(field);
    for (let at = end - 1; at >= start; at--, changed >>= 8n) {
      this.#text.setByte(at, Number(changed & 0xffn));
    }
    this.isChanged = true;
  }

  /** Extends the string with zeros to at least `length` bytes. */
  grow(length: number): void {
    if (length > this.#text.length) this.isChanged = this.#text.setByte(length - 1, 0);
  }
}

/** Applies the overflow mode to a new value. Returns undefined if the operation fails. */
function fit(operation: Operation, value: bigint): bigint | undefined {
  const { isSigned, bitCount, overflow } = operation;
  const wrapped = wrap(operation, value);
  if (wrapped === value || overflow === "WRAP") return wrapped;
  if (overflow === "FAIL") return undefined;
  const max = (1n << BigInt(isSigned ? bitCount - 1 : bitCount)) - 1n;
  return value > max ? max : isSigned ? -max - 1n : 0n;
}

function apply(bits: Bits, operation: Operation): Reply {
  const { kind, operand, isSigned } = operation;
  const before = bits.get(operation);
  if (kind === "GET") return before;
  // Redis reads a negative value for an unsigned field as a large one.
  const given = isSigned ? operand : BigInt.asUintN(64, operand);
  const after = fit(operation, kind === "SET" ? given : before + operand);
  if (after === undefined) return null;
  bits.set(operation, after);
  return kind === "SET" ? before : after;
}

function bitField(call: PlanCall): CollectionAccess {
  const { words } = call;
  const key = words[1];
  const operations = parseOperations(words);
  // As in Redis, the string grows even for an operation that fails with an overflow.
  const length = operations.filter(isWrite).reduce((max, operation) => {
    return Math.max(max, byteRange(operation)[1]);
  }, 0);
  return {
    keys: [key],
    run: (collections) => {
      const text = collections.openString(key);
      checkLength(call, length === 0 ? 0 : Math.max(text.length, length));
      const bits = new Bits(text);
      bits.grow(length);
      const replies = operations.map((operation) => apply(bits, operation));
      if (bits.isChanged) {
        collections.changed(key);
        collections.announce(key, "setbit");
      }
      return replies;
    },
  };
}

function readBitFields(call: PlanCall): CollectionAccess {
  if (!parseOperations(call.words).some(isWrite)) return bitField(call);
  throw new CommandError("ERR BITFIELD_RO only supports the GET subcommand");
}

const BASE = { group: "bitmap", arity: -2, keys: { first: 1, last: 1, step: 1 } } as const;

export const BIT_FIELD_COMMANDS: readonly Command[] = [
  {
    ...BASE,
    name: "bitfield",
    flags: ["write", "denyoom"],
    since: "3.2.0",
    summary: "Reads, sets and increments integers of any width in a string.",
    reveals: () => true,
    collection: bitField,
  },
  {
    ...BASE,
    name: "bitfield_ro",
    flags: ["readonly", "fast"],
    since: "6.0.0",
    summary: "Reads integers of any width in a string.",
    collection: readBitFields,
  },
];
