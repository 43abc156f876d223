// Decides how long a run waits for its system. The limits grow with the slowest start or failover
// that the run has seen, so that neither a long election timeout nor a busy machine is a violation.

import { FAILOVER_TIMEOUT_MS } from "../nemeses/failover.ts";
import type { RunOptions } from "../options.ts";
import type { Traits } from "../systems/capabilities.ts";
import type { Fault } from "../types.ts";

/** A recovery may need a start, an election and a catch-up, each as slow as the slowest so far. */
export const RECOVERY_FACTOR = 3;
/** An election may need a second round. */
const ELECTION_FACTOR = 2;
/** Wait for a failover in a system that has let a whole wait pass without one. */
const FIXED_PRIMARY_WAIT_MS = 2500;

/** Returns the duration of the slowest failover during `faults`, or 0 if there was none. */
export function findSlowestFailoverMs(faults: readonly Fault[]): number {
  return Math.max(0, ...faults.map(({ failoverMs = 0 }) => failoverMs));
}

export class Patience {
  readonly #options: Pick<RunOptions, "faultMs" | "failoverMs" | "recoveryMs">;
  readonly #traits: Traits;
  readonly #startMs: number;
  readonly #faults: readonly Fault[];

  /**
   * @param startMs the time that the system needed to start
   * @param faults the growing list of the run's faults
   */
  constructor(options: RunOptions, traits: Traits, startMs: number, faults: readonly Fault[]) {
    this.#options = options;
    this.#traits = traits;
    this.#startMs = startMs;
    this.#faults = faults;
  }

  get #slowestMs(): number {
    return Math.max(this.#startMs, findSlowestFailoverMs(this.#faults));
  }

  /** Time in which an election can be expected. */
  get electionMs(): number {
    return ELECTION_FACTOR * this.#slowestMs;
  }

  /** Longest wait for a failover during a fault on the leader. */
  get failoverMs(): number {
    const { faultMs, failoverMs = faultMs ? 0 : FAILOVER_TIMEOUT_MS } = this.#options;
    if (failoverMs === 0) return 0;
    const outcomes = this.#faults.flatMap(({ failover }) => failover ?? []);
    const mayBeFixed = outcomes.at(-1) === false && !this.#traits.mustFailOver;
    return Math.max(
      mayBeFixed ? Math.min(failoverMs, FIXED_PRIMARY_WAIT_MS) : failoverMs,
      ELECTION_FACTOR * findSlowestFailoverMs(this.#faults),
    );
  }

  /** Longest wait for a successful call before the next fault. */
  get pauseMs(): number {
    const { recoveryMs = 0 } = this.#options;
    return recoveryMs === 0 ? 0 : Math.max(recoveryMs, RECOVERY_FACTOR * this.#slowestMs);
  }

  /** Time in which the system must serve again after the last heal. */
  get recoveryMs(): number {
    const { recoveryMs = 0 } = this.#options;
    return Math.max(this.#traits.recoveryTimeoutMs, recoveryMs, RECOVERY_FACTOR * this.#slowestMs);
  }
}
