// The share of one Redis connection's replies in the node's budget (`node/buffer_budget.ts`).
//
// The size of a reply is known only once its values have been found. A command whose reply does not
// fit drops them, has no effect, and runs again when the memory has been reserved. An allotment
// lasts until the output has been written, because a reply retains its values until its last piece.

import { CONNECTION_ALLOWANCE_BYTES } from "../../base/limits.ts";
import { Allotment, type BufferBudget } from "../../node/buffer_budget.ts";

/** The connection whose replies are counted. */
interface ReplyOwner {
  /** Gives up what other clients could use during a wait. Resolves when the output is written. */
  prepareWait(): Promise<unknown>;
  /** Returns the memory of the replies that are built, but have not reached the output. */
  measureQueuedReplyBytes(): number;
}

export class ReplyMemory {
  readonly budget: BufferBudget;
  /** Number of calls of `settle`. Each ends the reservations for replies that are not built yet. */
  settledCount = 0;
  readonly #owner: ReplyOwner;
  readonly #allotment = new Allotment();
  /** Memory of the replies that have been unsent since the output was last empty. */
  #reservedBytes = 0;
  /** The most that the output has held since then. */
  #unsentBytes = 0;
  /** End of the queue of waits. The reads of several partitions take turns. */
  #lastWait: Promise<void> | undefined;
  #endWait: (() => void) | undefined;
  #isClosed = false;

  constructor(budget: BufferBudget, owner: ReplyOwner) {
    this.budget = budget;
    this.#owner = owner;
  }

  /** The memory that counts in the budget. */
  get sizeBytes(): number {
    return this.#allotment.sizeBytes;
  }

  /** Reserves `sizeBytes` more if there is room, and returns whether there is. */
  tryReserve(sizeBytes: number): boolean {
    const reservedBytes = Math.max(0, this.#reservedBytes + sizeBytes);
    if (!this.budget.tryResize(this.#allotment, this.#measure(reservedBytes))) return false;
    this.#reservedBytes = reservedBytes;
    return true;
  }

  /** Resolves when `sizeBytes` more are reserved, or the connection has closed. */
  reserve(sizeBytes: number): Promise<void> {
    return this.#lastWait = this.#reserveAfter(this.#lastWait, sizeBytes);
  }

  async #reserveAfter(earlier: Promise<void> | undefined, sizeBytes: number): Promise<void> {
    await earlier;
    if (this.tryReserve(sizeBytes)) return;
    await this.#owner.prepareWait();
    while (!this.tryReserve(sizeBytes)) {
      await new Promise<void>((resolve) => {
        const wantedBytes = this.#measure(this.#reservedBytes + sizeBytes);
        this.budget.wait(this.#allotment, wantedBytes, this.#endWait = resolve);
      });
    }
  }

  /** Counts the output, some of which may have been queued without an allotment. */
  countUnsent(sizeBytes: number): void {
    this.#unsentBytes = Math.max(this.#unsentBytes, sizeBytes);
    this.budget.resize(this.#allotment, this.#measure(this.#reservedBytes));
  }

  /** Frees the memory once the output is empty, except that of the replies that will follow. */
  settle(): void {
    this.settledCount++;
    const queuedBytes = this.sizeBytes === 0 ? 0 : this.#owner.measureQueuedReplyBytes();
    this.#reservedBytes = Math.min(this.#reservedBytes, queuedBytes);
    this.#unsentBytes = 0;
    this.budget.resize(this.#allotment, this.#measure(this.#reservedBytes));
  }

  /** Frees the memory permanently. Further replies are dropped, so they need none. */
  close(): void {
    this.#isClosed = true;
    this.budget.release(this.#allotment);
    this.#endWait?.();
  }

  #measure(reservedBytes: number): number {
    const sizeBytes = Math.max(reservedBytes, this.#unsentBytes);
    return sizeBytes <= CONNECTION_ALLOWANCE_BYTES || this.#isClosed ? 0 : sizeBytes;
  }
}
