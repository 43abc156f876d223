// JSON of clients: checks that a value is JSON, and parses documents. Long ones are scanned in steps, list element by
// list element, and refused for a wrong shape before any object is built. Throws RequestError.

import { utf8TextOrUndefined } from "../../base/bytes.ts";
import { parseExactJson } from "../../base/exact_json.ts";
import { DOCUMENT_LIST_MAX, JSON_DEPTH_MAX, JSON_VALUES_MAX } from "../../base/limits.ts";
import { RequestError } from "../problem.ts";
import type { TimeSlices } from "../../node/time_slices.ts";
import { JsonFault, JsonScan, type ListPlace } from "./scan.ts";

/** Up to this length JSON is parsed in one go: a few ms at worst. */
export const JSON_WHOLE_BYTES_MAX = 32 * 1024;
/** Bytes scanned between two looks at the clock: less than a ms. */
const SCAN_BYTES = 32 * 1024;
/** Largest size of a document beside its lists. */
const FRAME_BYTES_MAX = 64 * 1024;
/** Largest size of an element beside its value: keys in base64 or with escapes, names. */
const ELEMENT_EXTRA_BYTES = 64 * 1024;
/** Members of a document; no valid one has as many. */
const LISTS_MAX = 16;
/** Members of an operation; no valid one has as many. */
const MEMBERS_MAX = 32;
/** Bytes that an escaped byte may take. */
const ESCAPED_RATIO = 6;

function notJson(reason: string): RequestError {
  return new RequestError("invalid-json", `The body is not JSON: ${reason}`);
}

function textOf(bytes: Uint8Array): string {
  const text = utf8TextOrUndefined(bytes);
  if (text === undefined) throw notJson("it is not valid UTF-8");
  return text;
}

function parse(text: string, parser: (text: string) => unknown = parseExactJson): unknown {
  try {
    return parser(text);
  } catch (cause) {
    throw notJson(cause instanceof Error ? cause.message : String(cause));
  }
}

/** Whether there are enough brackets for more than `depth` levels. */
function mayBeDeeper(text: string, depth: number): boolean {
  let left = depth;
  for (const bracket of "[{") {
    for (let at = text.indexOf(bracket); at >= 0; at = text.indexOf(bracket, at + 1)) {
      if (left-- === 0) return true;
    }
  }
  return false;
}

function step(scan: JsonScan, lengthBytes: number): boolean {
  try {
    return scan.step(lengthBytes);
  } catch (cause) {
    throw cause instanceof JsonFault ? notJson(cause.message) : cause;
  }
}

/** Parses in one go. */
function parseWhole(bytes: Uint8Array, parser?: (text: string) => unknown): unknown {
  const text = textOf(bytes);
  if (mayBeDeeper(text, JSON_DEPTH_MAX)) step(new JsonScan(bytes, JSON_DEPTH_MAX), bytes.length);
  return parse(text, parser);
}

/** What a small body says. */
export function jsonOf(body: Uint8Array): unknown {
  return parseWhole(body, JSON.parse);
}

/** Checks in one go that `value` is JSON. */
export function checkJson(value: Uint8Array): void {
  if (value.length <= JSON_WHOLE_BYTES_MAX) return void parseWhole(value, JSON.parse);
  textOf(value);
  step(new JsonScan(value, JSON_DEPTH_MAX), value.length);
}

/** Scans in steps; after each, `look` may refuse what was seen so far. */
async function scanned(
  bytes: Uint8Array,
  steps: TimeSlices,
  look: (scan: JsonScan) => void = () => {},
): Promise<JsonScan> {
  const scan = new JsonScan(bytes, JSON_DEPTH_MAX);
  for (let isDone = false; !isDone;) {
    isDone = step(scan, SCAN_BYTES);
    look(scan);
    if (steps.isOver) await steps.rest();
  }
  return scan;
}

/** Checks in steps that `value` is JSON. */
export async function checkJsonInSteps(value: Uint8Array, steps: TimeSlices): Promise<void> {
  textOf(value);
  await scanned(value, steps);
}

