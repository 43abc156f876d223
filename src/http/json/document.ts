// Validates and parses untrusted JSON without blocking the event loop.
//
// Small inputs are parsed directly. A large request body is first scanned in time slices, which
// rejects a wrong shape before any object is built, and is then parsed one array element at a time.
// Invalid input throws `RequestError`.

import { utf8TextOrUndefined } from "../../base/bytes.ts";
import { type ArrayOffsets, JsonFault, JsonScan } from "../../base/json_scan.ts";
import { parseExactJson } from "../../base/lossless_json.ts";
import {
  DOCUMENT_LIST_MAX,
  JSON_DEPTH_MAX,
  JSON_FRAME_BYTES_MAX,
  JSON_LISTS_MAX,
  JSON_MEMBERS_MAX,
  JSON_SCAN_BYTES,
  JSON_VALUES_MAX,
  JSON_WHOLE_BYTES_MAX,
} from "../../base/limits.ts";
import { RequestError } from "../problem.ts";
import type { TimeSlices } from "../../node/api/time_slices.ts";

/** Allowance per array element in addition to its value, for field names and encoded keys. */
const ELEMENT_EXTRA_BYTES = 64 * 1024;
/** Worst-case expansion of one byte by JSON escaping. */
const ESCAPED_RATIO = 6;

function notJson(reason: string): RequestError {
  return new RequestError("invalid-json", `The body is not JSON: ${reason}`);
}

