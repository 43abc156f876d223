// Rations the buffers of the HTTP server's connections. The runtime grows a connection's buffers to
// the largest piece that it has read or written, and keeps them until the client disconnects. A few
// connections may therefore transfer large pieces, and the rest of a crowd transfers small ones.

import type { ConnectionBudget } from "../node/connection_budget.ts";
import type { Clock } from "../platform/ports.ts";

/** Size of a piece that leaves a connection's buffers small. */
export const SMALL_PIECE_BYTES = 8 * 1024;
/** Size of the buffers of a connection that has transferred large pieces. */
const LARGE_BUFFERS_BYTES = 128 * 1024;
/** Size of all those buffers, as a fraction of the budget. */
const BUDGET_SHARE = 1 / 4;
/** Time without a transfer after which a connection is taken for closed. The runtime does not say. */
const IDLE_MS = 120_000;

export class SocketBuffers {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #budget: ConnectionBudget;
  /** The time of the last transfer of each connection with large buffers, oldest first. */
  readonly #usedMs = new Map<string, number>();

  constructor(clock: Pick<Clock, "monotonicMs">, budget: ConnectionBudget) {
    this.#clock = clock;
    this.#budget = budget;
  }

  /** Returns whether the connection from this address may transfer large pieces. */
  mayGrow(connection: string | undefined): boolean {
    if (connection === undefined) return true;
    const nowMs = this.#clock.monotonicMs();
    for (const [other, usedMs] of this.#usedMs) {
      if (nowMs - usedMs < IDLE_MS) break;
      this.#usedMs.delete(other);
    }
    const mayGrow = this.#usedMs.delete(connection) ||
      this.#usedMs.size * LARGE_BUFFERS_BYTES < BUDGET_SHARE * this.#budget.sizeBytes;
    if (mayGrow) this.#usedMs.set(connection, nowMs);
    return mayGrow;
  }
}
