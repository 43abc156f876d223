// Runs the CLI in-process with fake standard streams and signals, and captures its output.

import type { Io, Output, Signal } from "../../src/cli/io.ts";
import { runCommandLine } from "../../src/cli/program.ts";

export interface RunInit {
  readonly stdin?: string | Uint8Array<ArrayBuffer>;
  readonly env?: Readonly<Record<string, string>>;
  /** Whether to simulate a terminal of 100 columns and 30 rows. */
  readonly terminal?: boolean;
  readonly stdinIsTerminal?: boolean;
  /** Callback for each write to standard output. Returning true sends SIGINT. */
  readonly onOutput?: (text: string) => boolean;
  /** Callback for each write to standard error. */
  readonly onNote?: (text: string) => void;
  /** Callback that receives a function for sending signals to the command. */
  readonly onStart?: (send: (signal: Signal) => void) => void;
}

export interface RunEnd {
  readonly code: number;
  readonly out: string;
  readonly outBytes: Uint8Array;
  readonly err: string;
}

function recorded(
  terminal: boolean,
  chunks: Uint8Array[],
  onWrite?: (text: string) => void,
): Output {
  return {
    isTerminal: terminal,
    columns: () => 100,
    rows: () => 30,
    write: (data) => {
      const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data.slice();
      chunks.push(bytes);
      onWrite?.(new TextDecoder().decode(bytes));
    },
  };
}

/** Runs a command line to completion. */
export async function run(args: readonly string[], init: RunInit = {}): Promise<RunEnd> {
  const { stdin = "", env = {}, terminal = false, onOutput, onStart } = init;
  const out: Uint8Array[] = [];
  const err: Uint8Array[] = [];
  const listeners = new Set<(signal: Signal) => void>();
  const send = (signal: Signal) => {
    for (const listener of [...listeners]) listener(signal);
  };
  const io: Io = {
    out: recorded(terminal, out, (text) => {
      if (onOutput?.(text)) send("SIGINT");
    }),
    err: recorded(terminal, err, init.onNote),
    stdin: () => new Blob([stdin]).stream(),
    stdinIsTerminal: init.stdinIsTerminal ?? false,
    env: (name) => env[name],
    onSignal: (signals, callback) => {
      const listener = (signal: Signal) => signals.includes(signal) && callback(signal);
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    onKey: () => undefined,
  };
  onStart?.(send);
  const code = await runCommandLine(args, io);
  const outBytes = new Uint8Array(await new Blob(out as BlobPart[]).arrayBuffer());
  return {
    code,
    out: new TextDecoder().decode(outBytes),
    outBytes,
    err: await new Blob(err as BlobPart[]).text(),
  };
}