/** Whether JSON of this length may have more than `countMax` values. */
export function mayHaveTooManyValues(length: number, countMax = JSON_VALUES_MAX): boolean {
  return length > 2 * countMax;
}

/** Checks in steps that JSON has few enough values to be parsed in one step. */
export async function checkValueCount(
  bytes: Uint8Array,
  steps: TimeSlices,
  countMax = JSON_VALUES_MAX,
): Promise<void> {
  await scanned(bytes, steps, ({ valueCount }) => {
    if (valueCount <= countMax) return;
    throw new RequestError(
      "value-too-large",
      `The JSON exceeds the limit of ${countMax} values: send it in smaller parts`,
    );
  });
}

/** Rejects a parsed value that is nested too deeply. It is cheaper than a scan of the text. */
export function checkDepth(value: unknown, depth = 0): void {
  if (typeof value !== "object" || value === null) return;
  if (depth === JSON_DEPTH_MAX) throw notJson(`it is nested more than ${JSON_DEPTH_MAX} deep`);
  for (const inner of Array.isArray(value) ? value : Object.values(value)) {
    checkDepth(inner, depth + 1);
  }
}

/** Refuses a document that can't be a list of operations, as soon as that is clear. */
function checkShape(lists: readonly ListPlace[], elementBytesMax: number): void {
  if (lists.length > LISTS_MAX) {
    throw new RequestError("invalid-body", `The document has ${lists.length} lists: see /docs`);
  }
  for (const { elements, membersMax } of lists) {
    if (membersMax > MEMBERS_MAX) {
      throw new RequestError("invalid-body", `An operation has ${membersMax} members: see /docs`);
    }
    if (elements.length / 2 > DOCUMENT_LIST_MAX) {
      throw new RequestError(
        "invalid-body",
        `A list may have ${DOCUMENT_LIST_MAX} elements at most`,
      );
    }
    for (let i = 1; i < elements.length; i += 2) {
      if (elements[i]! - elements[i - 1]! > elementBytesMax) {
        throw new RequestError("value-too-large", "An operation is longer than any value may be");
      }
    }
  }
}

/** The document in `body`. `valueSizeBytesMax` bounds what an element of its lists may be. */
export async function parseDocument(
  body: Uint8Array,
  valueSizeBytesMax: number,
  steps: TimeSlices,
): Promise<unknown> {
  if (body.length <= JSON_WHOLE_BYTES_MAX) return parseWhole(body);
  const elementBytesMax = ESCAPED_RATIO * valueSizeBytesMax + ELEMENT_EXTRA_BYTES;
  const { lists } = await scanned(body, steps, ({ lists }) => checkShape(lists, elementBytesMax));
  const frame = frameOf(body, lists);
  const document = parse(frame);
  const isObject = typeof document === "object" && document !== null && !Array.isArray(document);
  if (!isObject) throw new RequestError("invalid-body", "The document is not an object");
  // In this text each list has its number as its only element.
  const members = document as Record<string, unknown>;
  for (const [name, member] of Object.entries(members)) {
    if (!Array.isArray(member)) continue;
    const { elements } = lists[member[0]]!;
    const list: unknown[] = [];
    for (let i = 0; i < elements.length; i += 2) {
      const element = body.subarray(elements[i], elements[i + 1]);
      if (mayHaveTooManyValues(element.length)) {
        // Each value takes at least two bytes of a stored document.
        await checkValueCount(element, steps, valueSizeBytesMax / 2 + MEMBERS_MAX);
      }
      list.push(parse(textOf(element)));
      if (steps.isOver) await steps.rest();
    }
    members[name] = list;
  }
  return document;
}

/** The document's text with each list's number in place of its elements. */
function frameOf(body: Uint8Array, lists: readonly ListPlace[]): string {
  let text = "";
  let from = 0;
  let lengthBytes = body.length;
  for (const { start, end } of lists) lengthBytes -= end - start;
  if (lengthBytes > FRAME_BYTES_MAX) {
    throw new RequestError("invalid-body", "The document holds more than its lists of operations");
  }
  lists.forEach(({ start, end }, i) => {
    text += `${textOf(body.subarray(from, start))}[${i}]`;
    from = end;
  });
  return text + textOf(body.subarray(from));
}
