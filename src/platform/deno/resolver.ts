// Resolves the host names of peers, with the last good answer as a fallback (as in RFC 8767).
//
// A lookup cannot be cancelled, and occupies a thread of the pool that also runs the WAL's syncs.
// So a name has one lookup at a time, which may outlast the dial that started it, and only a few
// names are looked up at once.

import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { waitAtMost } from "./wait.ts";

/** Number of concurrent lookups, which is a quarter of Deno's blocking threads. */
const LOOKUPS_MAX = 8;
/** Time for which a lookup is awaited if its name has an earlier answer. */
const FRESH_WAIT_MS = 100;
/** Number of remembered names. Beyond it, the name with the oldest answer is forgotten. */
const NAMES_MAX = 1024;
/** Head start of each address of a name over the next (RFC 8305 §5). */
const ATTEMPT_DELAY_MS = 250;

type Lookup = (hostname: string) => Promise<readonly string[]>;

const lookUpInSystem: Lookup = async (hostname) =>
  (await lookup(hostname, { all: true })).map(({ address }) => address);

export class Resolver {
  readonly #lookUp: Lookup;
  readonly #answers = new Map<string, readonly string[]>();
  /** Lookups that are running or queued. `fresh` ends early if the lookup is slow. */
  readonly #pending = new Map<string, { done: Promise<void>; fresh: Promise<void> }>();
  readonly #queue: (() => void)[] = [];

  constructor(lookUp: Lookup = lookUpInSystem) {
    this.#lookUp = lookUp;
  }

  /**
   * Connects to the first address of `hostname` that responds. Rejects with the reason if none does
   * within `timeoutMs`. `open` must reject when its signal aborts.
   */
  async connect<T extends { close(): void }>(
    hostname: string,
    timeoutMs: number,
    open: (host: string, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const stop = new AbortController();
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    let silence = "no answer from DNS";
    const timer = setTimeout(
      () => reject(new Error(`${silence} within ${timeoutMs} ms`)),
      timeoutMs,
    );
    let isConnected = false;
    const race = async () => {
      const hosts = await this.#resolve(hostname);
      silence = "no response";
      const attempts: Promise<void>[] = [];
      for (const host of hosts) {
        if (attempts.length > 0) await waitAtMost(attempts.at(-1)!, ATTEMPT_DELAY_MS);
        if (isConnected || stop.signal.aborted) break;
        attempts.push(
          open(host, stop.signal).then((connection) => {
            if (isConnected || stop.signal.aborted) return connection.close();
            isConnected = true;
            resolve(connection);
          }),
        );
      }
      await Promise.any(attempts).catch(({ errors }) => reject(errors[0]));
    };
    race().catch(reject);
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
      stop.abort();
    }
  }

  async #resolve(hostname: string): Promise<readonly string[]> {
    // A process that may reach only certain names may not connect to their addresses.
    if (isIP(hostname) !== 0 || Deno.permissions.querySync({ name: "net" }).state !== "granted") {
      return [hostname];
    }
    let pending = this.#pending.get(hostname);
    if (pending === undefined) {
      const done = this.#refresh(hostname);
      pending = { done, fresh: waitAtMost(done, FRESH_WAIT_MS) };
      this.#pending.set(hostname, pending);
    }
    await (this.#answers.has(hostname) ? pending.fresh : pending.done);
    return this.#answers.get(hostname) ?? [hostname];
  }

  async #refresh(hostname: string): Promise<void> {
    if (this.#pending.size >= LOOKUPS_MAX) await new Promise<void>((go) => this.#queue.push(go));
    try {
      const addresses = await this.#lookUp(hostname);
      this.#answers.delete(hostname);
      this.#answers.set(hostname, addresses);
      if (this.#answers.size > NAMES_MAX) this.#answers.delete(this.#answers.keys().next().value!);
    } finally {
      this.#pending.delete(hostname);
      this.#queue.shift()?.();
    }
  }
}
