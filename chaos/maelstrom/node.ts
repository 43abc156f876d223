// Process of a Maelstrom node. It reads messages from stdin and writes messages to stdout, one per
// line. Its stderr is its log.

import type { ChildProcess } from "node:child_process";
import { ProgramProcess } from "../systems/program/process.ts";
import { LineSplitter } from "./line_splitter.ts";

/** Size of unread input above which further messages to the node are dropped. */
const UNREAD_BYTES_MAX = 64 * 1024 * 1024;

export class MessageProcess extends ProgramProcess {
  /** Called with each line on stdout. */
  onLine: (line: string) => void = () => {};
  /** Called when stdout cannot be split into lines. */
  onFault: (text: string) => void = () => {};
  /** Called with each chunk on stderr. */
  onLog: (chunk: Uint8Array) => void = () => {};
  #cutter: LineSplitter | undefined;

  /** Size of the unterminated line on stdout. */
  get unendedBytes(): number {
    return this.#cutter?.restBytes ?? 0;
  }

  protected override listen(child: ChildProcess): void {
    const cutter = this.#cutter = new LineSplitter((line) => this.onLine(line));
    child.stdout!.on("data", (chunk: Uint8Array) => {
      try {
        cutter.push(chunk);
      } catch (cause) {
        this.onFault(cause instanceof Error ? cause.message : String(cause));
        child.stdout!.destroy();
      }
    });
    child.stdout!.on("error", () => {});
    child.stderr!.on("data", (chunk: Uint8Array) => {
      this.log.write(chunk);
      this.onLog(chunk);
    });
    child.stderr!.on("error", () => {});
  }

  /** Writes a line to stdin. Returns false if stdin is closed or has too much unread input. */
  send(line: string): boolean {
    const stdin = this.child?.stdin;
    if (stdin === undefined || stdin === null || stdin.destroyed) return false;
    if (stdin.writableLength > UNREAD_BYTES_MAX) return false;
    stdin.write(`${line}\n`);
    return true;
  }
}
