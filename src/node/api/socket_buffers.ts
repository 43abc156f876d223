// Rations the memory that the HTTP server keeps for a connection without telling. The runtime holds
// a whole response until the socket has taken it, and grows a connection's buffers to the largest
// piece that it has transferred. A few connections therefore get a ration of that memory. The rest
// of a crowd transfers small pieces, or streams whose end the runtime reports.
//
// The runtime still joins small pieces once a client has stopped reading. Only the size of the
// process shows that, so the crowd sends in rounds, and pauses when that size becomes critical.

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
/** Number of small pieces between two measurements. Each piece can double a buffer. */
const ROUND_PIECES_MAX = 128;
/** Longest pause of a crowd. Garbage is collected sooner, and writes wait only a little longer. */
const PAUSE_MS_MAX = 500;
/** Interval at which a paused crowd checks whether the process has shrunk. */
const RECHECK_MS = 50;

export class SocketBuffers {
  readonly #clock: Clock;
  readonly #budget: BufferBudget;
  readonly #rations = new Map<string, { sizeBytes: number; usedMs: number }>();
  #totalBytes = 0;
  #sweptMs = -Infinity;
  /** Callbacks of the streams that wait to send a small piece, oldest first. */
  readonly #senders: ((maySend: boolean) => void)[] = [];
  #pausedSinceMs: number | undefined;

  constructor(clock: Clock, budget: BufferBudget) {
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

  /**
   * Waits for the next round of small pieces. That is in a later turn of the event loop, so that
   * the server does not join them. Resolves with false if the stream must be aborted instead.
   */
  awaitRound(): Promise<boolean> {
    if (this.#senders.length === 0) this.#clock.defer(this.#runRound);
    return new Promise((resolve) => this.#senders.push(resolve));
  }

  readonly #runRound = (): void => {
    const nowMs = this.#clock.monotonicMs();
    const isCritical = this.#budget.isProcessCritical();
    if (isCritical && nowMs - (this.#pausedSinceMs ??= nowMs) < PAUSE_MS_MAX) {
      return void this.#clock.setTimer(RECHECK_MS, this.#runRound);
    }
    this.#pausedSinceMs = undefined;
    const count = isCritical ? Infinity : ROUND_PIECES_MAX;
    for (const resolve of this.#senders.splice(0, count)) resolve(!isCritical);
    if (this.#senders.length > 0) this.#clock.defer(this.#runRound);
  };

  #forgetIdle(nowMs: number): void {
    this.#sweptMs = nowMs;
    for (const [connection, { sizeBytes, usedMs }] of this.#rations) {
      if (nowMs - usedMs < IDLE_MS) continue;
      this.#rations.delete(connection);
      this.#totalBytes -= sizeBytes;
    }
  }
}
