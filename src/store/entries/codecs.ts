// Codec combinators: each `Codec` describes a binary layout once, for both encoding and decoding.
// Invalid input throws `CodecError`.

import { type BytesReader, type BytesWriter, CodecError } from "../../base/codec.ts";
import { checkLength } from "./fields.ts";

export interface Codec<T> {
  write(writer: BytesWriter, value: T): void;
  /** Inverts `write`. */
  read(reader: BytesReader): T;
}

/** Looks up a stored code in `table`. Throws `CodecError` if the code is out of range. */
export function pick<T>(table: readonly T[], position: number, what: string): T {
  if (position >= table.length) {
    throw new CodecError(`Cannot read ${what}: unknown code ${position}`);
  }
  return table[position];
}

export const U8: Codec<number> = {
  write: (writer, value) => writer.u8(value),
  read: (reader) => reader.u8(),
};
export const U16: Codec<number> = {
  write: (writer, value) => writer.u16(value),
  read: (reader) => reader.u16(),
};
export const U32: Codec<number> = {
  write: (writer, value) => writer.u32(value),
  read: (reader) => reader.u32(),
};
/** Codec for an integer in 0..2^53-1, encoded as an f64. */
export const INTEGER: Codec<number> = {
  write: (writer, value) => writer.integer(value),
  read: (reader) => reader.integer(),
};
export const BOOLEAN: Codec<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => reader.boolean(),
};

/** Returns a codec for a value that is implied by its context and takes no bytes. */
export function constant<const T>(value: T): Codec<T> {
  return { write: () => {}, read: () => value };
}

/** Returns a codec for an object, which encodes its fields in the order of `forms`. */
export function fields<T extends object>(
  forms: { readonly [Name in keyof T]-?: Codec<T[Name]> },
): Codec<T> {
  const names = Object.keys(forms) as (keyof T)[];
  return {
    write: (writer, value) => {
      for (const name of names) forms[name].write(writer, value[name]);
    },
    read: (reader) => {
      const value: Partial<T> = {};
      for (const name of names) value[name] = forms[name].read(reader);
      return value as T;
    },
  };
}

/**
 * Returns a codec for a tagged union. The tag byte is the position of the value's kind in `forms`.
 */
export function tagged<T extends { readonly kind: string }>(
  forms: { readonly [Kind in T["kind"]]?: Codec<Extract<T, { readonly kind: Kind }>> },
): Codec<T> {
  const kinds = Object.keys(forms);
  const byCode = Object.values(forms) as readonly Codec<T>[];
  return {
    write: (writer, value) => {
      const code = kinds.indexOf(value.kind);
      writer.u8(code);
      byCode[code].write(writer, value);
    },
    read: (reader) => pick(byCode, reader.u8(), "kind").read(reader),
  };
}

/** Returns a codec for up to `max` items, prefixed with their number in the `count` format. */
export function list<T>(
  what: string,
  count: Codec<number>,
  max: number,
  item: Codec<T>,
): Codec<readonly T[]> {
  return {
    write: (writer, items) => {
      checkLength(what, items.length, max);
      count.write(writer, items.length);
      for (const element of items) item.write(writer, element);
    },
    read: (reader) => {
      const items: T[] = [];
      for (let left = count.read(reader); left > 0; left--) items.push(item.read(reader));
      return items;
    },
  };
}
