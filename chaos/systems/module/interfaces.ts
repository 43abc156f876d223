// Decides which optional interfaces a module's client has. A name alone proves nothing, because a
// client may have a helper of its own that is called `transact`, `lock` or `watch`. A module either
// declares its interfaces, or each of these methods must pass one trial call.

import { sleep } from "../../base/sleep.ts";
import type { Client, Interface } from "../../system_module.ts";

const TRIAL_KEY = "interface-trial";
const TRIAL_TIMEOUT_MS = 2000;
/** Number of times that a trial may reject, on a node that serves reads, before it has failed. */
const ATTEMPTS_MAX = 3;
const ATTEMPT_PAUSE_MS = 200;

/** Calls that resolve to whether a method responds as `Client` documents it. */
const TRIALS = {
  async transact(client: Client): Promise<boolean> {
    // A helper that takes a callback cannot be the interface, and need not be disturbed.
    if (client.transact!.length === 1) return false;
    const result = await client.transact!([], [{ op: "get", key: TRIAL_KEY }], [], () => {});
    return Object(result).succeeded === true && Array.isArray(Object(result).before);
  },
  async lock(client: Client): Promise<boolean> {
    if (typeof client.unlock !== "function") return false;
    const token = await client.lock!(TRIAL_KEY, TRIAL_TIMEOUT_MS);
    // This also releases a mutex that a helper of the same name has taken.
    if (token !== false) await client.unlock(TRIAL_KEY, token);
    return token === false || typeof token === "number";
  },
  async watch(client: Client, signal: AbortSignal): Promise<boolean> {
    const changes = client.watch!(TRIAL_KEY, undefined, signal);
    if (!(Symbol.asyncIterator in Object(changes))) {
      // A helper's promise may reject.
      await changes;
      return false;
    }
    const iterator = changes[Symbol.asyncIterator]();
    const { value } = await iterator.next();
    iterator.return?.().catch(() => {});
    return typeof value?.revision === "number";
  },
} as const;

async function passesTrial(client: Client, name: keyof typeof TRIALS): Promise<boolean> {
  for (let attempt = 1;; attempt++) {
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), TRIAL_TIMEOUT_MS);
    const late = new Promise((resolve) => abort.signal.addEventListener("abort", resolve));
    const passed = await Promise.race([TRIALS[name](client, abort.signal).catch(() => {}), late]);
    clearTimeout(timer);
    abort.abort();
    if (typeof passed === "boolean" || attempt === ATTEMPTS_MAX) return passed === true;
    await sleep(ATTEMPT_PAUSE_MS);
  }
}

/** The interfaces of one module. All its nodes share them, because a follower may reject a trial. */
export class Interfaces {
  readonly #names: Set<Interface>;
  readonly #isDeclared: boolean;

  constructor(declared?: readonly Interface[]) {
    this.#names = new Set(declared);
    this.#isDeclared = declared !== undefined;
  }

  has(name: Interface): boolean {
    return this.#names.has(name);
  }

  /**
   * Tries the methods of a node's first client. Rejects if the node does not serve reads yet.
   *
   * @returns the methods that failed their trial, which may have left the client in a bad state
   */
  async detect(client: Client): Promise<string[]> {
    const untried = (Object.keys(TRIALS) as (keyof typeof TRIALS)[])
      .filter((name) => !this.#isDeclared && !this.has(name) && typeof client[name] === "function");
    if (untried.length > 0) await client.get?.(TRIAL_KEY);
    for (const name of untried) if (await passesTrial(client, name)) this.#names.add(name);
    return untried.filter((name) => !this.has(name));
  }
}
