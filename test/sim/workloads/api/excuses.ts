// Decides whether an error has a reason. A transient error is excused only if its request overlapped
// a disturbance that can cause that kind of error, or a fault that can affect its node or its
// partitions (`faults/outages.ts`). In a run without disturbances and shrunk limits, every request must
// succeed.

import type { LimitOverrides } from "../../limits/ranges.ts";
import { FAILOVER_MS, Outages, type OutageScene, RECOVERY_MS } from "../../faults/outages.ts";
import { countExcuse, countLoad, countWaiver } from "../../checks/tally.ts";
import type { FailedRequest } from "./environment.ts";
import { VALUE_DAMAGED } from "./redis/failures.ts";
import { findCausingLimit, TRANSIENT } from "./rejections.ts";

/** Longest time for which a client waits for a response. */
const TIMEOUT_MS_MAX = 3000;
/** Interval at which the faults are sampled. No fault is shorter, except a restart. */
const SAMPLE_MS = 10;

/** Errors of a request that waited too long, or that its own client gave up. */
const TIMED_OUT = new RegExp(
  "^(connection|deadline|aborted|closed|history-gone|body-incomplete|lease-lost|UNKNOWN)\\b|" +
    "\\(504\\)|^TRYAGAIN .*(deadline|timed out|in time)|^timeout \\(503\\)",
);
/** Time within which a node that is cut off must reject a request. */
const REJECTION_MS_MAX = 1200;
/** Errors of a request for which a node waited until a deadline. */
const WAITED = /\(504\)|^timeout \(503\)|^connection: (no answer|TimeoutError)/;
/** Interval at which a node gossips its free space, by which that news follows its recovery. */
const GOSSIP_MS = 2000;
/** Errors that only a lack of memory or disk space causes. */
const OUT_OF_SPACE = /^(OOM|MISCONF) /;
/** Error of a request that waited for a transaction, and so for that transaction's partitions. */
const LOCKED = /a cross-partition transaction has locked/;

const isBusy = (message: string) => TRANSIENT.test(message) && !OUT_OF_SPACE.test(message);
const hasTimedOut = (message: string) => TIMED_OUT.test(message);

/** The errors that each kind of disturbance explains. */
const EXPLAINS = {
  "an admin operation": (message: string) => TRANSIENT.test(message),
  "an overloaded partition": isBusy,
  // A node that is short of memory drops its histories, and the SDK retries until its deadline.
  "a full memory": (message: string) => TRANSIENT.test(message) && !/^MISCONF /.test(message),
  "lost outcomes": isBusy,
  "lost responses": hasTimedOut,
  "interrupted calls": hasTimedOut,
  "a paused client": hasTimedOut,
  "dropped histories or raised revisions": (message: string) =>
    /^history-gone|aborted by WATCH/.test(message),
  // Small queues overflow, and small batches make requests slow.
  "shrunk limits under load": isBusy,
} as const;
export type Disturbance = keyof typeof EXPLAINS;
/** The disturbances that invalidate older cursors, however late a client resumes from one. */
const DROP_HISTORY: readonly Disturbance[] = [
  "a full memory",
  "dropped histories or raised revisions",
];

export class Excuses {
  /** The shrunk limits, each of which explains its own error at any time. */
  limits: LimitOverrides;
  /** Whether the run's load is running, whose time is counted. */
  isUnderLoad = false;
  readonly outages: Outages;
  readonly #scene: OutageScene;
  /** Time until which each disturbance explains errors. */
  readonly #untilMs = new Map<Disturbance, number>();
  #sampledMs = 0;

  constructor(scene: OutageScene, limits: LimitOverrides = {}) {
    this.#scene = scene;
    this.outages = new Outages(scene);
    this.limits = limits;
  }

