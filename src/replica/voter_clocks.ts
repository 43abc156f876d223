// Records the wall clocks of the voters that elected this replica. A new leader uses them to
// initialize partition time (invariant: partition-time).

import type { ReplicaId, Term } from "../base/ids.ts";
import type { Clock } from "../platform/ports.ts";

export class VoterClocks {
  readonly #clock: Clock;
  /** Wall clock of each voter that granted a vote in `#term`, and the monotonic time of receipt. */
  readonly #grants = new Map<ReplicaId, { readonly wallMs: number; readonly heardMs: number }>();
  #term: Term = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records a vote granted by `from`. `counts` is false if it arrived after the election was won.
   */
  granted(from: ReplicaId, term: Term, wallMs: number, counts: boolean): void {
    if (term !== this.#term) this.#grants.clear();
    this.#term = term;
    if (counts) this.#grants.set(from, { wallMs, heardMs: this.#clock.monotonicMs() });
  }

  /**
   * Returns a lower bound on the current wall clock of each voter in the electing quorum, including
   * this replica.
   *
   * Each reading is advanced by the time since its receipt, because votes wait while the candidate
   * syncs its own vote. Otherwise partition time would fall behind by that delay at every election,
   * and keys would expire late.
   */
  wallMs(): number[] {
    const nowMs = this.#clock.monotonicMs();
    const grants = [...this.#grants.values()];
    return [this.#clock.wallMs(), ...grants.map(({ wallMs, heardMs }) => wallMs + nowMs - heardMs)];
  }
}
