// Backpressure that keeps the WAL within the ledger's slack while snapshots are written (invariant:
// cleaning-always-fits).
//
// When a snapshot begins, the WAL gets an allowance: half of the space that cleaning leaves it. It
// needs the other half for the next snapshot, during which these entries are still live. The
// allowance is released as the snapshot advances, so writes slow down instead of stopping. It has
// no effect unless a partition is large compared with the free space.

import type { SnapshotSpace } from "../../snapshot/mod.ts";
import type { Wal } from "../../wal/mod.ts";

/** Fraction of the allowance that is released at once. */
const BURST_SHARE = 1 / 8;
/** Least allowance, as a fraction of the space that stays free. Deletes need it on a full disk. */
const ALLOWANCE_SHARE_MIN = 1 / 8;
/** A follower's allowance relative to a leader's. Delaying a proposal is cheaper than a resend. */
const FOLLOWER_FACTOR = 3 / 2;
/** Fraction of the released allowance from which the snapshots are written without pauses. */
const HURRY_SHARE = 1 / 2;

interface LogPacerDeps {
  readonly wal: Pick<Wal, "load" | "sizeBytes" | "space">;
  readonly snapshots: Pick<SnapshotSpace, "beginCount" | "neededBytes">;
}

/** The bytes that the WAL may write until the snapshots in progress are complete. */
interface Allowance {
  readonly beginCount: number;
  /** Bytes that the WAL had written, and that the snapshots needed, when the last of them began. */
  readonly logBytes: number;
  readonly neededBytes: number;
  /** Size of the data at that time. Its growth takes slack too. */
  readonly dataBytes: number;
  readonly leaderBytes: number;
  readonly followerBytes: number;
}

export class LogPacer {
  readonly #deps: LogPacerDeps;
  #allowance: Allowance | undefined;

  constructor(deps: LogPacerDeps) {
    this.#deps = deps;
  }

  /** Whether leaders must keep their proposals queued. */
  get holdsProposals(): boolean {
    return this.#measureUsedShare("leaderBytes") > 1;
  }

  /** Whether followers must drop appends. */
  get dropsAppends(): boolean {
    return this.#measureUsedShare("followerBytes") > 1;
  }

  /** Whether writes may soon wait for the snapshots. */
  get needsSnapshots(): boolean {
    return this.#measureUsedShare("leaderBytes") > HURRY_SHARE;
  }

  /** Returns the fraction of the released allowance that the WAL has written. */
  #measureUsedShare(role: "leaderBytes" | "followerBytes"): number {
    const { snapshots: { beginCount, neededBytes }, wal } = this.#deps;
    if (neededBytes === 0) return 0;
    if (this.#allowance?.beginCount !== beginCount) this.#allowance = this.#allow();
    const allowance = this.#allowance;
    const releasedShare = 1 - (1 - BURST_SHARE) * neededBytes / allowance.neededBytes;
    const grownBytes = Math.max(0, wal.space.dataBytes - allowance.dataBytes);
    const usedBytes = wal.load.logBytes - allowance.logBytes + grownBytes;
    return usedBytes / (releasedShare * allowance[role]);
  }

  #allow(): Allowance {
    const { snapshots: { beginCount, neededBytes }, wal } = this.#deps;
    const { space } = wal;
    const floorBytes = space.thresholds.criticalBytes;
    // If cleaning cannot fit anyway, only the snapshots in progress keep their space.
    const keptBytes = space.slackBytes >= 0 ? space.slackBytes : space.freeBytes - neededBytes;
    const leftBytes = keptBytes - floorBytes;
    const halfBytes = (wal.sizeBytes + leftBytes) / 2;
    const limit = (bytes: number) =>
      Math.max(ALLOWANCE_SHARE_MIN * floorBytes, Math.min(leftBytes, bytes));
    return {
      beginCount,
      logBytes: wal.load.logBytes,
      neededBytes,
      dataBytes: space.dataBytes,
      leaderBytes: limit(halfBytes),
      followerBytes: limit(FOLLOWER_FACTOR * halfBytes),
    };
  }
}
