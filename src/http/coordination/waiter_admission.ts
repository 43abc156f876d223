// Admission control for lock requests that wait on a connection of their own. They count in the
// node's budget (`node/connection_budget.ts`). Beyond it, only requests that need not wait are run.

import type { ConnectionBudget } from "../../node/connection_budget.ts";
import { RequestError } from "../problem.ts";

/** Memory of a waiting request and its connection (`bench containers http`). */
const WAITER_BYTES = 36 * 1024;

export class WaiterAdmission {
  readonly #budget: ConnectionBudget;
  /** The subjects that have a request beyond the budget. A whole crowd could find one lock free. */
  readonly #overdrawn = new Set<string>();

  constructor(budget: ConnectionBudget) {
    this.#budget = budget;
  }

  /**
   * Runs a request for a `subject`, which is a lock or a place in its queue. Rejects with
   * `RequestError`, before any effect, if there is no memory for a request that `mustWait`.
   */
  async admit<Result>(
    subject: string,
    mustWait: () => Promise<boolean>,
    run: () => Promise<Result>,
  ): Promise<Result> {
    const fits = this.#budget.fits("waiters", WAITER_BYTES);
    if (!fits) {
      if (await mustWait() || this.#overdrawn.has(subject)) {
        throw new RequestError("overloaded", "This node has no memory for more waiting clients", {
          connection: "close",
        });
      }
      this.#overdrawn.add(subject);
    }
    this.#budget.count("waiters", WAITER_BYTES);
    try {
      return await run();
    } finally {
      this.#budget.count("waiters", -WAITER_BYTES);
      if (!fits) this.#overdrawn.delete(subject);
    }
  }
}
