// Stream entry IDs: `MILLISECONDS-SEQUENCE`, two unsigned 64-bit decimal numbers without leading
// zeros. They are kept as strings, because most are only compared, parsed from JSON and written
// back.

export type StreamId = `${string}-${string}`;

const NUMBER_MAX = 2n ** 64n - 1n;
const ID = /^(?:0|[1-9]\d{0,19})-(?:0|[1-9]\d{0,19})$/;
/** Minimum length of an ID that contains a 20-digit number, which may exceed 64 bits. */
const WIDE_LENGTH = 22;
/** Number of decimal digits that a double always holds exactly. */
const EXACT_DIGITS = 15;
/** ID syntax accepted from clients, which allows leading zeros and a missing sequence number. */
const LOOSE_ID = /^(\d{1,100})(?:-(\d{1,100}))?$/;

export const ZERO_ID: StreamId = "0-0";
export const GREATEST_ID: StreamId = `${NUMBER_MAX}-${NUMBER_MAX}`;
export const GREATEST_SEQUENCE = String(NUMBER_MAX);

function splitId(id: string): [ms: bigint, sequence: bigint] {
  const dash = id.indexOf("-");
  return [BigInt(id.slice(0, dash)), BigInt(id.slice(dash + 1))];
}

/** Returns whether a value is an ID in canonical form. */
export function isStreamId(text: unknown): text is StreamId {
  if (typeof text !== "string" || !ID.test(text)) return false;
  return text.length < WIDE_LENGTH || splitId(text).every((number) => number <= NUMBER_MAX);
}

/**
 * Parses a client's ID into canonical form, with `sequence` as the default. Returns undefined if it
 * is invalid.
 */
export function parseStreamId(text: string, sequence = "0"): StreamId | undefined {
  if (isStreamId(text)) return text;
  const match = LOOSE_ID.exec(text);
  if (match === null) return undefined;
  const id: StreamId = `${BigInt(match[1])}-${BigInt(match[2] ?? sequence)}`;
  return isStreamId(id) ? id : undefined;
}

/** Compares two IDs numerically. The result is negative if `a` is smaller. */
export function compareIds(a: StreamId, b: StreamId): number {
  if (a === b) return 0;
  const dash = a.indexOf("-");
  const other = b.indexOf("-");
  if (dash !== other) return dash - other;
  // Without leading zeros, digit strings of equal length compare like their numbers.
  if (a.length === b.length || a.slice(0, dash) !== b.slice(0, dash)) return a < b ? -1 : 1;
  return a.length - b.length;
}

export function millisecondsOf(id: StreamId): string {
  return id.slice(0, id.indexOf("-"));
}

/** Returns the successor of an ID, or undefined if it is the greatest. */
export function idAfter(id: StreamId): StreamId | undefined {
  const start = id.indexOf("-") + 1;
  // XADD gets here for all but the first entry of a millisecond, and big integers are slow.
  if (id.length - start <= EXACT_DIGITS) {
    return `${id.slice(0, start - 1)}-${Number(id.slice(start)) + 1}`;
  }
  const [ms, sequence] = splitId(id);
  if (sequence < NUMBER_MAX) return `${ms}-${sequence + 1n}`;
  return ms < NUMBER_MAX ? `${ms + 1n}-0` : undefined;
}

/** Returns the predecessor of an ID, or undefined if it is the smallest. */
export function idBefore(id: StreamId): StreamId | undefined {
  const [ms, sequence] = splitId(id);
  if (sequence > 0n) return `${ms}-${sequence - 1n}`;
  return ms > 0n ? `${ms - 1n}-${NUMBER_MAX}` : undefined;
}

/** An array-like sequence of items in ID order. */
export interface ItemsById<T extends { readonly id: StreamId }> {
  readonly length: number;
  at(position: number): T | undefined;
  slice(from?: number, to?: number): T[];
  splice(from: number, count: number, ...added: T[]): unknown;
  /** Optional faster implementation of {@linkcode countBefore}. */
  countBefore?(id: StreamId): number;
}

/** Returns the number of items with smaller IDs, by binary search. */
export function countBefore<T extends { readonly id: StreamId }>(
  items: ItemsById<T>,
  id: StreamId,
): number {
  if (items.countBefore !== undefined) return items.countBefore(id);
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareIds(items.at(middle)!.id, id) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns the index of the item with this ID, if there is one. */
export function indexOfId<T extends { readonly id: StreamId }>(
  items: ItemsById<T>,
  id: StreamId,
): number | undefined {
  const position = countBefore(items, id);
  return items.at(position)?.id === id ? position : undefined;
}
