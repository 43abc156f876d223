// Group commit at the node that the clients talk to: requests to all partitions leave together.
//
// A leader's linger sees only the clients of its own partitions, and a client's next request
// usually goes elsewhere. Clients therefore drift apart, until a log entry and a sync, or a read
// index, serve only a few of them. Their own node sees them all, so it lingers first
// (`base/linger.ts`). Reads and writes have separate rounds, so that a read never waits for a sync.
//
// A round lasts as long as its slowest partition. Only prompt partitions take part: a request to
// any other neither waits nor is waited for (invariant: linger-is-bounded). Few clients do not wait
// either, because they leave the CPU idle and so would only lose time. Nor does a burst after a
// pause: no client has just been answered, so none is about to return.

import { registerGauges } from "../../base/gauges.ts";
import type { PartitionId } from "../../base/ids.ts";
import { REQUEST_ROUND_CLIENTS_MIN } from "../../base/limits.ts";
import { COMMIT_MS_MAX, Linger } from "../../base/linger.ts";
import type { Clock } from "../../platform/ports.ts";
import { type CoarseClock, getCoarseClock } from "../coarse_clock.ts";

/** A prompt partition takes at most this multiple of the fastest one's time, plus a margin. */
const PROMPT_FACTOR = 2;
/** The margin, as a share of the longest prompt request. */
const PROMPT_MARGIN_SHARE = 0.2;
/** A request that takes this multiple of a prompt partition's time has stalled. */
const STALL_FACTOR = 2;
/** Duration that stands for any longer one, so that a partition soon recovers from a stall. */
const DURATION_MS_MAX = 2 * COMMIT_MS_MAX;
/** Shortest timeout of a request that waits. The wait is then a small part of it. */
const TIMEOUT_MS_MIN = 500;
/** Weight of a round in its partition's moving average. */
const SAMPLE_WEIGHT = 1 / 8;
/** Interval at which the fastest of the partitions in use is chosen again. */
const REVIEW_INTERVAL_MS = 20;

/** The recent requests to one partition. */
interface Pace {
  /** Moving average of their durations. It is undefined at first, and after a stall. */
  durationMs: number | undefined;
  /** Time at which the last one ended. */
  endedMs: number;
}

/** A request from `join` until `finish`. */
export interface RoundMember {
  readonly pace: Pace;
  startMs: number;
  hasStalled: boolean;
}

export class RequestRounds {
  readonly #clock: Clock;
  readonly #stepClock: CoarseClock;
  readonly #linger: Linger;
  readonly #paces = new Map<PartitionId, Pace>();
  /** The requests of the next round, and the callbacks that send them. */
  #held: RoundMember[] = [];
  #senders = new Set<() => void>();
  /** The requests in flight that the next round waits for, oldest first. */
  readonly #awaited = new Set<RoundMember>();
  readonly #promptMsMax: number;
  #promptMs: number;
  #reviewedMs = -Infinity;
  #answeredMs = -Infinity;
  #isCheckDue = false;

