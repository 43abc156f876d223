// Models the delay of a lossy long-distance TCP link. A lost packet is retransmitted after a
// timeout and blocks the packets behind it.

/** Linux's minimum retransmission timeout, which is added to one round trip. */
const RETRANSMISSION_MS = 200;

/** Delay model for one direction of a connection. */
export class LinkDelayModel {
  readonly #delayMs: number;
  readonly #lossChance: number;
  #lastArrivalMs = 0;

  constructor(delayMs: number, lossChance: number) {
    this.#delayMs = delayMs;
    this.#lossChance = lossChance;
  }

  /** Resolves when a chunk sent now would arrive. Chunks arrive in order. */
  next(): Promise<void> {
    const nowMs = performance.now();
    const isLost = Math.random() < this.#lossChance;
    const lateMs = isLost ? RETRANSMISSION_MS + 2 * this.#delayMs : 0;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, nowMs + this.#delayMs + lateMs);
    const leftMs = this.#lastArrivalMs - nowMs;
    return leftMs <= 0 ? Promise.resolve() : new Promise((resolve) => setTimeout(resolve, leftMs));
  }
}
