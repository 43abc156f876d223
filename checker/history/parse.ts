// Parses a history in any supported format, from a string or from chunks. Unless the caller
// specifies the format, it is detected from the first characters after whitespace and comments.

import { EdnReader } from "./edn.ts";
import { eventFrom, reduceToJepsenFields } from "./events.ts";
import { jsonForms } from "./json.ts";
import { NdjsonReader } from "./ndjson.ts";
import { applyNil } from "./nil.ts";
import { numberPositions } from "./numbers.ts";
import { OperationBuilder } from "./operations.ts";
import { containsLoggedEvent, isEventText, logEvents, porcupineKvEvents } from "./logs.ts";
import {
  type FailMeaning,
  HistoryError,
  type HistoryEvent,
  type NilMeaning,
  type Operation,
} from "./types.ts";

export const FORMATS = [
  "ndjson",
  "json",
  "edn",
  "jepsen-txt",
  "porcupine-etcd",
  "porcupine-kv",
] as const;
export type Format = typeof FORMATS[number];

export interface ParseOptions {
  /** Format of the history. Detected if omitted. */
  readonly format?: Format;
  /**
   * Meaning of `fail` events. Default: `not-equal` for `porcupine-etcd`, otherwise
   * `did-not-happen`.
   */
  readonly fail?: FailMeaning;
  /**
   * Meaning of a read of null. Default: `unknown` for `edn` and `jepsen-txt`, otherwise `absent`.
   */
  readonly nil?: NilMeaning;
  /**
   * The chaos runner's EDN files describe each call twice: as `:input` and `:output`, and in
   * Jepsen's terms, as `:f` and a `[key value]` tuple. If true, Jepsen's terms are read. Default:
   * false.
   */
  readonly prefersJepsenFields?: boolean;
}

export interface ParsedHistory {
  readonly format: Format;
  readonly fail: FailMeaning;
  readonly nil: NilMeaning;
  /**
   * Number of completed operations that read null, and were therefore interpreted according to
   * `nil`.
   */
  readonly nilReadCount: number;
  readonly operations: Operation[];
  /** Failed operations. They had no effect, and serve only to explain a read of their values. */
  readonly failed?: readonly Operation[];
}

/**
 * Detects the format of a history from its beginning.
 *
 * @throws HistoryError if the format is not recognized.
 */
export function detectFormat(start: string): Format {
  const text = start.replace(/^\uFEFF?(\s|;[^\n]*(\n|$))*/, "");
  if (text === "") throw new HistoryError("the history is empty");
  if (/^(\{\s*\n|\[\s*\{)\s*"/.test(text)) return "json";
  if (/^\{\s*("|\})/.test(text)) return "ndjson";
  if (/^\{\s*:/.test(text)) return /^[^\n]*:key\b/.test(text) ? "porcupine-kv" : "edn";
  // Check the character after the bracket too, because a log line may start with a bracketed time.
  if (/^([[(]\s*([[({#;\])]|$)|#)/.test(text)) return "edn";
  // Porcupine's logs have only a level and a logger. Any other log must get its history's verdict.
  if (/^[A-Z]+\s+[\w.$-]+\s+-/.test(text)) return "porcupine-etcd";
  if (isEventText(text) || containsLoggedEvent(text)) return "jepsen-txt";
  throw new HistoryError(
    `unrecognized format (expected one of ${FORMATS.join(", ")}): the history starts with ${
      JSON.stringify(text.slice(0, 40))
    }`,
    start.slice(0, start.length - text.length).split("\n").length,
  );
}

/**
 * Parses a history from chunks. NDJSON is parsed incrementally; other formats are buffered until
 * `end`.
 */
export class HistoryReader {
  readonly #options: ParseOptions;
  #pending = "";
  #format: Format | undefined;
  #ndjson: NdjsonReader | undefined;

  constructor(options: ParseOptions = {}) {
    this.#options = options;
    this.#format = options.format;
  }

  push(text: string): void {
    if (this.#ndjson !== undefined) {
      this.#ndjson.push(text);
      return;
    }
    this.#pending += text;
    if (this.#format === undefined) {
      if (this.#pending.trim() === "") return;
      // A comment may fill the entire first chunk, so wait for more input if detection fails.
      try {
        this.#format = detectFormat(this.#pending);
      } catch {
        return;
      }
    }
    if (this.#format === "ndjson") this.#startNdjson();
  }

  /**
   * Finishes parsing and returns the history.
   *
   * @throws HistoryError if the history is malformed or has no events.
   */
  end(): ParsedHistory {
    const format = this.#format ??= detectFormat(this.#pending);
    if (format === "ndjson" && this.#ndjson === undefined) this.#startNdjson();
    const fail = this.#fail();
    const reader = this.#ndjson ??
      (format === "json" ? readJson(this.#pending, fail) : build(this.#parseEvents(format), fail));
    const operations = reader.end();
    // A history with events but no operations (only failures or nemesis events) is valid.
    if (reader.isEmpty) throw new HistoryError("the history is empty: it contains no events");
    numberPositions(operations);
    const nil = this.#options.nil ??
      (format === "edn" || format === "jepsen-txt" ? "unknown" : "absent");
    const nilReadCount = applyNil(operations, nil);
    return { format, fail, nil, nilReadCount, operations, failed: reader.failed() };
  }

  #parseEvents(format: Format): Iterable<HistoryEvent> {
    const events = parseEvents(format, this.#pending);
    return this.#options.prefersJepsenFields ? reduceToJepsenFields(events) : events;
  }

  #fail(): FailMeaning {
    return this.#options.fail ??
      (this.#format === "porcupine-etcd" ? "not-equal" : "did-not-happen");
  }

  #startNdjson(): void {
    this.#ndjson = new NdjsonReader(this.#fail());
    this.#ndjson.push(this.#pending.replace(/^\uFEFF/, ""));
    this.#pending = "";
  }
}

/**
 * Parses a complete history.
 *
 * @throws HistoryError with the offending line if the history is malformed.
 */
export function parseHistory(text: string, options: ParseOptions = {}): ParsedHistory {
  const reader = new HistoryReader(options);
  reader.push(text);
  return reader.end();
}

function readJson(text: string, fail: FailMeaning): NdjsonReader {
  const reader = new NdjsonReader(fail);
  for (const { text: form, line } of jsonForms(text.replace(/^\uFEFF/, ""))) {
    reader.pushForm(form, line);
  }
  return reader;
}

function build(events: Iterable<HistoryEvent>, fail: FailMeaning): OperationBuilder {
  const builder = new OperationBuilder(fail);
  for (const event of events) builder.push(event);
  return builder;
}

function parseEvents(format: Format, text: string): Iterable<HistoryEvent> {
  switch (format) {
    case "jepsen-txt":
    case "porcupine-etcd":
      return logEvents(text.replace(/^\uFEFF/, ""));
    case "porcupine-kv":
      return porcupineKvEvents(text);
    default:
      return ednEvents(text);
  }
}

function* ednEvents(text: string): Generator<HistoryEvent> {
  for (const form of new EdnReader(text.replace(/^\uFEFF/, "")).forms()) {
    yield eventFrom(form.value, form.line);
  }
}
