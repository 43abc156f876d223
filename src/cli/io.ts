// Abstraction over standard streams, environment and signals, so that tests can run commands
// in-process. A failed write fails the command, except that output to a closed pipe is dropped.

import fs from "node:fs";

/** An output stream. */
export interface Output {
  readonly isTerminal: boolean;
  columns(): number;
  rows(): number;
  /** Whether the pipe's reader has exited (`kv scan | head`). Further writes are dropped. */
  readonly isClosed?: boolean;
  /** Writes all of `data`. Throws `OutputError` on failure. */
  write(data: string | Uint8Array): void;
}

/** Some or all of the output could not be written. */
export class OutputError extends Error {
  override readonly name = "OutputError";
}

/** The POSIX signals that commands can handle. */
export type Signal = "SIGINT" | "SIGQUIT" | "SIGTERM" | "SIGHUP" | "SIGUSR1" | "SIGUSR2";

export interface Io {
  readonly out: Output;
  readonly err: Output;
  stdin(): ReadableStream<Uint8Array>;
  readonly stdinIsTerminal: boolean;
  env(name: string): string | undefined;
  /**
   * Replaces the default action of those of the signals that the system has. Returns a function
   * that removes the handler.
   */
  onSignal(signals: readonly Signal[], callback: (signal: Signal) => void): () => void;
  /** Reports key presses. Returns a function that stops this, or undefined without a terminal. */
  onKey(callback: (key: string) => void): (() => void) | undefined;
}

const COLUMNS_DEFAULT = 80;
const ROWS_DEFAULT = 24;
/** Wait before retrying a write to a full non-blocking pipe. */
const FULL_PIPE_WAIT_MS = 5;
/** Size up to which a pipe takes a write whole or not at all: `PIPE_BUF`. */
const ATOMIC_WRITE_BYTES = Deno.build.os === "linux" ? 4096 : 512;
const encoder = new TextEncoder();

interface FileLike {
  writeSync(bytes: Uint8Array): number;
  isTerminal(): boolean;
}

/** Wraps a file or standard stream as an {@linkcode Output}. */
export function outputTo(file: FileLike): Output {
  let closed = false;
  return {
    isTerminal: file.isTerminal(),
    columns: () => consoleSize().columns,
    rows: () => consoleSize().rows,
    get isClosed() {
      return closed;
    },
    write: (data) => {
      const bytes = typeof data === "string" ? encoder.encode(data) : data;
      for (let written = 0; written < bytes.length && !closed;) {
        try {
          written += file.writeSync(bytes.subarray(written));
        } catch (cause) {
          const { code } = cause as { code?: string };
          if (cause instanceof Deno.errors.BrokenPipe || code === "EPIPE") closed = true;
          else if (cause instanceof Deno.errors.WouldBlock || code === "EAGAIN") {
            waitSync(FULL_PIPE_WAIT_MS);
          } else {
            throw new OutputError(`Cannot write the output: ${osErrorMessage(cause)}`, {
              cause,
            });
          }
        }
      }
    },
  };
}

/**
 * Returns standard output. When a non-blocking pipe fills up in the middle of a write, the runtime
 * throws without telling how much it has written, and a retry would repeat that part. A pipe
 * therefore gets only atomic writes, which also bypass the line buffer of `Deno.stdout`.
 */
function openStandardOutput(): FileLike {
  const info = Deno.build.os === "windows" ? undefined : fs.fstatSync(1);
  if (!info?.isFIFO() && !info?.isSocket()) return Deno.stdout;
  return {
    isTerminal: () => false,
    writeSync: (bytes) => fs.writeSync(1, bytes.subarray(0, ATOMIC_WRITE_BYTES)),
  };
}

/** Wraps standard error. Write errors are ignored because there is nowhere to report them. */
function messagesTo(file: FileLike): Output {
  const output = outputTo(file);
  return {
    ...output,
    isClosed: false,
    write: (data) => {
      try {
        output.write(data);
      } catch (cause) {
        if (!(cause instanceof OutputError)) throw cause;
      }
    },
  };
}

function waitSync(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}

/** Returns an error's message without the "(os error N)" suffix. */
export function osErrorMessage(cause: unknown): string {
  const message = cause instanceof Error ? cause.message : String(cause);
  return message.replace(/ \(os error \d+\)/, "");
}

function consoleSize(): { columns: number; rows: number } {
  try {
    return Deno.consoleSize();
  } catch {
    return { columns: COLUMNS_DEFAULT, rows: ROWS_DEFAULT };
  }
}

function existsHere(signal: Signal): boolean {
  return Deno.build.os !== "windows" || !signal.startsWith("SIGUSR");
}

/** Returns the {@linkcode Io} of the current process. */
export function processIo(): Io {
  return {
    out: outputTo(openStandardOutput()),
    err: messagesTo(Deno.stderr),
    stdin: () => Deno.stdin.readable,
    stdinIsTerminal: Deno.stdin.isTerminal(),
    env: (name) => Deno.env.get(name),
    onSignal: (signals, callback) => {
      const listeners = signals.filter(existsHere).map((signal) =>
        [signal, () => callback(signal)] as const
      );
      for (const [signal, listener] of listeners) Deno.addSignalListener(signal, listener);
      return () => {
        for (const [signal, listener] of listeners) Deno.removeSignalListener(signal, listener);
      };
    },
    onKey: (callback) => {
      if (!Deno.stdin.isTerminal()) return undefined;
      Deno.stdin.setRaw(true);
      const reader = Deno.stdin.readable.getReader();
      const decoder = new TextDecoder();
      (async () => {
        for (;;) {
          const { done, value } = await reader.read();
          if (done) return;
          callback(decoder.decode(value));
        }
      })().catch(() => {});
      return () => {
        reader.cancel().catch(() => {});
        try {
          Deno.stdin.setRaw(false);
        } catch {
          // The terminal has been closed.
        }
      };
    },
  };
}