function decodeUtf8(bytes: Uint8Array): string {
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

/** Reports whether `text` has enough opening brackets to be nested deeper than `depth`. */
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

/** Parses `bytes` in one step. By default, long numbers keep their digits. */
export function parseWhole(bytes: Uint8Array, parser?: (text: string) => unknown): unknown {
  const text = decodeUtf8(bytes);
  if (mayBeDeeper(text, JSON_DEPTH_MAX)) step(new JsonScan(bytes, JSON_DEPTH_MAX), bytes.length);
  return parse(text, parser);
}

/** Parses a small JSON body. */
export function parseSmallJson(body: Uint8Array): unknown {
  return parseWhole(body, JSON.parse);
}

/** Validates in one step that `value` is JSON. */
export function checkJson(value: Uint8Array): void {
  if (value.length <= JSON_WHOLE_BYTES_MAX) return void parseWhole(value, JSON.parse);
  decodeUtf8(value);
  step(new JsonScan(value, JSON_DEPTH_MAX), value.length);
}

/**
 * Scans `bytes` in time slices. `inspect` runs after each step and may throw to reject the input
 * early.
 */
async function scanned(
  bytes: Uint8Array,
  steps: TimeSlices,
  inspect: (scan: JsonScan) => void = () => {},
): Promise<JsonScan> {
  const scan = new JsonScan(bytes, JSON_DEPTH_MAX);
  for (let isDone = false; !isDone;) {
    isDone = step(scan, JSON_SCAN_BYTES);
    // Reach: JSON_SCAN_BYTES
    inspect(scan);
    if (steps.isOver) await steps.rest();
  }
  return scan;
}

/** Validates in time slices that `value` is JSON. */
export async function checkJsonInSteps(value: Uint8Array, steps: TimeSlices): Promise<void> {
  decodeUtf8(value);
  await scanned(value, steps);
}

/** Reports whether JSON of this length could contain more than `countMax` values. */
export function mayHaveTooManyValues(length: number, countMax = JSON_VALUES_MAX): boolean {
  return length > 2 * countMax;
}

/** Checks in time slices that the JSON has few enough values to be parsed in one step. */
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

function checkListLength(length: number, lengthMax: number, describe?: () => string): void {
  if (length <= lengthMax) return;
  throw new RequestError(
    "invalid-body",
    describe?.() ?? `An array may have at most ${lengthMax} elements`,
  );
}

/** Rejects a partly scanned body as soon as it cannot be a valid list of operations. */
function checkShape(
  lists: readonly ArrayOffsets[],
  elementBytesMax: number,
  longList: LongList | undefined,
): void {
  if (lists.length > JSON_LISTS_MAX) {
    throw new RequestError(
      "invalid-body",
      `The body has ${lists.length} arrays, which is too many: see /docs`,
    );
  }
  for (const { elements, membersMax } of lists) {
    if (membersMax > JSON_MEMBERS_MAX) {
      throw new RequestError(
        "invalid-body",
        `An operation has ${membersMax} fields, which is too many: see /docs`,
      );
    }
    checkListLength(
      elements.length / 2,
      longList?.lengthMax ?? DOCUMENT_LIST_MAX,
      longList?.describeLimits,
    );
    for (let i = 1; i < elements.length; i += 2) {
      if (elements[i]! - elements[i - 1]! > elementBytesMax) {
        throw new RequestError(
          "value-too-large",
          "An operation is too large: it exceeds the maximum value size",
        );
      }
    }
  }
}

/** The top-level arrays of a route's body that may exceed `DOCUMENT_LIST_MAX`. */
export interface LongList {
  readonly names: readonly string[];
  readonly lengthMax: number;
  /** Returns the message for any array of this body that is too long. */
  readonly describeLimits?: () => string;
}

/**
 * Parses a request body. `valueSizeBytesMax` bounds the size of each top-level array element, and
 * `documentSizeBytesMax` the number of its JSON values.
 */
export async function parseDocument(
  body: Uint8Array,
  valueSizeBytesMax: number,
  steps: TimeSlices,
  longList?: LongList,
  documentSizeBytesMax: number = valueSizeBytesMax,
): Promise<unknown> {
  if (body.length <= JSON_WHOLE_BYTES_MAX) return parseWhole(body);
  const elementBytesMax = ESCAPED_RATIO * valueSizeBytesMax + ELEMENT_EXTRA_BYTES;
  const { lists } = await scanned(
    body,
    steps,
    ({ lists }) => checkShape(lists, elementBytesMax, longList),
  );
  const frame = buildFrame(body, lists);
  const document = parse(frame);
  const isObject = typeof document === "object" && document !== null && !Array.isArray(document);
  if (!isObject) throw new RequestError("invalid-body", "The body is not a JSON object");
  // In the parsed frame, each array holds only its index in `lists`. Replace it with the elements.
  const members = document as Record<string, unknown>;
  for (const [name, member] of Object.entries(members)) {
    if (!Array.isArray(member)) continue;
    const { elements } = lists[member[0]]!;
    if (!longList?.names.includes(name)) {
      checkListLength(elements.length / 2, DOCUMENT_LIST_MAX, longList?.describeLimits);
    }
    const list: unknown[] = [];
    for (let i = 0; i < elements.length; i += 2) {
      const element = body.subarray(elements[i], elements[i + 1]);
      if (mayHaveTooManyValues(element.length)) {
        // Each value takes at least two bytes of stored JSON.
        await checkValueCount(element, steps, documentSizeBytesMax / 2 + JSON_MEMBERS_MAX);
      }
      list.push(parse(decodeUtf8(element)));
      if (steps.isOver) await steps.rest();
    }
    members[name] = list;
  }
  return document;
}

/**
 * Returns the body's text with the elements of each top-level array replaced by the array's index.
 */
function buildFrame(body: Uint8Array, lists: readonly ArrayOffsets[]): string {
  let text = "";
  let from = 0;
  let lengthBytes = body.length;
  for (const { start, end } of lists) lengthBytes -= end - start;
  if (lengthBytes > JSON_FRAME_BYTES_MAX) {
    throw new RequestError(
      "invalid-body",
      "The body has too much data outside its arrays of operations",
    );
  }
  lists.forEach(({ start, end }, i) => {
    text += `${decodeUtf8(body.subarray(from, start))}[${i}]`;
    from = end;
  });
  return text + decodeUtf8(body.subarray(from));
}
