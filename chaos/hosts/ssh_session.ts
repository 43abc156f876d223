// One session of the user's own `ssh`, with a POSIX shell at its far end. The session exchanges
// lines, and ends by itself when the host stops answering.

import { type ChildProcess, spawn } from "node:child_process";
import { LINE_PREFIX } from "./protocol.ts";

/**
 * Everything else comes from the user's configuration, the check of host keys included. Nobody can
 * answer a prompt, and `ssh` must exit even if both the runner and the host are gone.
 */
const SSH_OPTIONS = [
  "BatchMode=yes",
  "RequestTTY=no",
  "RemoteCommand=none",
  "ServerAliveInterval=5",
  "ServerAliveCountMax=3",
].flatMap((option) => ["-o", option]);
const ERROR_CHARACTERS_MAX = 1000;

export class SshSession {
  /** Resolves to the reason when the session has ended. */
  readonly ended: Promise<string>;
  /** Receives the host's lines, without their prefix. */
  onLine: (line: string) => void = () => {};
  readonly #child: ChildProcess;
  readonly #end: (reason: string) => void;

  constructor(destination: string) {
    ({ promise: this.ended, resolve: this.#end } = Promise.withResolvers<string>());
    // In a separate session, `ssh` survives the Ctrl-C after which the runner heals the faults.
    const child = this.#child = spawn("ssh", [...SSH_OPTIONS, "--", destination, "sh"], {
      detached: true,
      stdio: ["pipe", "pipe", "pipe"],
    });
    let [partial, errors] = ["", ""];
    child.stdout!.setEncoding("utf8").on("data", (text: string) => {
      const lines = (partial + text).split("\n");
      partial = lines.pop()!;
      for (const line of lines) {
        if (line.startsWith(LINE_PREFIX)) this.onLine(line.slice(LINE_PREFIX.length));
      }
    });
    child.stderr!.setEncoding("utf8").on("data", (text: string) => {
      errors = (errors + text).slice(-ERROR_CHARACTERS_MAX);
    });
    child.stdin!.on("error", () => {});
    child.on("error", (cause) => this.#end(`cannot run ssh (${cause.message})`));
    // `close` may never come, because a master connection of `ControlPersist` can inherit a pipe.
    child.on("exit", () =>
      setTimeout(() => {
        this.#end(errors.trim().split(/\r?\n/).at(-1) || "the connection was closed");
      }, 100));
  }

  /** Sends `data`. Resolves when `ssh` has taken it, or has exited. */
  async send(data: string | Uint8Array): Promise<void> {
    if (!this.#child.stdin!.writable) return;
    await new Promise((done) => this.#child.stdin!.write(data, done));
  }

  /** Ends the host's input, after which the host cleans up and exits. */
  close(): void {
    this.#child.stdin!.end();
  }

  /** Ends the session without the host. */
  abort(reason: string): void {
    this.#end(reason);
    this.#child.kill();
  }
}
