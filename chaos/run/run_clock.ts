// Decides when the clients and nemeses of a run stop. The time limit adapts to slow systems: the
// next fault waits until the system serves requests again, and that wait does not count.

import type { RunOptions } from "../options.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import type { Nemesis } from "../types.ts";
import type { RecordedCall } from "../workloads/types.ts";

/** Time for which a system that was slow to recover runs undisturbed. */
const SERVICE_MS = 500;
/**
 * Bound on the extension of a run, as a multiple of its recovery time or time limit. Each nemesis
 * that the run waits for gets that much time for its first turn.
 */
const EXTENSION_FACTOR = 3;

type ClockOptions =
  & Pick<RunOptions, "timeLimitMs" | "recoveryMs" | "schedule">
  & Partial<Pick<RunOptions, "nemeses">>;

export class RunClock {
  readonly #options: ClockOptions;
  readonly #calls: readonly RecordedCall[];
  readonly #now: () => number;
  /** Nemeses that have not had their first turn, and for which the run waits. */
  readonly #pending: Set<string>;
  /** Longest first turn of any nemesis. */
  readonly #turnMs: number;
  #endMs = Infinity;
  #hardEndMs = Infinity;
  #waits = 0;
  #waitingSinceMs = 0;

  /** @param calls the growing history, with times on the clock `now` */
  constructor(
    options: ClockOptions,
    nemeses: readonly Pick<Nemesis, "name" | "turnMs">[],
    calls: readonly RecordedCall[],
    now: () => number,
  ) {
    this.#options = options;
    this.#calls = calls;
    this.#now = now;
    // A run that adapts to a slow system waits for the nemeses that its coverage checks require.
    const isAwaited = ({ name, turnMs }: Pick<Nemesis, "name" | "turnMs">) =>
      turnMs !== undefined || options.schedule === "sequential" ||
      (!!options.recoveryMs && options.nemeses?.includes(name));
    this.#pending = new Set(nemeses.filter(isAwaited).map(({ name }) => name));
    this.#turnMs = Math.max(0, ...nemeses.map(({ turnMs = 0 }) => turnMs));
  }

  start(): void {
    this.#endMs = this.#now() + this.#options.timeLimitMs;
    this.#hardEndMs = this.#endMs + this.#extensionMs;
  }

  get #extensionMs(): number {
    const { timeLimitMs, recoveryMs = 0 } = this.#options;
    return EXTENSION_FACTOR * Math.max(timeLimitMs, recoveryMs) + this.#turnMs;
  }

  get isOver(): boolean {
    const isExtended = this.#waits > 0 || this.#pending.size > 0;
    return this.#now() >= (isExtended ? this.#hardEndMs : this.#endMs);
  }

  faultEnded(nemesis: string): void {
    if (this.isOver || !this.#pending.delete(nemesis) || this.#pending.size === 0) return;
    this.#hardEndMs = Math.max(this.#hardEndMs, this.#now() + this.#extensionMs);
  }

  /** Waits, for at most `recoveryMs`, until a call that started after `healedAtMs` succeeds. */
  async awaitRecovery(
    healedAtMs: number,
    stopped: () => boolean,
    recoveryMs = this.#options.recoveryMs ?? 0,
  ): Promise<void> {
    const hasRecovered = () => {
      for (let i = this.#calls.length - 1; i >= 0 && this.#calls[i]!.atMs >= healedAtMs; i--) {
        if (this.#calls[i]!.outcome?.type === "ok") return true;
      }
      return false;
    };
    if (recoveryMs === 0 || stopped() || hasRecovered()) return;
    if (this.#waits++ === 0) this.#waitingSinceMs = this.#now();
    await sleepUnlessAborted(
      healedAtMs + recoveryMs - this.#now(),
      () => stopped() || hasRecovered(),
    );
    // Further faults of a tour would only delay the recovery check.
    if (this.#options.schedule === "sequential" && !hasRecovered()) this.#hardEndMs = this.#now();
    await sleepUnlessAborted(SERVICE_MS, stopped);
    if (--this.#waits > 0) return;
    this.#endMs = Math.min(this.#endMs + this.#now() - this.#waitingSinceMs, this.#hardEndMs);
  }
}
