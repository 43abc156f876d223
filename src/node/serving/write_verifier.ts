// Reads the cold values that a write needs before a sole replica proposes it. No peer could repair
// them, so a committed entry that needs a damaged value would stop the partition permanently.
//
// The reads run concurrently, but writes continue in their order of arrival.

import type { Clock } from "../../platform/ports.ts";
import type { ColdValue } from "../../store/mod.ts";
import { type ReplicaValues, ValueReadError, type ValueStore } from "../../values/mod.ts";
import type { Failure } from "../api/api_types.ts";
import { toReadFailure } from "./value_reads.ts";

export class WriteVerifier {
  readonly #clock: Clock;
  readonly #store: ValueStore;
  readonly #values: ReplicaValues;
  /** Resolves when the last held write has continued. */
  #last: Promise<void> | undefined;

  constructor(clock: Clock, store: ValueStore, values: ReplicaValues) {
    this.#clock = clock;
    this.#store = store;
    this.#values = values;
  }

  /** Whether writes are being held, so that a further write must queue behind them. */
  get isHolding(): boolean {
    return this.#last !== undefined;
  }

  /** Calls `proceed` once `values` have proved readable, and otherwise `reject`. */
  hold(
    values: readonly ColdValue[],
    deadlineMs: number,
    proceed: () => void,
    reject: (failure: Failure) => void,
  ): void {
    const verdict = values.length === 0 ? undefined : this.#verify(values, deadlineMs);
    const last = this.#last = Promise.all([verdict, this.#last]).then(([rejection]) => {
      if (this.#last === last) this.#last = undefined;
      if (rejection === undefined) proceed();
      else reject(rejection);
    });
  }

  async #verify(values: readonly ColdValue[], deadlineMs: number): Promise<Failure | undefined> {
    const scope = this.#store.createScope();
    const expire = () => scope.release(new ValueReadError("timeout", "it timed out"));
    const timer = this.#clock.setTimer(Math.max(0, deadlineMs - this.#clock.monotonicMs()), expire);
    try {
      await scope.fetch(this.#values, values, "request");
      return undefined;
    } catch (error) {
      if (!(error instanceof ValueReadError)) throw error;
      return toReadFailure(error);
    } finally {
      timer.cancel();
      scope.release();
    }
  }
}
