// A `Clock` wrapper that injects wall-clock offsets and rate drift. Monotonic time stays continuous
// and never goes backwards, whatever the settings.

import type { Clock, TimerHandle } from "../../src/platform/ports.ts";
import type { Machine } from "./control_file.ts";

export class FaultyClock implements Clock {
  readonly #clock: Clock;
  readonly #machine: Machine;
  #rate = 1;
  #realMs: number;
  #shownMs: number;
  /**
   * Cancels the drift accumulated before the last settings change, so that each change first
   * corrects the wall clock.
   */
  #driftFromMs = 0;

  constructor(clock: Clock, machine: Machine) {
    this.#clock = clock;
    this.#machine = machine;
    this.#realMs = this.#shownMs = clock.monotonicMs();
    machine.wallErrorMs = () => this.wallMs() - clock.wallMs();
    machine.onSettings(() => this.#applySettings());
    this.#applySettings();
  }

  monotonicMs(): number {
    return this.#shownMs + (this.#clock.monotonicMs() - this.#realMs) * this.#rate;
  }

  wallMs(): number {
    const driftMs = this.monotonicMs() - this.#clock.monotonicMs() + this.#driftFromMs;
    return Math.round(this.#clock.wallMs() + (this.#machine.settings.wallOffsetMs ?? 0) + driftMs);
  }

  uptimeMs(): number | undefined {
    const realMs = this.#clock.uptimeMs?.();
    return realMs && realMs + this.monotonicMs() - this.#clock.monotonicMs();
  }

  setTimer(delayMs: number, callback: () => void): TimerHandle {
    return this.#clock.setTimer(delayMs / this.#rate, callback);
  }

  defer(callback: () => void): TimerHandle {
    return this.#clock.defer(callback);
  }

  #applySettings(): void {
    this.#shownMs = this.monotonicMs();
    this.#realMs = this.#clock.monotonicMs();
    this.#rate = this.#machine.settings.clockRate ?? 1;
    this.#driftFromMs = this.#realMs - this.#shownMs;
  }
}
