// Implements `NodeControl` for a node on a host, so that the nemeses treat it as any other node. The
// node's log arrives while it runs, and so survives the loss of its host.

import { Buffer } from "node:buffer";
import { appendFileSync } from "node:fs";
import { choosePrivateMode } from "../../src/platform/private_files.ts";
import type { Command, NodeControl } from "../systems/node_process.ts";
import type { Host } from "./host.ts";

export class RemoteProcess implements NodeControl {
  lastWords = "";
  readonly #host: Host;
  readonly #onOwnEnd: (code: number) => void;
  /** The command of the current process. It tells that process from its successor. */
  #started: Command | undefined;
  /** True after the run. Its abandoned nemeses must not reach the next run's node on this host. */
  #isClosed = false;

  constructor(host: Host, logFile: string, onOwnEnd: (code: number) => void) {
    this.#host = host;
    this.#onOwnEnd = onOwnEnd;
    appendFileSync(logFile, "", { mode: choosePrivateMode(logFile) });
    host.onNodeEvent = (event) => {
      if (event.kind === "log") appendFileSync(logFile, Buffer.from(event.data, "base64"));
      else this.#onExit(event.code, event.lastWords);
    };
  }

  get running(): boolean {
    return this.#started !== undefined && this.#host.loss === undefined;
  }

  start(command: Command): void {
    if (this.running || this.#isClosed) return;
    this.#started = { ...command };
    this.#host.call("start", command).catch((cause) => {
      if (this.#host.loss === undefined) this.#onExit(-1, cause.message);
    });
  }

  async kill(): Promise<void> {
    if (this.#isClosed) return;
    await this.#awaitEnd(this.#host.call("kill")).catch((cause) => {
      // A lost host stops its node by itself.
      if (this.#host.loss === undefined) throw cause;
    });
  }

  async terminate(timeoutMs: number): Promise<number> {
    return this.#isClosed ? -1 : await this.#awaitEnd(this.#host.call("terminate", timeoutMs));
  }

  async pause(): Promise<void> {
    if (!this.#isClosed) await this.#host.call("pause");
  }

  resume(): void {
    // The call fails only if the host is lost, which ends the run.
    if (!this.#isClosed) this.#host.call("resume").catch(() => {});
  }

  close(): void {
    this.#isClosed = true;
  }

  async #awaitEnd<Result>(ending: Promise<Result>): Promise<Result> {
    const started = this.#started;
    try {
      return await ending;
    } finally {
      if (this.#started === started) this.#started = undefined;
    }
  }

  #onExit(code: number, lastWords: string): void {
    this.#started = undefined;
    this.lastWords = lastWords;
    this.#onOwnEnd(code);
  }
}
