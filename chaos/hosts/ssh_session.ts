// Runs a POSIX shell on a remote host through the user's `ssh`, and exchanges lines with it. The
// session closes automatically if the host stops responding.

import { type ChildProcess, spawn } from "node:child_process";
import { LINE_PREFIX } from "./protocol.ts";

/**
 * Options that disable prompts, and make `ssh` exit even if both the runner and the host have died.
 * All other settings, including host key verification, come from the user's configuration.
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
  /** Resolves when the session closes, with the reason. */
  readonly ended: Promise<string>;
  /** Receives the host's lines, without their prefix. */
  onLine: (line: string) => void = () => {};
  readonly #child: ChildProcess;
  readonly #end: (reason: string) => void;

  constructor(destination: string) {
    ({ promise: this.ended, resolve: this.#end } = Promise.withResolvers<string>());
    // A detached `ssh` survives Ctrl-C, so the runner can still use it to heal the faults.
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
    // `close` may never fire, because a `ControlPersist` master connection can inherit a pipe.
    child.on("exit", () =>
      setTimeout(() => {
        this.#end(errors.trim().split(/\r?\n/).at(-1) || "the connection was closed");
      }, 100));
  }

  /** Sends `data`. Resolves when `ssh` has accepted it or has exited. */
  async send(data: string | Uint8Array): Promise<void> {
    if (!this.#child.stdin!.writable) return;
    await new Promise((done) => this.#child.stdin!.write(data, done));
  }

  /** Closes the remote shell's input, which makes it clean up and exit. */
  close(): void {
    this.#child.stdin!.end();
  }

  /** Kills `ssh` without waiting for the host. */
  abort(reason: string): void {
    this.#end(reason);
    this.#child.kill();
  }
}
