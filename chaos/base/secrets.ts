// Keeps secrets out of reports, which pipelines publish: the values of environment variables and of
// secret flags in a command, and the passwords in URLs.
//
// A hidden value becomes a variable that the runner itself expands (see `shell_split.ts`), even inside
// the quotes of `sh -c`. The command then repeats the run, or fails because the variable is not set.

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
      if (COMPUTED.test(value) || HARMLESS.test(value)) return whole;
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
