// Implements `Log` as JSON lines on standard error. A disabled level costs one comparison.

import { escapeControls } from "../../base/control_characters.ts";
import type { Log, LogFields, LogLevel } from "../ports.ts";

const RANKS: Record<LogLevel, number> = { debug: 0, info: 1, warn: 2, error: 3 };
const encoder = new TextEncoder();

function writeLine(line: string): void {
  const bytes = encoder.encode(line);
  try {
    let written = 0;
    while (written < bytes.length) written += Deno.stderr.writeSync(bytes.subarray(written));
  } catch {
    // The reader of the pipe has exited. The node keeps running without a log.
  }
}

/** Logger that writes `{time, level, message, ...fields}` for messages at or above `level`. */
export class DenoLog implements Log {
  readonly #level: LogLevel;
  readonly #fields: Record<string, unknown>;
  readonly #write: (line: string) => void;

  constructor(
    level: LogLevel,
    fields: Record<string, unknown> = {},
    write: (line: string) => void = writeLine,
  ) {
    this.#write = write;
    this.#level = level;
    this.#fields = fields;
  }

  log(level: LogLevel, message: string, fields: LogFields): void {
    if (RANKS[level] < RANKS[this.#level]) return;
    const time = new Date().toISOString();
    const line = JSON.stringify({ time, level, message, ...this.#fields, ...fields });
    this.#write(`${escapeControls(line)}\n`);
  }

  with(fields: Record<string, unknown>): Log {
    return new DenoLog(this.#level, { ...this.#fields, ...fields }, this.#write);
  }
}
