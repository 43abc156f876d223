// Backpressure that keeps the WAL within the ledger's slack (invariant: cleaning-always-fits).
// Entries pass the gate before they take space, so no rate of writes can outrun it.
//
// 1. At the floor of the slack, entries wait for as long as cleaning makes progress.
// 2. During a snapshot, the slack is released in proportion to the snapshot's progress. Writes then
//    slow down, instead of reaching the floor early and waiting for the whole snapshot.

import type { Clock } from "../platform/ports.ts";
import type { DiskState, DiskThresholds } from "./disk_state.ts";

/** The ledger's measurements that the gate reads. `space_ledger.ts` describes them. */
interface SpaceLedger {
  readonly thresholds: DiskThresholds;
  readonly state: DiskState;
  readonly floorBytes: number;
  readonly slackBytes: number;
  readonly spentBytes: number;
  readonly freeBytes: number;
  readonly isCleaningDue: boolean;
}

/** The progress of the node's snapshots. */
export interface SnapshotProgress {
  /** Counts of the started and the completed snapshots. */
  readonly beginCount: number;
  readonly finishCount: number;
  /** Whether a snapshot is being written, or its predecessor has yet to be deleted. */
  readonly isWriting: boolean;
  /** Space that the snapshots in progress still need. */
  readonly neededBytes: number;
}

/** Time without a snapshot after which cleaning counts as stuck, so that waiting gains nothing. */
const STUCK_MS = 1000;
/** Fraction of a grant that is released in one burst. */
const BURST_SHARE = 1 / 8;
/** Fraction of the floor that a follower may take. Delaying a proposal is cheaper than a resend. */
const FOLLOWER_SHARE = 1 / 4;

/** The slack that may be used until the snapshots in progress are complete. */
interface Grant {
  readonly sizeBytes: number;
  /** The snapshot counters and the ledger's values when the last snapshot started. */
  readonly beginCount: number;
  readonly neededBytes: number;
  readonly spentBytes: number;
}

export class SlackGate {
  readonly #ledger: SpaceLedger;
  readonly #log: { readonly sizeBytes: number };
  readonly #snapshots: SnapshotProgress;
  readonly #clock: Pick<Clock, "monotonicMs">;
  #grant: Grant | undefined;
  /** The last sign of progress since the floor was reached. */
  #progress: { readonly finishCount: number; readonly atMs: number } | undefined;

  constructor(
    ledger: SpaceLedger,
    log: { readonly sizeBytes: number },
    snapshots: SnapshotProgress,
    clock: Pick<Clock, "monotonicMs">,
  ) {
    this.#ledger = ledger;
    this.#log = log;
    this.#snapshots = snapshots;
    this.#clock = clock;
  }

  /** Returns whether a leader must keep its proposals queued, or a follower drop its appends. */
  isClosed(role: "leader" | "follower"): boolean {
    const leewayBytes = role === "leader" ? 0 : FOLLOWER_SHARE * this.#ledger.floorBytes;
    return this.#waitsAtFloor(leewayBytes) || this.#exceedsGrant(leewayBytes);
  }

  /** Whether the slack is at its floor, and cleaning makes no progress. */
  get isStuck(): boolean {
    return this.#progress !== undefined && !this.#snapshots.isWriting &&
      this.#clock.monotonicMs() - this.#progress.atMs >= STUCK_MS;
  }

  /** Records when the floor was reached, or a snapshot was last completed there. */
  noteProgress(): void {
    const ledger = this.#ledger;
    const { finishCount } = this.#snapshots;
    if (ledger.slackBytes >= ledger.floorBytes || !ledger.isCleaningDue) this.#progress = undefined;
    else if (this.#progress?.finishCount !== finishCount) {
      this.#progress = { finishCount, atMs: this.#clock.monotonicMs() };
    }
  }

  #waitsAtFloor(leewayBytes: number): boolean {
    const ledger = this.#ledger;
    this.noteProgress();
    // An exhausted disk admits only flushes, for which cleaning may be waiting.
    if (this.#progress === undefined || ledger.state === "exhausted") return false;
    return ledger.floorBytes - ledger.slackBytes > leewayBytes && !this.isStuck;
  }

  /**
   * Returns the slack that may be used during the snapshots in progress. These entries are still
   * live during the next snapshot, so they get half of the WAL's space. Deletes always get a
   * little.
   */
  #measureGrantBytes(): number {
    const { floorBytes, freeBytes, slackBytes, thresholds } = this.#ledger;
    // If cleaning cannot fit anyway, only the snapshots in progress keep their space.
    const keptBytes = slackBytes >= 0 ? slackBytes : freeBytes - this.#snapshots.neededBytes;
    const leftBytes = keptBytes - floorBytes;
    const halfBytes = (this.#log.sizeBytes + leftBytes) / 2;
    return Math.max(thresholds.findMarginBytes(0), Math.min(leftBytes, halfBytes));
  }

  #exceedsGrant(leewayBytes: number): boolean {
    const { beginCount, neededBytes } = this.#snapshots;
    if (neededBytes === 0) return false;
    const { spentBytes } = this.#ledger;
    if (this.#grant?.beginCount !== beginCount) {
      this.#grant = { sizeBytes: this.#measureGrantBytes(), beginCount, neededBytes, spentBytes };
    }
    const grant = this.#grant;
    const releasedShare = 1 - (1 - BURST_SHARE) * neededBytes / grant.neededBytes;
    return spentBytes - grant.spentBytes > releasedShare * (grant.sizeBytes + leewayBytes);
  }
}
