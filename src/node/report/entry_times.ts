// Remembers when the entries of one log were appended, for display. Like an exponential histogram,
// it merges older samples into longer spans, so their number grows with the logarithm of the
// uptime.

import type { LogIndex } from "../../base/ids.ts";

/** Maximum length of a span relative to its age, which bounds the error of an entry's age. */
const SPAN_SHARE_MAX = 1 / 16;
const SAMPLES_PER_MERGE = 64;

/** The entries from `firstIndex` until the next span were appended at `atMs` or soon after. */
interface Span {
  readonly firstIndex: LogIndex;
  readonly atMs: number;
}

export class EntryTimes {
  #spans: Span[] = [];
  #lastIndex: LogIndex;
  #samples = 0;

  /** Starts with a log whose entries up to `lastIndex` are of unknown age. */
  constructor(lastIndex: LogIndex) {
    this.#lastIndex = lastIndex;
  }

  /** Notes the log's last index. */
  sample(lastIndex: LogIndex, nowMs: number): void {
    if (lastIndex > this.#lastIndex) {
      this.#spans.push({ firstIndex: this.#lastIndex + 1, atMs: nowMs });
      if (++this.#samples % SAMPLES_PER_MERGE === 0) this.#merge(nowMs);
    } else if (lastIndex < this.#lastIndex) {
      this.#spans = this.#spans.filter(({ firstIndex }) => firstIndex <= lastIndex);
    }
    this.#lastIndex = lastIndex;
  }

  /** Returns an entry's age, which is 0 if no sample has seen it yet, or undefined if unknown. */
  findAgeMs(index: LogIndex, nowMs: number): number | undefined {
    if (index > this.#lastIndex) return 0;
    const span = this.#spans.findLast(({ firstIndex }) => firstIndex <= index);
    return span && Math.round(nowMs - span.atMs);
  }

  #merge(nowMs: number): void {
    let keptMs = -Infinity;
    this.#spans = this.#spans.filter(({ atMs }, place, spans) => {
      const endMs = spans[place + 1]?.atMs ?? nowMs;
      if (endMs - keptMs <= (nowMs - endMs) * SPAN_SHARE_MAX) return false;
      keptMs = atMs;
      return true;
    });
  }
}