  get #nowMs(): number {
    return this.#scene.network.scheduler.nowMs;
  }

  /** Samples the faults, and counts the load's time. Must be called after each event. */
  observe(): void {
    const nowMs = this.#nowMs;
    const elapsedMs = nowMs - this.#sampledMs;
    if (elapsedMs < SAMPLE_MS) return;
    this.#sampledMs = nowMs;
    this.outages.sample();
    if (!this.isUnderLoad) return;
    const { healthy, affected } = this.outages.countAffected();
    const isDisturbed = this.#findDisturbance("deadline", nowMs, 0) !== undefined;
    if (healthy > 0) countLoad(elapsedMs, isDisturbed ? 1 : affected / healthy);
  }

  /** Records a disturbance that begins now. By default, it lasts until `end` or `clear`. */
  note(cause: Disturbance, durationMs = Infinity): void {
    const untilMs = this.#nowMs + durationMs + FAILOVER_MS;
    this.#untilMs.set(cause, Math.max(untilMs, this.#untilMs.get(cause) ?? 0));
  }

  /** Records the end of a disturbance, if it is active. */
  end(cause: Disturbance): void {
    if (this.#untilMs.get(cause) === Infinity) this.#untilMs.set(cause, this.#nowMs + FAILOVER_MS);
  }

  /** Forgets all disturbances and faults, because the cluster has recovered from them. */
  clear(): void {
    this.#untilMs.clear();
    this.outages.clear();
  }

  /** Returns the reason for an error that arrives now, or undefined if there is none. */
  explain(message: string, request: FailedRequest = {}): string | undefined {
    if (findCausingLimit(message, this.limits) !== undefined) return "the limit that it names";
    const isDamaged = this.#scene.nodes.some(({ undamagedFiles }) => undamagedFiles.size > 0);
    if (isDamaged && VALUE_DAMAGED.test(message)) return "a damaged value file";
    this.outages.sample();
    const hasFaultyNode = this.#scene.nodes.some((node) =>
      node.hasStarted && !this.outages.isSound(node, this.#nowMs)
    );
    if (isDamaged && hasFaultyNode && message.startsWith("value-damaged")) {
      return "a damaged value whose sound copy may be on a faulty node";
    }
    // A peer at this limit declines a repair. The error names the damage, and not the limit.
    const isDeclined = this.limits.VALUE_REPAIRS_SERVED_MAX !== undefined &&
      message.includes("Another replica may have it");
    if (isDamaged && isDeclined) return "a damaged value whose sound copy is behind a shrunk limit";
    // A request that waits on a faulty node may hold its client's whole share of that node's budget.
    const isCrowded = this.limits.RESPONSES_SIZE_BYTES_MAX !== undefined &&
      message.includes("Too many large responses") && hasFaultyNode;
    if (isCrowded) return "a shrunk response budget on a faulty node";
    // An abandoned partition that returns may have committed a part that the others have aborted.
    // Every retry of that transaction then has an unknown outcome (seed 956497).
    const isHalfApplied = message.includes("an earlier attempt is committed") &&
      this.#scene.injector.commits.abandoned.size > 0;
    if (isHalfApplied) return "an abandoned partition";
    return this.#findCause(message, request);
  }

  /** Counts the excuse for an error that arrives now. Returns a violation if there is none. */
  check(message: string, request: FailedRequest = {}): string | undefined {
    const reason = this.explain(message, request);
    if (reason !== undefined) return void countExcuse(reason);
    const { node, keys, elapsedMs } = request;
    const lateMs = this.#nowMs - this.outages.untilMs(node?.name, keys);
    const facts = [
      `at ${Math.round(this.#nowMs)} ms`,
      node && `node ${node.name}`,
      elapsedMs !== undefined && `after ${Math.round(elapsedMs)} ms`,
      lateMs < Infinity && `${Math.round(lateMs)} ms after the recovery from the last fault`,
    ];
    const text = `a valid request failed without a reason (${
      facts.filter(Boolean).join(", ")
    }): ${message}`;
    return text;
  }

  /** Returns whether a disturbance may have delayed a request, and counts that as a waiver. */
  waives(check: string, request: FailedRequest = {}): boolean {
    const isDisturbed = this.explain("deadline", request) !== undefined;
    if (isDisturbed) countWaiver("a deadline of a request that a disturbance has delayed", check);
    return isDisturbed;
  }

  #findCause(message: string, request: FailedRequest): string | undefined {
    const { node, elapsedMs, cursorAgeMs = 0 } = request;
    const keys = LOCKED.test(message) ? undefined : request.keys;
    const sentMs = this.#nowMs - (elapsedMs ?? (hasTimedOut(message) ? TIMEOUT_MS_MAX : 0));
    // A node that is cut off must report that immediately.
    const hasWaited = WAITED.test(message) ||
      elapsedMs! > REJECTION_MS_MAX && !/^connection|cut off/.test(message);
    const isTooSlow = hasWaited && this.outages.knowsCutOff(node?.name, sentMs);
    const isAffected = sentMs <= this.outages.untilMs(node?.name, keys) && !isTooSlow;
    if (isAffected && TRANSIENT.test(message)) return "a fault";
    const newsMs = sentMs - GOSSIP_MS;
    const isNewsLate = message.includes("a follower's disk is almost full") &&
      newsMs <= this.outages.untilMs(node?.name, keys) &&
      this.#scene.nodes.some((one) => this.outages.hasLackedSpace(one, newsMs - RECOVERY_MS));
    if (isNewsLate) return "late gossip";
    return this.#findDisturbance(message, sentMs, cursorAgeMs);
  }

  #findDisturbance(message: string, sentMs: number, cursorAgeMs: number): string | undefined {
    for (const [cause, untilMs] of this.#untilMs) {
      const isCursorLost = DROP_HISTORY.includes(cause) && message.startsWith("history-gone");
      const fromMs = Math.min(sentMs, this.#nowMs - (isCursorLost ? cursorAgeMs : 0));
      if (fromMs <= untilMs && EXPLAINS[cause](message)) return cause;
    }
    return undefined;
  }
}
