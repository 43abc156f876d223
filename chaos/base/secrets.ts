// Keeps secrets out of reports, which pipelines publish: the values of environment variables and of
// secret flags in a command, and the passwords in URLs.
//
// A hidden value becomes a variable that the runner itself expands (see `shell_split.ts`), even inside
// the quotes of `sh -c`. The command then repeats the run, or fails because the variable is not set.
// A program may quote such a value in an error, so the process also remembers the values themselves.

import { shellQuote } from "../../src/base/shell_quote.ts";
import { readVariable } from "./environment.ts";

/** A password may contain "@", so the match extends to the last one before the path. */
const URL_PASSWORD = /(:\/\/[^\s:/@"'\\]*:)(?!\$\{?[A-Za-z_]\w*\}?@)[^\s/?#"'\\]+@/g;
const QUERY_PASSWORD = /([?&](?:amp;)?(?:password|passwd|pwd)=)(?!\$)[^\s&"'\\<]+/gi;

const QUOTED = String.raw`'[^']*'|"(?:[^"\\]|\\.)*"`;
const WORD = new RegExp(String.raw`(?:${QUOTED}|\\.|[^\s'"\\])+`, "gs");
const SECRET_FLAG = "--?(token|password|secret)";
/** A value in a script. It ends before a quote that may close an enclosing string. */
const BARE = String.raw`(?:\\.|[^\s'"\\;&|()])`;
const SCRIPT_VALUE = String.raw`(?:${QUOTED})(?:${QUOTED}|${BARE})*|${BARE}+`;
/** An assignment or a secret flag in a script. Unlike an argument, a variable's name is uppercase. */
const SCRIPT_SECRET = new RegExp(
  String
    .raw`(?<=^|[\s'";&|(])(?:([A-Z_][A-Z0-9_]*)=|${SECRET_FLAG}(?:=|[ \t]+(?!-)))(${SCRIPT_VALUE})`,
  "gs",
);

/** Encloses the name of a variable in an unquoted word. No argument can contain it. */
const MARK = "\0";
/** A value that the runner fills in, or that only refers to another variable. */
const HARMLESS = /\{[a-z-]+(:[\w-]+)?\}|^["']?\0\w+\0["']?$/;
/** A value that the shell of a script computes. */
const COMPUTED = /^"?(\$\{?\w+\}?"?$|\$$|\$\(|`)/;

export function hidePasswords(text: string): string {
  return text.replaceAll(URL_PASSWORD, "$1***@").replaceAll(QUERY_PASSWORD, "$1***");
}

/** Removes the quotes of a word, and marks the variables that the runner would expand. */
function unquote(word: string): string {
  const expand = (text: string, escape: RegExp) =>
    text.replaceAll(
      new RegExp(String.raw`${escape.source}|\$([A-Za-z_]\w*)|\$\{([A-Za-z_]\w*)\}`, "gs"),
      (_, escaped, name, braced) => escaped ?? MARK + (name ?? braced) + MARK,
    );
  return word.replaceAll(new RegExp(String.raw`${QUOTED}|(?:\\.|[^'"])+`, "gs"), (part) => {
    if (part[0] === "'") return part.slice(1, -1);
    return part[0] === '"' ? expand(part.slice(1, -1), /\\(["\\$`])/) : expand(part, /\\(.)/);
  });
}

/** Reverses `unquote`. */
function quote(text: string): string {
  return text.split(MARK).map((part, i) => {
    if (i % 2 === 1) return `$${part}`;
    // Text after a variable must not extend its name.
    return part === "" ? "" : i > 0 && shellQuote(part) === part ? `'${part}'` : shellQuote(part);
  }).join("");
}

/** Hides the secrets in the commands of one run. Different values get different variables. */
export class SecretHider {
  /** The hidden values, by their variable. */
  readonly #values = new Map<string, string>();
  /** The value of each variable and secret flag, with its name, even if it only refers to another. */
  readonly seen: [name: string, value: string][] = [];

  /** Replaces each `NAME=value` with `NAME=$NAME`, and `--token value` with `--token $TOKEN`. */
  hide(command: string): string {
    const [prefix = ""] = /^[\w-]+:/.exec(command) ?? [];
    let previous = "";
    let isLeading = true;
    return prefix + command.slice(prefix.length).replaceAll(WORD, (word) => {
      const text = unquote(word);
      const hidden = this.#hideWord(text, previous, isLeading, word);
      // A slash separates the two commands of a `--fault`.
      isLeading = word === "/" || isLeading && /^[A-Za-z_]\w*=/.test(text);
      previous = text;
      return hidden === text ? word : quote(hidden);
    });
  }

  #hideWord(text: string, previous: string, isLeading: boolean, quoted: string): string {
    const [, flag] = new RegExp(`^${SECRET_FLAG}$`).exec(previous) ?? [];
    if (flag !== undefined && !text.startsWith("--") && quoted !== "/") {
      return this.#hideValue(flag.toUpperCase(), text);
    }
    const [start, name, inlineFlag] =
      new RegExp(String.raw`^(?:([A-Za-z_]\w*)|${SECRET_FLAG})=`).exec(text) ?? [];
    const isVariable = name !== undefined && (isLeading || name === name.toUpperCase());
    // A script may start with an assignment too, but then the quotes enclose its name.
    const isScript = /^['"]/.test(quoted) && /\s/.test(text) &&
      !/^(env|-e|--env|[A-Z_]\w*=.*)$/s.test(previous);
    if (inlineFlag !== undefined || isVariable && (isLeading || !isScript)) {
      return start + this.#hideValue(name ?? inlineFlag!.toUpperCase(), text.slice(start!.length));
    }
    return this.#hideInScript(text);
  }

  #hideInScript(script: string): string {
    return script.replaceAll(SCRIPT_SECRET, (whole, name, flag, value: string) => {
      if (COMPUTED.test(value) || HARMLESS.test(value)) {
        this.seen.push([name ?? flag, value.replaceAll(/["']/g, "")]);
        return whole;
      }
      // The value keeps its quotes, because the runner inserts it as text.
      const mark = /^['"]/.exec(value)?.[0] ?? (value.includes("\\") ? "'" : "");
      const variable = this.#hideValue(
        name ?? flag.toUpperCase(),
        value.replace(/^(['"])(.*)\1$/s, "$2"),
      );
      return whole.slice(0, -value.length) + mark + variable + mark;
    });
  }

  #hideValue(name: string, value: string): string {
    this.seen.push([name, value]);
    if (value === "" || HARMLESS.test(value)) return value;
    for (let number = 1;; number++) {
      const variable = number === 1 ? name : `${name}_${number}`;
      // A variable such as PATH is set already, and would silently supply another value.
      if ((this.#values.get(variable) ?? readVariable(variable) ?? value) !== value) continue;
      this.#values.set(variable, value);
      return MARK + variable + MARK;
    }
  }
}

/** Returns one command without its secrets. */
export function hideVariables(command: string): string {
  return new SecretHider().hide(command);
}

/** The names of variables and flags that certainly hold a secret. */
const SECRET_NAME = /token|pass|secret|key|auth|credential/i;
/**
 * Least length of a value that is hidden in other text, by whether its name is a secret's. Shorter
 * values, such as those of `DEBUG=1` or `LOG=info`, occur by chance.
 */
const CHARACTERS_MIN = { certain: 4, possible: 6 };
/** Length from which the start of a certain secret is hidden too, because quotations are cut. */
const START_CHARACTERS = 8;

/** The secrets of this process's commands, each with the length of its start that gives it away. */
const secrets = new Map<string, number>();

function expandVariables(text: string): string {
  return text.replaceAll(
    /\0(\w+)\0|\$\{?([A-Za-z_]\w*)\}?/g,
    (whole, marked, name) => readVariable(marked ?? name) ?? whole,
  );
}

function rememberValue(value: string, isCertain: boolean): void {
  if (value.length < CHARACTERS_MIN[isCertain ? "certain" : "possible"]) return;
  const encoded = encodeURIComponent(value.toWellFormed());
  for (const form of [value, JSON.stringify(value).slice(1, -1), encoded]) {
    const telling = Math.min(form.length, isCertain ? START_CHARACTERS : Infinity);
    secrets.set(form, Math.min(telling, secrets.get(form) ?? Infinity));
  }
}

/** Makes `hideSecrets` hide the values that a report would hide in `commands`. */
export function rememberSecrets(commands: readonly string[]): void {
  const hider = new SecretHider();
  for (const command of commands) {
    hider.hide(command);
    const expanded = expandVariables(command);
    for (const pattern of [URL_PASSWORD, QUERY_PASSWORD]) {
      for (const [whole, start] of expanded.matchAll(pattern)) {
        rememberValue(whole.slice(start!.length).replace(/@$/, ""), true);
      }
    }
  }
  for (const [name, value] of hider.seen) {
    for (const form of [value, expandVariables(value)]) {
      const isReference = /^\$\{?\w+\}?$/.test(form) || HARMLESS.test(form);
      if (!isReference) rememberValue(form, SECRET_NAME.test(name));
    }
  }
}

/** Hides the remembered secrets and all passwords of URLs in an error, a log or other free text. */
export function hideSecrets(text: string): string {
  const ranges: [from: number, to: number][] = [];
  for (const [secret, telling] of secrets) {
    const start = secret.slice(0, telling);
    for (let from = text.indexOf(start); from >= 0; from = text.indexOf(start, from + telling)) {
      let to = from + telling;
      while (to < text.length && text[to] === secret[to - from]) to++;
      ranges.push([from, to]);
    }
  }
  // Two secrets may overlap, as tokens with the same prefix do.
  let [hidden, end] = ["", 0];
  for (const [from, to] of ranges.sort(([a], [b]) => a - b)) {
    if (from >= end) hidden += `${text.slice(end, from)}***`;
    end = Math.max(end, to);
  }
  return hidePasswords(hidden + text.slice(end));
}
