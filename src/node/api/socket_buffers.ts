// Rations the memory that the HTTP server keeps for a connection without telling. The runtime holds
// a whole response until the socket has taken it, and grows a connection's buffers to the largest
// piece that it has transferred. A few connections therefore get a ration of that memory. The rest
// of a crowd transfers small pieces, or streams whose end the runtime reports.

import type { Clock } from "../../platform/ports.ts";
import type { BufferBudget } from "../buffer_budget.ts";

/** Size of a piece that needs no ration. */
export const SMALL_PIECE_BYTES = 8 * 1024;
/** Size of the buffers of a connection that has transferred large pieces. */
const LARGE_BUFFERS_BYTES = 128 * 1024;
/** Size of all rations, as a fraction of the budget. */
const BUDGET_SHARE = 1 / 4;
/** Time without a transfer after which a connection is taken for closed. The runtime does not say. */
const IDLE_MS = 120_000;

export class SocketBuffers {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #budget: BufferBudget;
  readonly #rations = new Map<string, { sizeBytes: number; usedMs: number }>();
  #totalBytes = 0;
  #sweptMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">, budget: BufferBudget) {
    this.#clock = clock;
    this.#budget = budget;
  }

  /** Returns whether the runtime may keep `sizeBytes` for the connection from this address. */
  mayGrow(connection: string | undefined, sizeBytes = LARGE_BUFFERS_BYTES): boolean {
    if (connection === undefined) return true;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sweptMs >= IDLE_MS / 8) this.#forgetIdle(nowMs);
    const ration = this.#rations.get(connection);
    if (ration !== undefined) ration.usedMs = nowMs;
    const growthBytes = sizeBytes - (ration?.sizeBytes ?? 0);
    if (growthBytes <= 0) return true;
    if (this.#totalBytes >= BUDGET_SHARE * this.#budget.sizeBytes) return false;
    this.#totalBytes += growthBytes;
    this.#rations.set(connection, { sizeBytes, usedMs: nowMs });
    return true;
  }

  #forgetIdle(nowMs: number): void {
    this.#sweptMs = nowMs;
    for (const [connection, { sizeBytes, usedMs }] of this.#rations) {
      if (nowMs - usedMs < IDLE_MS) continue;
      this.#rations.delete(connection);
      this.#totalBytes -= sizeBytes;
    }
  }
}
