// Formats the `kv` commands that a tool suggests, so that they can be pasted into bash or zsh.

import { utf8Bytes } from "../base/bytes.ts";
import { shellQuote } from "../base/shell_quote.ts";
import type { GlobalOptions } from "./context.ts";
import { decodeLatin1, printable } from "./format.ts";
import { encodeBase64Url } from "../base/base64url.ts";

/** Flags by name. A flag with `true` has no value, and a flag with an array is repeated. */
export type Flags = Readonly<
  Record<string, string | number | boolean | readonly string[] | undefined>
>;

/** Quotes a word for both shells, and escapes its control characters. */
export function quoteWord(word: string): string {
  if (printable(word) === word) return shellQuote(word);
  // A terminal would obey a control character instead of showing it.
  const escape = (byte: number) => `\\x${byte.toString(16).padStart(2, "0")}`;
  return `$'${word.replace(/[^\w./ -]+/g, (part) => [...utf8Bytes(part)].map(escape).join(""))}'`;
}

/**
 * Converts the keys of one command, which have one character per byte, to arguments. `key64` tells
 * that they are base64url, because a terminal would not show every character of one of them.
 */
export function encodeKeyWords(keys: readonly string[]): { words: string[]; key64: boolean } {
  const texts = keys.map(decodeLatin1);
  if (texts.every((text): text is string => typeof text === "string" && printable(text) === text)) {
    return { words: texts, key64: false };
  }
  return { words: keys.map((key) => encodeBase64Url(key)), key64: true };
}

/** Returns the flags with which another command reaches the same cluster. */
export function listConnectionFlags({ endpoints, tokenFile, ca }: GlobalOptions): Flags {
  return { "-e": endpoints, "--token-file": tokenFile, "--ca": ca };
}

/** Formats a command line. No argument or value is mistaken for a flag. */
export function formatCommand(name: string, args: readonly string[], flags: Flags = {}): string {
  const options = Object.entries(flags).flatMap(([flag, given]) => {
    if (typeof given === "boolean" || given === undefined) return given ? [flag] : [];
    return [given].flat().map(String)
      .flatMap((value) => value.startsWith("-") ? [`${flag}=${value}`] : [flag, value]);
  });
  const hasDash = args.some((arg) => arg.startsWith("-"));
  const words = hasDash ? [...options, "--", ...args] : [...args, ...options];
  return ["kv", name, ...words.map(quoteWord)].join(" ");
}
