// The order in which senders use a link's full window (`bulk_window.ts`). The oldest data goes
// first, so that no write waits much longer than the others. A quiet sender passes, but only in
// every second turn, so that many quiet senders starve nobody.

import type { BulkSender } from "../base/bulk_sender.ts";
import type { Clock } from "../platform/ports.ts";
import type { BulkWindow } from "./bulk_window.ts";

export class BulkTurns {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #waiting = new Set<BulkSender>();
  /** The sender that is being resumed, until it has used its turn. */
  #turn: BulkSender | undefined;
  #wasQuietTurn = false;
  /** Time of the last change while senders were waiting, and the total wait until then. */
  #countedMs = -Infinity;
  #waitedMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  get isAwaited(): boolean {
    return this.#waiting.size > 0;
  }

  /** Returns the total time for which at least one sender has waited. */
  measureWaitedMs(): number {
    this.#countWait();
    return this.#waitedMs;
  }

  /** Returns the time since a sender last waited. */
  measureIdleMs(): number {
    return this.isAwaited ? 0 : this.#clock.monotonicMs() - this.#countedMs;
  }

  /** Admits one message to the window. Otherwise returns false, and resumes the sender later. */
  admit(window: BulkWindow, sender: BulkSender, sizeBytes: number): boolean {
    if (window.hasRoom && (!this.isAwaited || this.#turn === sender)) {
      this.#turn = undefined;
      window.noteAdmitted(sizeBytes);
      return true;
    }
    if (!this.isAwaited) this.#countedMs = this.#clock.monotonicMs();
    this.#waiting.add(sender);
    return false;
  }

  /** Resumes senders until the window is full. A sender with more data then waits again. */
  serve(window: BulkWindow): void {
    this.#countWait();
    while (this.isAwaited && window.hasRoom) {
      const sender = this.#turn = this.#takeNext();
      sender.resume();
      this.#turn = undefined;
    }
  }

  /** Resumes all senders, after the link has gone down. */
  release(): void {
    this.#countWait();
    const senders = [...this.#waiting];
    this.#waiting.clear();
    for (const sender of senders) sender.resume();
  }

  #takeNext(): BulkSender {
    const senders = [...this.#waiting];
    const quiet = this.#wasQuietTurn ? undefined : senders.find(({ isQuiet }) => isQuiet);
    const next = quiet ?? senders.reduce((a, b) => b.waitingSinceMs < a.waitingSinceMs ? b : a);
    this.#wasQuietTurn = quiet !== undefined;
    this.#waiting.delete(next);
    return next;
  }

  #countWait(): void {
    if (!this.isAwaited) return;
    const nowMs = this.#clock.monotonicMs();
    this.#waitedMs += nowMs - this.#countedMs;
    this.#countedMs = nowMs;
  }
}
