// An SDK client that all bursts of a workload share, as the tasks of an application server do.

import { type Kv, PontoonError } from "../../../src/client/mod.ts";
import { connectSdk, type Environment } from "./api/environment.ts";

/** The value of a call, or its error. */
export type Settled<T> =
  | { readonly value: T; readonly error?: undefined }
  | { readonly value?: undefined; readonly error: PontoonError };

export class SharedClient {
  readonly #env: Environment;
  #connecting: Promise<Kv | undefined> | undefined;

  constructor(env: Environment) {
    this.#env = env;
  }

  /** Connects, unless an earlier burst has. Returns false if the cluster does not respond. */
  async connect(): Promise<boolean> {
    const kv = await (this.#connecting ??= connectSdk(this.#env));
    if (kv === undefined) this.#connecting = undefined;
    return kv !== undefined;
  }

  /**
   * Makes a call, and reports its error unless that has the code `expected`.
   *
   * @param keys keys of all partitions that the call needs
   */
  async call<T>(
    keys: readonly string[],
    run: (kv: Kv) => Promise<T>,
    expected?: string,
  ): Promise<Settled<T>> {
    const [kv, sentMs] = [await this.#connecting, performance.now()];
    try {
      return { value: await run(kv!) };
    } catch (error) {
      if (!(error instanceof PontoonError)) throw error;
      const { code, status, message } = error;
      const request = { keys, elapsedMs: performance.now() - sentMs };
      if (code !== expected) this.#env.onError(`${code} (${status}): ${message}`, request);
      return { error };
    }
  }

  async close(): Promise<void> {
    await (await this.#connecting)?.close();
  }
}
