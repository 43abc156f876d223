// Fault scheduler. Each layer (nodes, links, machines) has at most one active fault, and its
// nemeses take turns in random order. The layers run concurrently, unless the schedule is
// sequential. A fault on the leader lasts until a failover. If the leader is unknown, a sequential
// schedule repeats it on each node until writes stall. Every fault is healed before the scheduler
// returns, even after an error.

import { timeOnset } from "../base/fault_onset.ts";
import { between, seededRandom, shuffled } from "../base/random.ts";
import type {
  ActiveFault,
  Deposed,
  Fault,
  FaultEffect,
  Layer,
  Nemesis,
  NemesisContext,
  Pace,
  Random,
  System,
} from "../types.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import type { Failover } from "./failover.ts";
import { guessAgain } from "./targets.ts";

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
  /** Waits until another node has taken over. Returns undefined if that cannot be expected. */
  readonly awaitFailover?: (deposed: Deposed) => Promise<Failover | undefined>;
  readonly readOnly?: NemesisContext["readOnly"];
  readonly aimReads?: NemesisContext["aimReads"];
  readonly clients?: NemesisContext["clients"];
  readonly measureImpact?: NemesisContext["measureImpact"];
  readonly electionMs?: NemesisContext["electionMs"];
  /** Time without faults at the start, in addition to the first pause. Default: 0. */
  readonly warmUpMs?: number;
  /** Runs right before a nemesis injects a fault. */
  readonly beforeStrike?: (nemesis: string) => Promise<void>;
  /** Called when a nemesis has had its turn, before its last fault is healed. */
  readonly onTurnEnd?: (nemesis: string) => void;
  /** Returns those of `targets` that have answered a call which started at `sinceMs` or later. */
  readonly listAnswering?: (targets: readonly string[], sinceMs: number) => string[];
  /** Called before a fault is healed, with the time since which it was fully in place. */
  readonly beforeHeal?: (fault: Fault, sinceMs: number) => void;
  /** Returns true when the run has ended. */
  readonly stopped: () => boolean;
  /** Called when a fault starts and again when it ends, with the same index `place`. */
  readonly onFault?: (fault: Fault, place: number) => void;
}

