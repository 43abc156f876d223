// Fault scheduler. Each layer (nodes, links, machines) has at most one active fault, and its
// nemeses take turns in random order. The layers run concurrently, unless the schedule is
// sequential. Every fault is healed before the scheduler returns, even after an error.

import { between, seededRandom, shuffled } from "../random.ts";
import type {
  ActiveFault,
  Fault,
  Layer,
  Nemesis,
  NemesisContext,
  Pace,
  Random,
  System,
} from "../types.ts";
import { sleepUnlessAborted } from "../sleep.ts";

export interface ScheduleOptions {
  readonly nemeses: readonly Nemesis[];
  readonly system: System;
  readonly random: Random;
  /** Ranges that override those of `Nemesis.pace`. */
  readonly pace?: Partial<Pace>;
  /** If true, the nemeses take turns in the given order, whatever their layers. */
  readonly isSequential?: boolean;
  /** Waits until the system has recovered from a fault that was healed at `healedAtMs`. */
  readonly awaitRecovery?: (healedAtMs: number) => Promise<void>;
  /** Called before a fault is healed, with the time since which it was fully in place. */
  readonly beforeHeal?: (fault: Fault, sinceMs: number) => void;
  /** Returns true when the run has ended. */
  readonly stopped: () => boolean;
  /** Called when a fault starts and again when it ends, with the same index `place`. */
  readonly onFault?: (fault: Fault, place: number) => void;
}

/** Maximum extension of a fault that has not taken effect by its scheduled end. */
const EXTENSION_MS = 2000;
const VERIFY_INTERVAL_MS = 200;
const LAYERS: readonly Layer[] = ["nodes", "links", "machines"];

class Schedule {
  readonly faults: Fault[] = [];
  readonly #options: ScheduleOptions;
  #failed = false;

  constructor(options: ScheduleOptions) {
    this.#options = options;
  }

  async run(): Promise<void> {
    const { nemeses, isSequential } = this.#options;
    const layers = LAYERS.map((layer) => nemeses.filter((nemesis) => nemesis.layer === layer));
    const tracks = (isSequential ? [nemeses] : layers)
      .filter((track) => track.length > 0);
    const ends = await Promise.allSettled(tracks.map((track) => this.#runTrack(track)));
    const failure = ends.find((end) => end.status === "rejected");
    if (failure !== undefined) throw failure.reason;
  }

  get #stopped(): boolean {
    return this.#failed || this.#options.stopped();
  }

  async #runTrack(track: readonly Nemesis[]): Promise<void> {
    const { system, pace, isSequential, awaitRecovery } = this.#options;
    let healedAtMs: number | undefined;
    // Each layer has a separate generator, so that its choices do not depend on the timing of
    // others.
    const random = seededRandom(Math.floor(this.#options.random() * 2 ** 32));
    const stopped = () => this.#stopped;
    const arena: NemesisContext = { system, random, stopped };
    try {
      while (!stopped()) {
        for (const nemesis of isSequential ? track : shuffled(random, track)) {
          await sleepUnlessAborted(between(random, pace?.quietMs ?? nemesis.pace.quietMs), stopped);
          if (healedAtMs !== undefined) await awaitRecovery?.(healedAtMs);
          if (stopped()) return;
          await this.#inject(nemesis, arena);
          healedAtMs = performance.now();
        }
      }
    } catch (cause) {
      this.#failed = true;
      throw cause;
    }
  }

  async #inject(nemesis: Nemesis, arena: NemesisContext): Promise<void> {
    const atMs = performance.now();
    const strike = await nemesis.strike(arena);
    if (strike === undefined) return;
    const place = this.faults.length;
    const report = (fault: Omit<Fault, "kind" | "targets" | "atMs">) => {
      this.faults[place] = { kind: nemesis.name, targets: strike.targets, atMs, ...fault };
      this.#options.onFault?.(this.faults[place], place);
    };
    report({ untilMs: Infinity, bit: false, detail: strike.detail });
    const bite = await this.#holdAndHeal(nemesis, strike, arena, this.faults[place]!);
    const detail = [strike.detail, bite.detail].filter((text) => text !== "").join("; ");
    report({ untilMs: performance.now(), bit: bite.bit, detail });
  }

  /** Keeps a fault active for its duration, checks whether it took effect, and heals it. */
  async #holdAndHeal(
    nemesis: Nemesis,
    strike: ActiveFault,
    { random, stopped }: NemesisContext,
    fault: Fault,
  ) {
    const { pace, beforeHeal } = this.#options;
    const sinceMs = performance.now();
    try {
      await sleepUnlessAborted(between(random, pace?.faultMs ?? nemesis.pace.faultMs), stopped);
      const deadlineMs = performance.now() + EXTENSION_MS;
      for (;;) {
        const bite = await strike.verify();
        if (bite.bit || stopped() || performance.now() > deadlineMs) {
          beforeHeal?.(fault, sinceMs);
          return bite;
        }
        await sleepUnlessAborted(VERIFY_INTERVAL_MS, stopped);
      }
    } finally {
      await strike.heal();
    }
  }
}

/**
 * Injects and heals faults until `stopped` returns true. If a nemesis throws, heals the remaining
 * faults and rejects.
 *
 * @returns the injected faults, in order of injection
 */
export async function runNemeses(options: ScheduleOptions): Promise<readonly Fault[]> {
  const schedule = new Schedule(options);
  await schedule.run();
  return schedule.faults;
}
