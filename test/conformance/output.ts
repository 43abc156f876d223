// Output buffer for conformance script commands. Supports indentation, and is silenced by the log
// level NONE.

const LEVELS = ["DEBUG", "INFO", "WARN", "ERROR", "FATAL", "NONE"];

export class Output {
  #text = "";
  #level = 0;

  /** Output since the last `reset`. */
  get text(): string {
    return this.#text;
  }

  reset(): void {
    this.#text = "";
  }

  print(text: string): void {
    if (LEVELS[this.#level] !== "NONE") this.#text += text;
  }

  printLine(text: string): void {
    this.print(text + "\n");
  }

  /** Prints an error regardless of the log level. */
  printError(text: string): void {
    this.#text += text;
  }

  /** Sets the log level by name. Returns false if the name is unknown. */
  setLevel(name: string): boolean {
    const level = LEVELS.indexOf(name.toUpperCase());
    if (level < 0) return false;
    this.#level = level;
    return true;
  }

  /** Runs `work` and restores the log level afterwards. */
  keepingLevel(work: () => void): void {
    const level = this.#level;
    try {
      work();
    } finally {
      this.#level = level;
    }
  }

  /** Runs `work` and indents its output by two spaces. */
  indented(work: () => void): void {
    const outer = this.#text;
    this.#text = "";
    work();
    const lines = this.#text.split("\n");
    if (lines.at(-1) === "") lines.pop();
    this.#text = outer + lines.map((line) => `  ${line}\n`).join("");
  }
}

/** Names accepted by `setLevel`. */
export const LEVEL_NAMES: readonly string[] = LEVELS;
