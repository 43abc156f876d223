// Decodes a history as UTF-8, and tolerates invalid bytes outside its operations. On Windows, Jepsen
// writes the system's messages in the local code page. In a value, such bytes could make two
// different values equal.

import { HistoryError } from "./types.ts";

const REPLACEMENT = "\ufffd";
const ADVICE = "the file is neither UTF-8 nor UTF-16: save it as UTF-8";

export class HistoryDecoder {
  readonly #lenient = new TextDecoder();
  readonly #strict = new TextDecoder("utf-8", { fatal: true });
  #hasInvalidBytes = false;

  /** Decodes the next chunk. Without a chunk, it ends the text. */
  decode(chunk?: Uint8Array): string {
    const options = { stream: chunk !== undefined };
    try {
      if (!this.#hasInvalidBytes) this.#strict.decode(chunk, options);
    } catch {
      this.#hasInvalidBytes = true;
    }
    return this.#lenient.decode(chunk, options);
  }

  /** @throws HistoryError if `value`, which was parsed from the text, had an invalid byte. */
  requireIntact(value: unknown, line?: number): void {
    if (this.#hasInvalidBytes && JSON.stringify(value).includes(REPLACEMENT)) {
      throw new HistoryError(ADVICE, line);
    }
  }

  /** Returns a parser's error with the encoding as a possible cause, if the text had invalid bytes. */
  explain(error: unknown): unknown {
    if (!(error instanceof HistoryError) || !this.#hasInvalidBytes) return error;
    if (!error.message.endsWith(ADVICE)) error.message += `. Also, ${ADVICE}`;
    return error;
  }
}
