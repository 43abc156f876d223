// Distributed counter. It is an ordinary key, so HTTP, CLI and Redis clients see the same value.

import type { Kv } from "../client.ts";
import type { Key } from "../encoding/key.ts";
import { OptionChecker, OPTIONS, pickCallOptions } from "../option_names.ts";
import type { CallOptions, WriteOptions } from "../types.ts";

/** A distributed counter. See {@linkcode Kv.counter}. */
export class Counter {
  readonly key: Key;
  readonly #kv: Kv;
  readonly #checker: OptionChecker;

  constructor(kv: Kv, key: Key, checker: OptionChecker = new OptionChecker()) {
    this.#checker = checker;
    this.#kv = kv;
    this.key = key;
  }

  /** Adds `amount`, exactly once despite retries, and returns the new value. */
  async add(amount: number | bigint = 1, options: WriteOptions = {}): Promise<bigint> {
    options = this.#checker.dropStray(options, OPTIONS.increment, arguments[2]);
    const result = await this.#kv.increment(this.key, amount, options);
    // The increment is unconditional, so a conflict is not expected.
    return result.ok ? result.value : this.value(pickCallOptions(options));
  }

  /** Returns the current value, or 0 if the key does not exist. */
  async value(options: CallOptions = {}): Promise<bigint> {
    options = this.#checker.dropStray(options, OPTIONS.call, arguments[1]);
    const { value } = await this.#kv.get(this.key, { ...options, json: "text" });
    return BigInt(String(value ?? 0));
  }

  /** Resets the counter to 0 by deleting its key. */
  async reset(options: WriteOptions = {}): Promise<void> {
    options = this.#checker.dropStray(options, OPTIONS.delete, arguments[1]);
    await this.#kv.delete(this.key, options);
  }
}
