// Streaming parser for NDJSON histories. Each line is either an event or, if it has a `call` field,
// a complete operation. For speed, many lines are parsed with a single `JSON.parse` call.

import { eventFrom, validateLogPosition } from "./events.ts";
import { checkNesting, mayNestTooDeeply } from "./nesting.ts";
import { comparePositions, isPosition, parseJson } from "./numbers.ts";
import { isFailedComparison, OperationBuilder } from "./operations.ts";
import { type FailMeaning, HistoryError, type Json, type Operation } from "./types.ts";

const OPEN_BRACE = 123;
const CLOSE_BRACE = 125;
const CARRIAGE_RETURN = 13;

/** Accepts text in arbitrary chunks through `push`. `end` returns the operations. */
export class NdjsonReader {
  readonly #builder: OperationBuilder;
  readonly #operations: Operation[] = [];
  readonly #failed: Operation[] = [];
  readonly #fail: FailMeaning;
  #rest = "";
  #line = 1;
  #lastSequence: number | undefined;
  #sawOperation = false;
  #kind: "unknown" | "events" | "operations" = "unknown";

  constructor(fail: FailMeaning) {
    this.#fail = fail;
    this.#builder = new OperationBuilder(fail);
  }

  get isEmpty(): boolean {
    return this.#builder.isEmpty && !this.#sawOperation;
  }

  push(text: string): void {
    const end = text.lastIndexOf("\n");
    if (end < 0) {
      this.#rest += text;
      return;
    }
    const whole = this.#rest + text.slice(0, end);
    this.#rest = text.slice(end + 1);
    this.#lines(whole);
  }

  /** Adds one event or operation, which may span several lines. */
  pushForm(text: string, line: number): void {
    this.#value(parseEventJson(text, line), line);
  }

  end(): Operation[] {
    if (this.#rest !== "") this.#lines(this.#rest);
    this.#rest = "";
    return this.#kind === "operations" ? this.#operations : this.#builder.end();
  }

  /** Returns the failed operations that `end` omits. */
  failed(): Operation[] {
    return this.#kind === "operations" ? this.#failed : this.#builder.failed();
  }

  #lines(text: string): void {
    const values = parseLinesAtOnce(text);
    if (values !== undefined) {
      for (const value of values) this.#value(value, this.#line++);
      return;
    }
    for (const line of text.split("\n")) {
      if (line.trim() !== "") this.#value(parseEventJson(line, this.#line), this.#line);
      this.#line++;
    }
  }

  #value(value: Json | undefined, line: number): void {
    const fields = value as Record<string, Json | undefined> | null | undefined;
    const kind = typeof fields === "object" && fields !== null && "call" in fields
      ? "operations"
      : "events";
    if (this.#kind === "unknown") this.#kind = kind;
    else if (this.#kind !== kind) {
      throw new HistoryError(
        "a file must contain either events or complete operations, not both",
        line,
      );
    }
    if (kind === "events") {
      const event = eventFrom(value, line);
      const sequence = (event as { sequence?: unknown }).sequence;
      if (sequence !== undefined) this.#checkSequence(sequence, line);
      this.#builder.push(event);
    } else {
      this.#operation(fields as Record<string, Json | undefined>, line);
    }
  }

  #checkSequence(sequence: unknown, line: number): void {
    const last = this.#lastSequence;
    if (!isPosition(sequence) || last !== undefined && comparePositions(sequence, last) <= 0) {
      throw new HistoryError(
        `"sequence" must increase from line to line: got ${JSON.stringify(sequence)}` +
          (last === undefined ? "" : ` after ${last}`),
        line,
      );
    }
    this.#lastSequence = sequence;
  }

  #operation(fields: Record<string, Json | undefined>, line: number): void {
    this.#sawOperation = true;
    const { process, call, input, type } = fields;
    const end = fields.return;
    if (typeof process !== "number" && typeof process !== "string") {
      throw new HistoryError('an operation needs a "process" (number or string)', line);
    }
    if (!isPosition(call)) throw new HistoryError('"call" must be a number', line);
    if (end !== undefined && end !== null && !isPosition(end)) {
      throw new HistoryError(
        '"return" must be a number, or null when the outcome is unknown',
        line,
      );
    }
    if (end !== undefined && end !== null && comparePositions(end, call) < 0) {
      throw new HistoryError(`returns at ${end}, before its call at ${call}`, line);
    }
    if (input === undefined) throw new HistoryError('an operation needs an "input"', line);
    validateLogPosition(fields.applied, fields.partition, line);
    if (type !== undefined && type !== "ok" && type !== "fail" && type !== "info") {
      throw new HistoryError('"type" of an operation must be ok, fail or info', line);
    }
    if (type === "fail") {
      if (!isFailedComparison(this.#fail, input, fields.error)) {
        this.#failed.push({ ...fields, line } as unknown as Operation);
        return;
      }
      fields.failed = true;
    }
    if (type === "info") fields.return = null;
    fields.line = line;
    this.#operations.push(fields as unknown as Operation);
  }
}

/** Parses one event. Throws a HistoryError that names `line` if it is malformed or too deep. */
export function parseEventJson(text: string, line: number): Json {
  let value: Json;
  try {
    value = parseJson(text);
  } catch (error) {
    throw new HistoryError(`not JSON: ${(error as Error).message}`, line);
  }
  checkNesting(text, line);
  return value;
}

/** Parses all lines in one call. Returns undefined unless every line is exactly one JSON object. */
function parseLinesAtOnce(text: string): Json[] | undefined {
  let count = 0;
  for (let from = 0; from <= text.length;) {
    const found = text.indexOf("\n", from);
    const end = found < 0 ? text.length : found;
    // Require braces at both ends, so that joining two malformed lines cannot produce a valid
    // object.
    const last = text.charCodeAt(end - 1) === CARRIAGE_RETURN ? end - 2 : end - 1;
    if (text.charCodeAt(from) !== OPEN_BRACE || text.charCodeAt(last) !== CLOSE_BRACE) {
      return undefined;
    }
    if (mayNestTooDeeply(end - from)) return undefined;
    count++;
    from = end + 1;
  }
  try {
    const values = parseJson(`[${text.replaceAll("\n", ",")}]`) as Json[];
    return values.length === count ? values : undefined;
  } catch {
    return undefined;
  }
}
