// Decides whether an error has a reason. The run records when each disturbance is in effect, and a
// transient error is excused only shortly after a disturbance that can cause that kind of error.
// In a run without disturbances and shrunk limits, every request must succeed.

import type { Fault, FaultKind } from "../faults.ts";
import type { LimitOverrides } from "../limits/ranges.ts";
import { OPEN_FAULTS } from "./open_faults.ts";
import { VALUE_DAMAGED } from "./redis/failures.ts";
import { findCausingLimit, TRANSIENT } from "./rejections.ts";

/**
 * Time after a disturbance in which it still explains an error. The cluster elects leaders and
 * recovers transactions, and a request that began earlier then reaches its deadline.
 */
export const RECOVERY_MS = 4000;

/** Errors of a request that waited too long, or that its own client gave up. */
const TIMED_OUT = new RegExp(
  "^(connection|deadline|aborted|closed|history-gone|body-incomplete|lease-lost|UNKNOWN)\\b|" +
    "\\(504\\)|^TRYAGAIN .*(deadline|timed out|in time)|^timeout \\(503\\)",
);
/** Errors that only a lack of memory or disk space causes. */
const OUT_OF_SPACE = /^(OOM|MISCONF) /;

const isBusy = (message: string) => TRANSIENT.test(message) && !OUT_OF_SPACE.test(message);
const hasTimedOut = (message: string) => TIMED_OUT.test(message);

/** The errors that each kind of disturbance explains. */
const EXPLAINS = {
  "a fault": (message: string) => TRANSIENT.test(message),
  "a damaged value file": (message: string) => VALUE_DAMAGED.test(message),
  "an upgrade": (message: string) => /feature.level/.test(message),
  "an overloaded partition": isBusy,
  // A node that is short of memory drops its histories, and the SDK retries until its deadline.
  "a full memory": (message: string) => TRANSIENT.test(message) && !/^MISCONF /.test(message),
  "lost outcomes": isBusy,
  "lost responses": hasTimedOut,
  "interrupted calls": hasTimedOut,
  "a paused client": hasTimedOut,
  "dropped histories or raised revisions": (message: string) =>
    /^history-gone|aborted by WATCH/.test(message),
  // Until recovery resolves the prepare, its keys stay locked and its partition cannot drain.
  "an expired transaction": (message: string) =>
    /no consistent cut was found|a cross-partition transaction has locked the key/.test(message),
  // Small queues overflow, and small batches make requests slow.
  "shrunk limits under load": isBusy,
} as const;
export type Disturbance = keyof typeof EXPLAINS;

/** Faults whose effect ends with their duration. Others start work, such as a move, or strike late. */
const BOUNDED_KINDS: readonly FaultKind[] = [
  ...["crash", "power-cut", "crash-all", "pause", "slow-sync", "transfer", "reset"] as const,
  ...["partition", "isolate", "bridge", "ring", "one-way", "clog", "slow-link", "refuse"] as const,
];

interface Period {
  readonly cause: Disturbance;
  readonly fromMs: number;
  readonly untilMs: number;
}

function findOpenFault(message: string): string | undefined {
  const name = Object.keys(OPEN_FAULTS).find((name) => OPEN_FAULTS[name].test(message));
  return name && `an open fault: ${name}`;
}

export class Excuses {
  /** The shrunk limits, each of which explains its own error at any time. */
  limits: LimitOverrides;
  readonly #nowMs: () => number;
  #periods: Period[] = [];

  constructor(nowMs: () => number, limits: LimitOverrides = {}) {
    this.#nowMs = nowMs;
    this.limits = limits;
  }

  /** Records a disturbance that begins after `delayMs`. By default, it lasts until `clear`. */
  note(cause: Disturbance, durationMs = Infinity, delayMs = 0): void {
    const fromMs = this.#nowMs() + delayMs;
    this.#periods.push({ cause, fromMs, untilMs: fromMs + durationMs + RECOVERY_MS });
  }

  /** Records the faults of a safety phase that begins now. */
  noteFaults(faults: readonly Fault[], safetyMs: number): void {
    for (const fault of faults) {
      const { kind, atMs } = fault;
      if (kind === "snapshot") continue;
      if (kind === "damage-values") this.note("a damaged value file", Infinity, atMs);
      const { downMs = 0, durationMs = 0 } = fault as { downMs?: number; durationMs?: number };
      // The liveness phase has its own time limit for the recovery from the last faults.
      const endsEarly = atMs + downMs + durationMs + RECOVERY_MS < safetyMs;
      const isBounded = endsEarly && BOUNDED_KINDS.includes(kind);
      this.note("a fault", isBounded ? downMs + durationMs : Infinity, atMs);
    }
  }

  /** Forgets all disturbances, because the cluster has recovered from them. */
  clear(): void {
    this.#periods = [];
  }

  /** Returns the reason for an error that arrives now, or undefined if there is none. */
  explain(message: string): string | undefined {
    const nowMs = this.#nowMs();
    if (findCausingLimit(message, this.limits) !== undefined) return "the limit that it names";
    return this.#periods.find(({ cause, fromMs, untilMs }) =>
      fromMs <= nowMs && nowMs <= untilMs && EXPLAINS[cause](message)
    )?.cause ?? findOpenFault(message);
  }
}
