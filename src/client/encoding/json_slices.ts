// Locates values in JSON source without parsing them, so that a stored value can be returned
// verbatim. Parsing would lose whitespace, the precision of large numbers and duplicate names. The
// input must be valid JSON.

/** Half-open range of characters. */
export interface Slice {
  readonly start: number;
  readonly end: number;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const COMMA = 0x2c;

export function skipSpace(text: string, at: number): number {
  for (;; at++) {
    const code = text.charCodeAt(at);
    if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return at;
  }
}

/** Returns the index after the string that starts at `at`. */
export function skipString(text: string, at: number): number {
  for (let end = at + 1;; end++) {
    end = text.indexOf('"', end);
    if (end < 0) throw new TypeError("Cannot read JSON: unterminated string");
    let backslashes = 0;
    while (text.charCodeAt(end - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return end + 1;
  }
}

/** Returns the index after the value that starts at `at`. */
export function skipValue(text: string, at: number): number {
  let depth = 0;
  while (at < text.length) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = skipString(text, at);
    else if (code === OPEN_BRACE || code === OPEN_BRACKET) {
      depth++;
      at++;
    } else if (code === CLOSE_BRACE || code === CLOSE_BRACKET) {
      if (depth === 0) return at;
      depth--;
      at++;
    } else if (code === COMMA && depth === 0) return at;
    else at++;
    // A string, object or array ends here. A number or literal continues to the next delimiter.
    if (depth === 0 && (code === QUOTE || code === CLOSE_BRACE || code === CLOSE_BRACKET)) {
      return at;
    }
  }
  return at;
}

/**
 * Returns the range of each field's value, including surrounding whitespace, in the object at
 * `start`. For a duplicate name, the last value wins.
 */
export function fieldSlices(text: string, start = 0): Map<string, Slice> {
  const members = new Map<string, Slice>();
  let at = skipSpace(text, skipSpace(text, start) + 1);
  while (text.charCodeAt(at) === QUOTE) {
    const nameEnd = skipString(text, at);
    const name = JSON.parse(text.slice(at, nameEnd)) as string;
    const valueStart = skipSpace(text, nameEnd) + 1;
    at = skipSpace(text, skipValue(text, skipSpace(text, valueStart)));
    members.set(name, { start: valueStart, end: at });
    if (text.charCodeAt(at) === COMMA) at = skipSpace(text, at + 1);
  }
  return members;
}

/** Returns the range of each element in the array at `start`. */
export function elementSlices(text: string, start = 0): Slice[] {
  const elements: Slice[] = [];
  let at = skipSpace(text, skipSpace(text, start) + 1);
  while (at < text.length && text.charCodeAt(at) !== CLOSE_BRACKET) {
    const end = skipValue(text, at);
    elements.push({ start: at, end });
    at = skipSpace(text, end);
    if (text.charCodeAt(at) === COMMA) at = skipSpace(text, at + 1);
  }
  return elements;
}

/** The range of a record in a page, and that of its `value` with the surrounding whitespace. */
export interface RecordSlice extends Slice {
  readonly value: Slice | undefined;
}

/** Returns the ranges of the records in the array at `start`, and scans each value only once. */
export function recordSlices(text: string, start: number): RecordSlice[] {
  const records: RecordSlice[] = [];
  let at = skipSpace(text, skipSpace(text, start) + 1);
  while (text.charCodeAt(at) === OPEN_BRACE) {
    const recordStart = at;
    let value: Slice | undefined;
    for (at = skipSpace(text, at + 1); text.charCodeAt(at) === QUOTE;) {
      const isValue = text.startsWith('"value"', at);
      const valueStart = skipSpace(text, skipString(text, at)) + 1;
      at = skipSpace(text, skipValue(text, skipSpace(text, valueStart)));
      if (isValue) value = { start: valueStart, end: at };
      if (text.charCodeAt(at) === COMMA) at = skipSpace(text, at + 1);
    }
    records.push({ start: recordStart, end: ++at, value });
    at = skipSpace(text, at);
    if (text.charCodeAt(at) === COMMA) at = skipSpace(text, at + 1);
  }
  return records;
}

/**
 * Returns the source of the field `name`, including surrounding whitespace, in the object at
 * `start`. Returns undefined if there is no such field.
 */
export function fieldSource(text: string, name: string, start = 0): string | undefined {
  const slice = fieldSlices(text, start).get(name);
  return slice === undefined ? undefined : text.slice(slice.start, slice.end);
}
