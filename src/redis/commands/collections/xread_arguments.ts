// Argument parser for XREAD and XREADGROUP: the streams and their start IDs, the consumer group,
// COUNT and BLOCK.

import type { Key } from "../../../store/types.ts";
import { syntaxError } from "../../errors.ts";
import { parseInteger, parseIntegerAtLeast } from "../arguments.ts";
import { CommandError } from "../../../redis_data/command_error.ts";

/** Options that may precede STREAMS, with the number of arguments that each takes. */
const OPTIONS: Readonly<Record<string, number>> = { BLOCK: 1, COUNT: 1, GROUP: 2, NOACK: 0 };

/** Returns the index of an option or of STREAMS, or undefined if the request lacks it. */
function indexOfOption(words: readonly string[], name: string): number | undefined {
  for (let at = 1; at < words.length; at++) {
    const option = words[at].toUpperCase();
    if (option === name) return at;
    if (option === "STREAMS") return undefined;
    at += OPTIONS[option] ?? 0;
  }
  return undefined;
}

export interface Consumer {
  readonly groupName: string;
  readonly name: string;
}

export interface StreamReadOptions {
  readonly streams: readonly { readonly key: Key; readonly after: string }[];
  /** Maximum number of entries per stream. */
  readonly countMax: number;
  /** BLOCK timeout; undefined if the command does not block. */
  readonly timeoutMs: number | undefined;
  /** Group and consumer; undefined for XREAD. */
  readonly consumer: Consumer | undefined;
  /** Whether delivered entries stay pending until XACK. NOACK makes it false. */
  readonly staysPending: boolean;
}

/** Parses a BLOCK timeout. Zero becomes `Infinity`. Throws `CommandError`. */
function parseTimeoutMs(text: string): number {
  const ms = parseIntegerAtLeast(text, -Infinity, "timeout is not an integer or out of range");
  if (ms < 0) throw new CommandError("ERR timeout is negative");
  return ms === 0 ? Infinity : ms;
}

/** Parses an XREAD or XREADGROUP request. Throws `CommandError`. */
export function parseXreadArguments(words: readonly string[]): StreamReadOptions {
  const isForGroup = words[0] === "xreadgroup";
  const onlyForGroup = (option: string) => {
    if (isForGroup) return;
    throw new CommandError(
      `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`,
    );
  };
  let countMax = 0;
  let timeoutMs: number | undefined;
  let consumer: Consumer | undefined;
  let staysPending = true;
  let at = 1;
  for (; at < words.length; at++) {
    const option = words[at].toUpperCase();
    const more = words.length - 1 - at;
    if (option === "STREAMS" && more > 0) break;
    if (option === "BLOCK" && more > 0) timeoutMs = parseTimeoutMs(words[++at]);
    else if (option === "COUNT" && more > 0) countMax = parseInteger(words[++at]);
    else if (option === "GROUP" && more > 1) {
      onlyForGroup(option);
      consumer = { groupName: words[++at], name: words[++at] };
    } else if (option === "NOACK") {
      onlyForGroup(option);
      staysPending = false;
    } else throw syntaxError();
  }
  const named = words.slice(at + 1);
  if (named.length % 2 !== 0) {
    throw new CommandError(
      "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
    );
  }
  if (named.length === 0) throw syntaxError();
  if (isForGroup && consumer === undefined) {
    throw new CommandError("ERR Missing GROUP option for XREADGROUP");
  }
  const count = named.length / 2;
  const streams = named.slice(0, count).map((key, i) => ({ key, after: named[count + i] }));
  return {
    streams,
    countMax: countMax > 0 ? countMax : Infinity,
    timeoutMs,
    consumer,
    staysPending,
  };
}

/** Returns whether the request has the BLOCK option. */
export function hasBlockOption(words: readonly string[]): boolean {
  return indexOfOption(words, "BLOCK") !== undefined;
}

export function extractStreamKeys(words: readonly string[]): readonly Key[] {
  const at = indexOfOption(words, "STREAMS");
  return at === undefined ? [] : words.slice(at + 1, at + 1 + (words.length - at - 1) / 2);
}
