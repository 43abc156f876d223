// The runner's connection to the agent on one host. A host is lost when its session ends or its
// heartbeats stop, and every call then rejects.

import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { locateFolder, startAgent } from "./bootstrap.ts";
import {
  type AgentMessage,
  HEARTBEAT_MS,
  type HostFacts,
  MISSED_HEARTBEATS_MAX,
  type NodeEvent,
  type Operations,
} from "./protocol.ts";
import { SshSession } from "./ssh_session.ts";

/** Size of one message of an upload. The heartbeats wait behind it, even on a slow link. */
const CHUNK_BYTES = 256 * 1024;

export class Host {
  /** The host's name for `ssh`. */
  readonly destination: string;
  /** The agent's folder on the host. */
  readonly folder: string;
  /** True if the runner sees that folder too, because it shares a file system with the host. */
  isFolderShared = false;
  facts!: HostFacts;
  /** Why the host was lost, and when it was last heard, on the clock `performance.now()`. */
  loss: { readonly reason: string; readonly atMs: number } | undefined;
  onNodeEvent: (event: NodeEvent) => void = () => {};
  /** The source of each file that has been uploaded permanently, by its path. */
  readonly installed = new Map<string, string>();
  readonly #session: SshSession;
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;

  private constructor(destination: string, id: string) {
    this.destination = destination;
    this.folder = locateFolder(id);
    this.#session = new SshSession(destination);
  }

  /** Starts an agent on `destination`. Rejects with what the host lacks. */
  static async connect(destination: string, signal?: AbortSignal): Promise<Host> {
    signal?.throwIfAborted();
    const id = randomBytes(8).toString("hex");
    const host = new Host(destination, id);
    const abort = () => host.#session.abort("the runner was interrupted");
    signal?.addEventListener("abort", abort);
    try {
      await startAgent(host.#session, id);
      host.#watch();
      host.facts = await host.call("describe");
      host.isFolderShared = existsSync(host.folder);
      return host;
    } catch (cause) {
      abort();
      throw cause;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Executes an operation on the host. Operations start in the order of their calls. */
  call<Name extends keyof Operations>(
    operation: Name,
    ...args: Parameters<Operations[Name]>
  ): Promise<Awaited<ReturnType<Operations[Name]>>> {
    if (this.loss !== undefined) return Promise.reject(new Error(this.loss.reason));
    const response = Promise.withResolvers<unknown>();
    this.#pending.set(++this.#lastId, response);
    this.#session.send(`${JSON.stringify({ id: this.#lastId, operation, args })}\n`);
    return response.promise as Promise<Awaited<ReturnType<Operations[Name]>>>;
  }

  /** Writes a file at `path` within the agent's folder. */
  async upload(path: string, bytes: Uint8Array, mode = 0o600): Promise<void> {
    for (let at = 0; at === 0 || at < bytes.length; at += CHUNK_BYTES) {
      const data = Buffer.from(bytes.subarray(at, at + CHUNK_BYTES)).toString("base64");
      await this.call("write", path, data, mode, at === 0);
    }
  }

  /** Ends the session, and waits until the host has removed the agent's folder or is lost. */
  async close(): Promise<void> {
    this.#session.close();
    await this.#session.ended;
  }

  /** Dispatches the agent's messages, and exchanges heartbeats with it. */
  #watch(): void {
    const session = this.#session;
    let heardMs = performance.now();
    // Heartbeats are counted instead of timed, so that a stall of the runner loses no host.
    let missed = 0;
    session.onLine = (line) => {
      [heardMs, missed] = [performance.now(), 0];
      try {
        if (this.loss === undefined) this.#receive(line);
      } catch (cause) {
        session.abort(`its message could not be handled (${(cause as Error).message})`);
      }
    };
    const timer = setInterval(() => {
      if (++missed <= MISSED_HEARTBEATS_MAX.runner) session.send("\n");
      else session.abort(`it did not answer for ${MISSED_HEARTBEATS_MAX.runner} s`);
    }, HEARTBEAT_MS);
    session.ended.then((reason) => {
      clearInterval(timer);
      this.loss = { reason, atMs: heardMs };
      for (const { reject } of this.#pending.values()) reject(new Error(reason));
      this.#pending.clear();
    });
  }

  #receive(line: string): void {
    const message: AgentMessage = JSON.parse(line);
    if (message.kind === "heartbeat") return;
    if (message.kind !== "response") return this.onNodeEvent(message);
    const { resolve, reject } = this.#pending.get(message.id)!;
    this.#pending.delete(message.id);
    if (message.error === undefined) resolve(message.result);
    else reject(new Error(message.error));
  }
}
