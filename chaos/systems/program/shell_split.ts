// Shell-style word splitting (POSIX.1-2017, Shell Command Language 2.2 and 2.6), with quotes,
// backslashes, leading `NAME=value`, `$NAME` and `~`. No shell is run, so unquoted operators and
// globs are rejected.

/** A command line that cannot be run. */
export class CommandLineError extends Error {
  override name = "CommandLineError";
}

export interface CommandWords {
  readonly env: Readonly<Record<string, string>>;
  /** The program, followed by its arguments. Never empty. */
  readonly words: readonly string[];
}

const ASSIGNMENT = /^([A-Za-z_]\w*)=/;
const VARIABLE = /^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})/;
const OPERATORS = "|&;<>()`*?";

class Splitter {
  readonly #text: string;
  readonly #variable: (name: string) => string | undefined;
  readonly words: string[] = [];
  #at = 0;
  #word: string | undefined;

  constructor(text: string, variable: (name: string) => string | undefined) {
    this.#text = text;
    this.#variable = variable;
  }

  split(): readonly string[] {
    while (this.#at < this.#text.length) {
      const character = this.#text[this.#at]!;
      if (/\s/.test(character)) this.#endWord();
      else if (character === "'") this.#add(this.#until("'"));
      else if (character === '"') this.#quoted();
      else if (character === "\\") this.#add(this.#text[++this.#at] ?? "");
      else if (character === "$") this.#expand();
      else if (character === "~" && this.#word === undefined) this.#home();
      else if (OPERATORS.includes(character)) {
        throw new CommandLineError(
          `${character} needs a shell: wrap the command in sh -c '…', or quote ${character}`,
        );
      } else this.#add(character);
      this.#at++;
    }
    this.#endWord();
    return this.words;
  }

  #add(text: string): void {
    this.#word = (this.#word ?? "") + text;
  }

  #endWord(): void {
    if (this.#word !== undefined) this.words.push(this.#word);
    this.#word = undefined;
  }

  /** Returns the text up to the closing `quote` and leaves the cursor on that quote. */
  #until(quote: string): string {
    const end = this.#text.indexOf(quote, this.#at + 1);
    if (end < 0) throw new CommandLineError(`a ${quote} is not closed: ${this.#text}`);
    const inside = this.#text.slice(this.#at + 1, end);
    this.#at = end;
    return inside;
  }

  #quoted(): void {
    this.#add("");
    for (this.#at++; this.#text[this.#at] !== '"'; this.#at++) {
      const character = this.#text[this.#at];
      if (character === undefined) throw new CommandLineError(`a " is not closed: ${this.#text}`);
      const next = this.#text[this.#at + 1];
      if (character === "\\" && next !== undefined && '"\\$`'.includes(next)) {
        this.#add(next);
        this.#at++;
      } else if (character === "$") this.#expand();
      else this.#add(character);
    }
  }

  /**
   * Expands a variable without splitting its value. Leaves the cursor on the reference's last
   * character.
   */
  #expand(): void {
    const found = VARIABLE.exec(this.#text.slice(this.#at));
    if (found === null) return this.#add("$");
    const name = (found[1] ?? found[2])!;
    const value = this.#variable(name);
    if (value === undefined) {
      throw new CommandLineError(`the environment variable ${name} is not set`);
    }
    this.#add(value);
    this.#at += found[0].length - 1;
  }

  #home(): void {
    const next = this.#text[this.#at + 1];
    const isHome = next === undefined || next === "/" || /\s/.test(next);
    this.#add(isHome ? this.#variable("HOME") ?? "~" : "~");
  }
}

/**
 * Splits a command line into environment assignments and arguments.
 *
 * @param variable looks up an environment variable
 * @throws CommandLineError
 */
export function shellSplit(
  text: string,
  variable: (name: string) => string | undefined,
): CommandWords {
  const words = [...new Splitter(text, variable).split()];
  const env: Record<string, string> = {};
  for (let found = ASSIGNMENT.exec(words[0] ?? ""); found !== null;) {
    env[found[1]!] = words.shift()!.slice(found[0].length);
    found = ASSIGNMENT.exec(words[0] ?? "");
  }
  if (words.length === 0 || words[0] === "") {
    throw new CommandLineError("it names no program");
  }
  return { env, words };
}
