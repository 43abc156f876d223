// A segment's cursor: the key at home that says how many of its entries are settled. It is compared
// by value, so the new revisions after a restore do not matter.
//
//   value   THROUGH CHECK AFTER [SEQ:REASON]…

import { listOutboxKeys } from "../../base/outbox_keys.ts";
import type { Segment } from "./segment.ts";

/** Number of rejections that a cursor lists, and so that one transaction may record. */
export const CURSOR_REASONS_MAX = 32;

export interface Cursor {
  /** Number of entries that are applied, or recorded as not applied. */
  readonly through: number;
  /** Checksum of the entry `through`, or "-". It tells a machine's clone from its original. */
  readonly check: string;
  /** The entry after which `reasons` has every rejection. */
  readonly after: number;
  /** The latest rejections by `seq`, for a proxy that has lost the response. */
  readonly reasons: Readonly<Record<number, string>>;
}

export function toCursorKey({ owner, id }: Segment): string {
  return listOutboxKeys(owner).cursors + id;
}

export function encodeCursor({ through, check, after, reasons }: Cursor): string {
  return [through, check, after, ...Object.entries(reasons).map((pair) => pair.join(":"))]
    .join(" ");
}

/** Returns undefined for a value that is no cursor. */
export function decodeCursor(value: unknown): Cursor | undefined {
  if (typeof value !== "string" || !/^\d+ \S+ \d+(?: \d+:[\w-]+)*$/.test(value)) return undefined;
  const [through, check, after, ...pairs] = value.split(" ");
  const reasons = Object.fromEntries(pairs.map((pair) => pair.split(":")));
  return { through: Number(through), check, after: Number(after), reasons };
}

/** Returns the checksum that a cursor at `seq` has. Throws `DiskError`. */
export function findCheck(segment: Segment, seq: number): string {
  return seq === 0 ? "-" : segment.read(seq).check;
}

/** Returns the cursor after further entries, of which `added` has the rejections. */
export function advanceCursor(
  cursor: Cursor,
  { through, check }: Pick<Cursor, "through" | "check">,
  added: Cursor["reasons"],
): Cursor {
  const reasons = { ...cursor.reasons, ...added };
  let { after } = cursor;
  // An object lists its integer keys in ascending order.
  for (const seq of Object.keys(reasons).slice(0, -CURSOR_REASONS_MAX)) {
    after = Number(seq);
    delete reasons[after];
  }
  return { through, check, after, reasons };
}
