// The health of one member, as a pure function of the observations so far (invariant:
// only-working-voters-count). An outage lasts from the moment at which the member cannot take a
// write until it can again. Each verdict compares one time with `--dead-after`:
//
// - A member is dead if nobody has heard from it for that long. Its data may be gone.
// - A member has failed if it shows signs of life, but has not worked for that long. It has also
//   failed while a crash loop keeps it down for most of the time.
// - A member is unreliable if it works at times, but its recent outages add up to that long.
// - A member is proven if it has worked for that long without a break, which clears its outages.

import type { DiskFault } from "../../hosting/peer_disks.ts";

/** Time of unbroken work that rules out a crash loop, unless `--dead-after` is shorter. */
const RECOVERY_MS = 10_000;
/**
 * Minimum number of outages that make a member unreliable. A longer outage adds only this share of
 * `--dead-after`, because its length does not predict whether another will follow.
 */
const OUTAGES_MIN = 4;

/** The state of a member. It is `unknown` from a connection until the first response. */
export type MemberState = "working" | "starting" | DiskFault | "unknown" | "unreachable";

export interface Observation {
  readonly state: MemberState;
  /** Whether the member has neither a link to this node nor a good standing in gossip. */
  readonly isSilent: boolean;
  /** Whether any link is up. A process can connect, and die before it responds. */
  readonly isConnected: boolean;
  /** Whether another process has replaced the member's since the last observation. */
  readonly hasRestarted: boolean;
  /** Whether this node's own network is so steady that a lost link is the member's fault. */
  readonly isObserverSteady: boolean;
}

interface Outage {
  durationMs: number;
  /** Duration of the start in progress, which counts as part of the outage only if it fails. */
  startMs: number;
  /** Whether the member has connected or responded during the outage. */
  showsLife: boolean;
  /** Whether the member itself is known to be the cause. */
  isAtFault: boolean;
}

export class MemberHistory {
  readonly #deadAfterMs: number;
  #state: MemberState = "unknown";
  #isConnected = true;
  #hasEverWorked = false;
  /** Time for which the member has been silent, or undefined if it is not silent. */
  #silentMs: number | undefined;
  /** Time for which the member has worked without a break. */
  #workedMs = 0;
  #outage: Outage | undefined;
  /** Number of the member's own outages that have ended since it was last proven. */
  #outageCount = 0;
  /** Total time that those outages count towards unreliability. */
  #badMs = 0;
  /** Times in the member's own outages and at work, since it last ruled out a crash loop. */
  readonly #loop = { downMs: 0, workedMs: 0 };

  constructor(deadAfterMs: number) {
    this.#deadAfterMs = deadAfterMs;
  }

  /** Records an observation that follows the last one after `stepMs`. */
  observe(observation: Observation, stepMs: number): void {
    const { state, isSilent, isConnected } = observation;
    this.#silentMs = isSilent ? (this.#silentMs ?? -stepMs) + stepMs : undefined;
    if (state === "working") this.#work(stepMs);
    else this.#idle(observation, stepMs);
    this.#state = state;
    this.#isConnected = isConnected;
  }

  #work(stepMs: number): void {
    this.#badMs += this.#outageBadMs;
    this.#outageCount += Number(this.#outage?.isAtFault ?? false);
    this.#outage = undefined;
    this.#hasEverWorked = true;
    this.#workedMs += stepMs;
    this.#loop.workedMs += stepMs;
    if (!this.isRecovering) this.#loop.downMs = this.#loop.workedMs = 0;
    if (this.isProven) this.#badMs = this.#outageCount = 0;
  }

  #idle(observation: Observation, stepMs: number): void {
    const { state, isConnected, hasRestarted, isObserverSteady } = observation;
    this.#workedMs = 0;
    const outage = this.#outage ??= {
      durationMs: 0,
      startMs: 0,
      showsLife: false,
      isAtFault: this.#hasEverWorked && isObserverSteady,
    };
    outage.durationMs += stepMs;
    outage.startMs = state === "starting" || state === "unknown" ? outage.startMs + stepMs : 0;
    outage.showsLife ||= state !== "unreachable" || isConnected && !this.#isConnected;
    outage.isAtFault ||= hasRestarted || state === "stalled" || state === "full";
    if (outage.isAtFault) this.#loop.downMs += stepMs;
  }

  /** Time that the current outage counts towards unreliability. */
  get #outageBadMs(): number {
    const outage = this.#outage;
    return outage?.isAtFault ? Math.min(outage.durationMs, this.#deadAfterMs / OUTAGES_MIN) : 0;
  }

  /** Adopts another node's verdict that the member is dead, if it is silent for this node too. */
  adoptDeath(): void {
    if (this.#silentMs !== undefined) this.#silentMs = Math.max(this.#silentMs, this.#deadAfterMs);
  }

  get state(): MemberState {
    return this.#state;
  }

  get hasEverWorked(): boolean {
    return this.#hasEverWorked;
  }

  get isSilent(): boolean {
    return this.#silentMs !== undefined;
  }

  /** Whether the member is known to be unable to take a write. */
  get isDown(): boolean {
    if (this.isSilent) return true;
    return this.#state === "unknown" ? this.#hasEverWorked : this.#state !== "working";
  }

  /** Time since the member was declared dead, or undefined if it is not dead. */
  get deadMs(): number | undefined {
    const deadMs = (this.#silentMs ?? -Infinity) - this.#deadAfterMs;
    return deadMs >= 0 ? deadMs : undefined;
  }

  get hasFailed(): boolean {
    if (this.deadMs !== undefined) return false;
    const { downMs, workedMs } = this.#loop;
    if (this.isUnreliable && downMs >= Math.max(workedMs, this.#deadAfterMs)) return true;
    if (this.#outage === undefined) return false;
    const { durationMs, startMs, showsLife } = this.#outage;
    return showsLife && Math.max(durationMs - startMs, startMs) >= this.#deadAfterMs;
  }

  get isUnreliable(): boolean {
    return this.#badMs + this.#outageBadMs >= this.#deadAfterMs;
  }

  get isProven(): boolean {
    return this.#workedMs >= this.#deadAfterMs;
  }

  /** Whether the member has had an outage, and has worked too briefly to rule out a crash loop. */
  get isRecovering(): boolean {
    const hasHadOutage = this.#outageCount > 0 || this.#outage?.isAtFault === true;
    return hasHadOutage && this.#workedMs < Math.min(RECOVERY_MS, this.#deadAfterMs);
  }

  /** Whether the member is likely to fail again soon. */
  get keepsFailing(): boolean {
    return this.isUnreliable || this.isRecovering && this.#outageCount > 1;
  }

  /** Returns why the member loses its replicas, unless it keeps them or has merely been away. */
  explainFailure(): string | undefined {
    const state = this.#state;
    if (this.isUnreliable) return "it keeps failing soon after it returns";
    if (!this.hasFailed) return undefined;
    if (state === "full" || state === "stalled") return `its disk is ${state}`;
    const isStuck = state === "unreachable" || this.#outage!.startMs >= this.#deadAfterMs;
    return isStuck ? "it does not finish starting" : undefined;
  }
}
