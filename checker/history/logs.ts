// Parsers for line-oriented history formats: Jepsen's log and `history.txt`
// (`PROCESS :type :f value`, optionally preceded by a time, level and logger), and Porcupine's
// key-value logs (one EDN map per line).

import { EdnReader } from "./edn.ts";
import { eventFrom } from "./events.ts";
import { exactNumber } from "./numbers.ts";
import { HistoryError, type HistoryEvent, type Json } from "./types.ts";

/** Matches an event anywhere in a line. Captures the process, type, function and remainder. */
const EVENT =
  /(?:^|[\s|])(:?[\w.-]+)[\t ]+:(invoke|ok|fail|info)[\t ]+:([\w-]+)(?:[\t ]+(\S.*?))?[\t ]*$/;
/** Matches up to the first tab that is not inside a string. */
const BEFORE_TAB = /^(?:"(?:[^"\\]|\\.)*"|[^\t])*/;
/** Matches the first line of an ordinary log message or of container output. */
const MESSAGE = /\b(?:TRACE|DEBUG|INFO|WARN|WARNING|ERROR|FATAL)\b|^[\w.\/-]+ *\| /;
/** Matches a line whose error is a keyword. Only an error that is text can have further lines. */
const ENDS_WITH_KEYWORD = /\t:[^\s]+$/;
const LOGGER = /\bjepsen\.[\w.-]+/g;
/**
 * The loggers that record events, in older and in current versions of Jepsen. Other loggers may quote
 * events, and those lines are skipped.
 */
const EVENT_LOGGERS: readonly unknown[] = ["jepsen.util", "jepsen.print"];
// deno-lint-ignore no-control-regex -- ANSI colour codes start with ESC
const COLORS = /\x1b\[[\d;]*m/g;

/** Returns whether the text starts with an event in the format of `history.txt`. */
export function isEventText(text: string): boolean {
  return EVENT.exec(text.split("\n", 1)[0]!.trimEnd())?.index === 0;
}

/** Returns whether any line contains an event after a log prefix. */
export function containsLoggedEvent(text: string): boolean {
  return /^[^\n]*[\s|]:?[\w.-]+[\t ]+:(?:invoke|ok|fail|info)[\t ]+:[\w-]/m.test(text);
}

/** Yields the events in lines of the form `PROCESS :type :f value`, separated by tabs or spaces. */
export function* logEvents(text: string): Generator<HistoryEvent> {
  let number = 0;
  /** True after a line that may continue in any format: a log message, or an event's error. */
  let mayContinue = false;
  for (const raw of text.split("\n")) {
    number++;
    const line = raw.replace(COLORS, "").trimEnd();
    if (line === "") continue;
    const match = EVENT.exec(line);
    const logger = (match === null ? line : line.slice(0, match.index)).match(LOGGER)?.at(-1);
    if (match === null || logger !== undefined && !EVENT_LOGGERS.includes(logger)) {
      const startsMessage = MESSAGE.test(line);
      // A stack trace may name the logger's namespace.
      if (EVENT_LOGGERS.includes(logger) && (startsMessage || !mayContinue)) {
        throw new HistoryError(`not an event: ${JSON.stringify(line)}`, number);
      }
      mayContinue ||= startsMessage;
      if (mayContinue) continue;
      throw new HistoryError(
        `expected "PROCESS :type :f value" or a log message: got ${
          JSON.stringify(line.slice(0, 60))
        }`,
        number,
      );
    }
    const [, process, type, f, rest] = match;
    const fields = type === "info" ? {} : parseRest(rest, type!, number);
    mayContinue = (type === "info" || "error" in fields) && !ENDS_WITH_KEYWORD.test(line);
    yield eventFrom(
      {
        process: /^\d+$/.test(process!) ? exactNumber(process!) : process!.replace(/^:/, ""),
        type: type!,
        f: f!,
        ...fields,
      },
      number,
    );
  }
}

/** Parses an event's value, and the error that follows a tab or the value of a failed operation. */
function parseRest(
  text: string | undefined,
  type: string,
  line: number,
): { value: Json; error?: string } {
  if (text === undefined) throw new HistoryError("the value is missing", line);
  const own = BEFORE_TAB.exec(text)![0];
  const reader = new EdnReader(own, line);
  const form = reader.next();
  if (form === undefined || type !== "fail" && reader.next() !== undefined) {
    throw new HistoryError(`expected a single value: got "${own}"`, line);
  }
  const error = text.slice(reader.offset).trim();
  return { value: form.value, ...error !== "" && { error } };
}

/**
 * Yields the events in lines of the form `{:process P, :type :invoke, :f :get, :key "k", :value
 * nil}`.
 */
export function* porcupineKvEvents(text: string): Generator<HistoryEvent> {
  let number = 0;
  for (const line of text.split("\n")) {
    number++;
    if (line.trim() === "") continue;
    const reader = new EdnReader(line, number);
    const form = reader.next();
    if (form === undefined) continue;
    if (reader.next() !== undefined) {
      throw new HistoryError("more than one map on the line", number);
    }
    yield eventFrom(form.value, number);
  }
}
