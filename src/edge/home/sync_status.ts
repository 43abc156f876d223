// Keeps the `problem` of a copy, and logs its changes.

import type { EdgeProblem } from "../../base/edge_report.ts";
import type { PartitionId } from "../../base/ids.ts";
import type { Clock, Log, TimerHandle } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";
import { describeCopies, formatPrefix } from "../copy/copies.ts";
import type { Copy } from "../copy/copy.ts";
import { FollowError, REMEDIES } from "./problems.ts";

/** Time for which changes may wait for the line before the copy counts as behind. */
export const BEHIND_AFTER_MS = 10_000;
/** Interval at which a lasting problem is logged again. */
const REMINDER_MS = 600_000;
/** Number of uncopied collections that one log line names. */
const NAMED_KEYS_MAX = 10;

const BEHIND = new FollowError("behind", "the prefix changes faster than the line carries it");
/** The problems that only a published draft ends. */
const LASTING: readonly (EdgeProblem | undefined)[] = ["loading", "memory-full", "disk-full"];

export class SyncStatus {
  readonly #copy: Copy;
  readonly #clock: Clock;
  readonly #log: Log;
  #loggedMs = -Infinity;
  /** Runs while changes are arriving that are not published yet. */
  #behindTimer: TimerHandle | undefined;
  /** The uncopied collections that the log has reported. */
  #reportedUncopied: ReadonlySet<Key> = new Set();

  constructor(copy: Copy, clock: Clock, log: Log) {
    this.#copy = copy;
    this.#clock = clock;
    this.#log = log.with({ prefix: formatPrefix(copy.prefix) });
    this.#logUncopied();
  }

  /** Records that a response with changes has begun. */
  noteArrival(): void {
    this.#behindTimer ??= this.#clock.setTimer(BEHIND_AFTER_MS, () => {
      this.#behindTimer = undefined;
      if (!LASTING.includes(this.#copy.problem)) this.noteProblem(BEHIND);
    });
  }

  /** Stops the timer of `noteArrival`. */
  endArrival(): void {
    this.#behindTimer?.cancel();
    this.#behindTimer = undefined;
  }

  noteLoad(): void {
    // An overflow has ended only once the load fits.
    if (LASTING.includes(this.#copy.problem)) return;
    this.#copy.problem = "loading";
    this.#log.log("info", "loading the prefix", { event: "edge.loading", ...this.#describe() });
  }

  /** Records a problem, and logs it if it is new or has lasted. */
  noteProblem({ problem, message: reason }: FollowError): void {
    const nowMs = this.#clock.monotonicMs();
    this.endArrival();
    if (problem === this.#copy.problem && nowMs - this.#loggedMs < REMINDER_MS) return;
    this.#copy.problem = problem;
    this.#loggedMs = nowMs;
    const fields = { ...this.#describe(), reason, remedy: REMEDIES[problem] };
    this.#log.log("warn", "cannot follow the cluster", { event: "edge.behind", ...fields });
  }

  /** Records new contents. Unless they are `isCurrent`, changes have long been waiting at home. */
  notePublished(isLoad: boolean, isCurrent: boolean, skipped: readonly PartitionId[]): void {
    const copy = this.#copy;
    const hadProblem = copy.problem !== undefined;
    this.endArrival();
    if (!copy.isFollowing) {
      const reason = `the cluster cannot read partition ${skipped.join(", ")}`;
      this.noteProblem(new FollowError("unreachable", reason));
    } else if (isCurrent) copy.problem = undefined;
    else this.noteProblem(BEHIND);
    if (isLoad) this.#log.log("info", "copy loaded", { event: "edge.loaded", ...this.#describe() });
    else if (hadProblem && copy.problem === undefined) {
      const fields = { event: "edge.following", ...this.#describe() } as const;
      this.#log.log("info", "following the cluster again", fields);
    }
    this.#logUncopied();
  }

  #logUncopied(): void {
    const uncopied = this.#copy.contents?.uncopied ?? new Set();
    const added = [...uncopied.difference(this.#reportedUncopied)];
    this.#reportedUncopied = uncopied;
    if (added.length === 0) return;
    this.#log.log("warn", "a collection is too large to copy", {
      event: "edge.incomplete",
      ...this.#describe(),
      collections: added.slice(0, NAMED_KEYS_MAX).map(formatPrefix),
      remedy: REMEDIES.incomplete,
    });
  }

  #describe() {
    return describeCopies([this.#copy]);
  }
}