/** Maximum extension of a fault that has not taken effect by its scheduled end. */
const EXTENSION_MS = 2000;
/** Number of faults with which a sequential schedule tries a nemesis, until one takes effect. */
const ATTEMPTS_MAX = 3;
const VERIFY_INTERVAL_MS = 200;
const WRAPPER_HINT = "The command must run the server itself, so that signals reach it";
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
    const ends = await Promise.allSettled(
      tracks.map((track) => this.#runTrack(track, tracks.length === 1)),
    );
    const failure = ends.find((end) => end.status === "rejected");
    if (failure !== undefined) throw failure.reason;
  }

  get #stopped(): boolean {
    return this.#failed || this.#options.stopped();
  }

  async #runTrack(track: readonly Nemesis[], isExclusive: boolean): Promise<void> {
    const { system, pace, isSequential, awaitRecovery } = this.#options;
    let healedAtMs: number | undefined;
    // Each layer has a separate generator, so that its choices do not depend on the timing of
    // others.
    const random = seededRandom(Math.floor(this.#options.random() * 2 ** 32));
    const stopped = () => this.#stopped;
    const { readOnly, aimReads, clients, measureImpact, electionMs } = this.#options;
    const arena: NemesisContext = {
      system,
      random,
      stopped,
      readOnly,
      aimReads,
      clients,
      measureImpact,
      electionMs,
      isExclusive,
    };
    try {
      await sleepUnlessAborted(this.#options.warmUpMs ?? 0, stopped);
      while (!stopped()) {
        for (const nemesis of isSequential ? track : shuffled(random, track)) {
          for (let turn = 1, repeats = true; repeats; turn++) {
            await sleepUnlessAborted(
              between(random, pace?.quietMs ?? nemesis.pace.quietMs),
              stopped,
            );
            if (healedAtMs !== undefined) await awaitRecovery?.(healedAtMs);
            if (stopped()) return;
            repeats = await this.#inject(nemesis, arena, isSequential ? turn : Infinity);
            healedAtMs = performance.now();
          }
        }
      }
    } catch (cause) {
      this.#failed = true;
      throw cause;
    }
  }

  /** Injects and heals one fault. Returns whether the nemesis must try again. */
  async #inject(nemesis: Nemesis, arena: NemesisContext, turn: number): Promise<boolean> {
    const { system, pace, awaitFailover, beforeHeal, onTurnEnd, listAnswering } = this.#options;
    await this.#options.beforeStrike?.(nemesis.name);
    const [fault, atMs] = await timeOnset(() => nemesis.inject(arena));
    if (fault === undefined) return false;
    const { targets, sides, deposed, clocks, goodput, holdsClients } = fault;
    const place = this.faults.length;
    const fixed = {
      kind: nemesis.name,
      targets,
      atMs,
      ...sides && { sides },
      ...clocks && { clocks },
      ...goodput && { goodput },
      ...holdsClients && { holdsClients },
      ...deposed?.isGuess && { isGuess: true },
      ...deposed?.isInferred && { isInferred: true },
    };
    const report = (fault: Omit<Fault, keyof typeof fixed>) => {
      this.faults[place] = { ...fixed, ...fault };
      this.#options.onFault?.(this.faults[place], place);
    };
    report({ untilMs: Infinity, bit: false, detail: fault.detail });
    const sinceMs = performance.now();
    let failover: Failover | undefined;
    let effect: FaultEffect;
    let repeats: boolean;
    try {
      [failover] = await Promise.all([
        deposed && awaitFailover?.(deposed),
        sleepUnlessAborted(
          between(arena.random, pace?.faultMs ?? nemesis.pace.faultMs),
          arena.stopped,
        ),
      ]);
      effect = await awaitEffect(fault, arena.stopped);
      const answering = fault.stopsTargets && listAnswering?.(targets, sinceMs) || [];
      if (answering.length > 0) {
        effect = { bit: false, detail: `${answering.join(", ")} kept answering. ${WRAPPER_HINT}` };
      }
      const hasMissedLeader = deposed?.isGuess === true && failover?.hasStalled === false;
      repeats = hasMissedLeader && turn < system.nodes.length || !effect.bit && turn < ATTEMPTS_MAX;
      if (failover?.isObserved === false) guessAgain(system, deposed!.node);
      if (!repeats) onTurnEnd?.(nemesis.name);
      beforeHeal?.(this.faults[place]!, sinceMs);
    } finally {
      await fault.heal();
    }
    const details = [
      fault.detail,
      deposed?.isGuess && "no leader is reported, so the nodes are taken in turn",
      deposed?.isInferred && "the leader is inferred from the traffic",
      effect.detail,
      failover && `${failover.isObserved ? "another" : "no other"} node acknowledged a write`,
    ];
    report({
      untilMs: performance.now(),
      bit: effect.bit,
      ...effect.writes && { writes: effect.writes },
      detail: details.filter(Boolean).join("; "),
      ...failover && { failover: failover.isObserved },
      ...failover?.tookMs !== undefined && { failoverMs: Math.round(failover.tookMs) },
    });
    return repeats;
  }
}

/** Waits, for at most `EXTENSION_MS`, until a fault has taken effect. */
async function awaitEffect(fault: ActiveFault, stopped: () => boolean): Promise<FaultEffect> {
  const deadlineMs = performance.now() + EXTENSION_MS;
  for (;;) {
    const effect = await fault.verify();
    if (effect.bit || stopped() || performance.now() > deadlineMs) return effect;
    await sleepUnlessAborted(VERIFY_INTERVAL_MS, stopped);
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
