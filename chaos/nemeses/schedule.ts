// Fault scheduler. Each layer (nodes, links, machines) has at most one active fault, and its
// nemeses take turns in random order. The layers run concurrently. Every fault is healed before the
// scheduler returns, even after an error.

import { between, seededRandom, shuffled } from "../random.ts";
import type {
  ActiveFault,
  Fault,
  Layer,
  Nemesis,
  NemesisContext,
  Random,
  System,
} from "../types.ts";
import { sleepUnlessAborted } from "../sleep.ts";

export interface ScheduleOptions {
  readonly nemeses: readonly Nemesis[];
  readonly system: System;
  readonly random: Random;
  /** Mean interval between the end of a fault and the next fault. Overrides `Nemesis.pace`. */
  readonly quietMs?: number | undefined;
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
    const { nemeses } = this.#options;
    const tracks = LAYERS.map((layer) => nemeses.filter((nemesis) => nemesis.layer === layer))
      .filter((track) => track.length > 0);
    const ends = await Promise.allSettled(tracks.map((track) => this.#runTrack(track)));
    const failure = ends.find((end) => end.status === "rejected");
    if (failure !== undefined) throw failure.reason;
  }

  get #stopped(): boolean {
    return this.#failed || this.#options.stopped();
  }

  async #runTrack(track: readonly Nemesis[]): Promise<void> {
    const { system } = this.#options;
    // Each layer has a separate generator, so that its choices do not depend on the timing of
    // others.
    const random = seededRandom(Math.floor(this.#options.random() * 2 ** 32));
    const stopped = () => this.#stopped;
    const arena: NemesisContext = { system, random, stopped };
    try {
      while (!stopped()) {
        for (const nemesis of shuffled(random, track)) {
          const { quietMs } = this.#options;
          const pace = quietMs === undefined
            ? nemesis.pace.quietMs
            : [quietMs / 2, quietMs * 1.5] as const;
          await sleepUnlessAborted(between(random, pace), stopped);
          if (stopped()) return;
          await this.#inject(nemesis, arena);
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
    const tell = (fault: Omit<Fault, "kind" | "targets" | "atMs">) => {
      this.faults[place] = { kind: nemesis.name, targets: strike.targets, atMs, ...fault };
      this.#options.onFault?.(this.faults[place], place);
    };
    tell({ untilMs: Infinity, bit: false, detail: strike.detail });
    const bite = await this.#holdAndHeal(nemesis, strike, arena);
    const detail = [strike.detail, bite.detail].filter((text) => text !== "").join("; ");
    tell({ untilMs: performance.now(), bit: bite.bit, detail });
  }

  /** Keeps a fault active for its duration, checks whether it took effect, and heals it. */
  async #holdAndHeal(nemesis: Nemesis, strike: ActiveFault, { random, stopped }: NemesisContext) {
    try {
      await sleepUnlessAborted(between(random, nemesis.pace.faultMs), stopped);
      const deadlineMs = performance.now() + EXTENSION_MS;
      for (;;) {
        const bite = await strike.verify();
        if (bite.bit || stopped() || performance.now() > deadlineMs) return bite;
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
