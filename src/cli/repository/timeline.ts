// Derives the restorable intervals of a generation from its consistent cuts.
//
// A restore uses the last cut at or before the requested time. That cut has every write that was
// acknowledged before the cut was requested. A time is listed only if that request was at most
// `CUT_LAG_MS_MAX` earlier, so a stall of the tool or the cluster appears as a gap.

import { CUT_LAG_MS_MAX } from "../../base/limits.ts";
import type { CutTimes } from "../backup/backup.ts";
import { EXIT, Exit } from "../exit.ts";
import type { Interval } from "./manifest.ts";

export class Timeline {
  /** The intervals so far. The array is replaced, never changed. */
  intervals: readonly Interval[] = [];
  /** The last cut that the intervals include. */
  #listed: CutTimes | undefined;
  /** The latest cut, if its response was too late for it to be listed. */
  #late: CutTimes | undefined;

  /** Adds a cut whose blocks have been written. Throws `Exit` if the clock has gone back. */
  add(cut: CutTimes): void {
    const previousMs = (this.#late ?? this.#listed)?.wallMs ?? 0;
    if (Math.min(cut.requestedMs, cut.wallMs) < previousMs || !cut.isInSegment) {
      throw new Exit(EXIT.unavailable, "The clock of this machine was set back");
    }
    const isLate = cut.wallMs > cut.requestedMs + CUT_LAG_MS_MAX;
    // If all cuts are slow, single points are better than no backup.
    if (!isLate || this.#late !== undefined) this.#list(cut);
    this.#late = isLate ? cut : undefined;
  }

  /** Lists the final cut of a generation, even if it was late. */
  finish(): void {
    if (this.#late !== undefined && this.#late !== this.#listed) this.#list(this.#late);
  }

  #list(cut: CutTimes): void {
    const { wallMs, cutMs, segment } = cut;
    const [last, listed] = [this.intervals.at(-1), this.#listed];
    const point = { fromMs: wallMs, toMs: wallMs, cutMs };
    this.#listed = cut;
    if (last === undefined || listed === undefined) return void (this.intervals = [point]);
    const coveredMs = (cutMs === last.cutMs ? cut : listed).requestedMs + CUT_LAG_MS_MAX;
    const tail = wallMs <= coveredMs && segment === listed.segment
      ? [{ ...point, fromMs: last.fromMs }]
      : [{ ...last, toMs: Math.max(last.toMs, Math.min(coveredMs, wallMs - 1)) }, point];
    this.intervals = [...this.intervals.slice(0, -1), ...tail];
  }
}