  /** A partition whose requests take longer than `promptMsMax` is never prompt. */
  constructor(clock: Clock, promptMsMax = COMMIT_MS_MAX) {
    this.#promptMs = this.#promptMsMax = promptMsMax;
    this.#clock = clock;
    this.#stepClock = getCoarseClock(clock);
    this.#linger = new Linger(clock, { wake: () => this.#check() });
    registerGauges(clock, { "requests held for a round": () => this.#held.length });
  }

  /** Runs `send` now or in the next round. */
  run<Result>(
    partition: PartitionId,
    timeoutMs: number,
    send: () => Promise<Result>,
  ): Promise<Result> {
    const start = () => send().then((result) => (this.finish(member), result));
    let sendLater: (() => void) | undefined;
    const held = this.isGathering(partition, timeoutMs)
      ? new Promise<void>((go) => sendLater = go)
      : undefined;
    const member = this.join(partition, sendLater);
    return held?.then(start) ?? start();
  }

  /** Returns whether a request to the partition should wait for the next round. */
  isGathering(partition: PartitionId, timeoutMs: number): boolean {
    return timeoutMs >= TIMEOUT_MS_MIN && this.#linger.clients >= REQUEST_ROUND_CLIENTS_MIN &&
      !this.#linger.isBackingOff &&
      this.#stepClock.monotonicMs() - this.#answeredMs <= COMMIT_MS_MAX &&
      this.#isQuick(this.#findPace(partition));
  }

  /**
   * Registers a request. With `send`, it joins the next round, which calls each distinct `send`
   * once. Without, the caller sends it now.
   */
  join(partition: PartitionId, send?: () => void): RoundMember {
    const pace = this.#findPace(partition);
    const member: RoundMember = { pace, startMs: this.#stepClock.monotonicMs(), hasStalled: false };
    if (send !== undefined) {
      if (this.#held.length === 0) this.#dropStalled(member.startMs);
      this.#held.push(member);
      this.#senders.add(send);
      this.#checkSoon();
    } else if (this.#isQuick(pace)) {
      this.#awaited.add(member);
      this.#linger.observe(this.#awaited.size);
      this.#linger.skip();
    }
    return member;
  }

  /** Records that a request has its result. Call it before the client can send another. */
  finish(member: RoundMember): void {
    if (member.hasStalled) return;
    const { pace } = member;
    const nowMs = this.#stepClock.monotonicMs();
    const tookMs = Math.min(nowMs - member.startMs, DURATION_MS_MAX);
    pace.durationMs ??= tookMs;
    if (nowMs > pace.endedMs) pace.durationMs += SAMPLE_WEIGHT * (tookMs - pace.durationMs);
    this.#answeredMs = pace.endedMs = nowMs;
    if (nowMs - this.#reviewedMs >= REVIEW_INTERVAL_MS) this.#review(nowMs);
    if (!this.#awaited.delete(member) || this.#awaited.size > 0) return;
    this.#linger.noteRound(tookMs);
    if (this.#held.length > 0) this.#checkSoon();
  }

  #findPace(partition: PartitionId): Pace {
    let pace = this.#paces.get(partition);
    if (pace === undefined) {
      this.#paces.set(partition, pace = { durationMs: undefined, endedMs: -Infinity });
    }
    return pace;
  }

  #isQuick({ durationMs }: Pace): boolean {
    return durationMs !== undefined && durationMs <= this.#promptMs;
  }

  get #stallMs(): number {
    return Math.min(STALL_FACTOR * this.#promptMs, COMMIT_MS_MAX);
  }

  /** Stops waiting for stalled requests, whose partitions may have no leader and end no request. */
  #dropStalled(nowMs: number): void {
    for (const member of this.#awaited) {
      if (nowMs - member.startMs < this.#stallMs) return;
      member.pace.durationMs = undefined;
      member.hasStalled = true;
      this.#awaited.delete(member);
    }
  }

  /** Derives the duration up to which a partition is prompt from the fastest one in use. */
  #review(nowMs: number): void {
    let fastestMs = Infinity;
    for (const { durationMs = Infinity, endedMs } of this.#paces.values()) {
      if (endedMs >= this.#reviewedMs) fastestMs = Math.min(fastestMs, durationMs);
    }
    const marginMs = PROMPT_MARGIN_SHARE * this.#promptMsMax;
    this.#promptMs = Math.min(PROMPT_FACTOR * fastestMs + marginMs, this.#promptMsMax);
    this.#reviewedMs = nowMs;
  }

  /** Checks at the end of this turn of the event loop, so that other connections can join. */
  #checkSoon(): void {
    if (this.#isCheckDue) return;
    this.#isCheckDue = true;
    this.#clock.defer(() => {
      this.#isCheckDue = false;
      this.#check();
    });
  }

  #check(): void {
    const held = this.#held;
    if (held.length === 0) return;
    if (this.#linger.holds(held.length, this.#awaited.size, this.#stallMs)) return;
    const nowMs = this.#clock.monotonicMs();
    this.#dropStalled(nowMs);
    const senders = this.#senders;
    [this.#held, this.#senders] = [[], new Set()];
    for (const member of held) {
      member.startMs = nowMs;
      this.#awaited.add(member);
    }
    for (const send of senders) send();
  }
}
