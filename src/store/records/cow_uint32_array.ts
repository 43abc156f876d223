// Growable copy-on-write array of 32-bit words. A clone copies only the list of segments, and each
// side copies a segment when it first writes to it.

const SEGMENT_BITS = 10;
export const SEGMENT_WORDS = 1 << SEGMENT_BITS;
const SEGMENT_MASK = SEGMENT_WORDS - 1;

/** Copy-on-write array whose unset words read as 0. */
export class CowUint32Array {
  #segments: (Uint32Array | undefined)[] = [];
  /**
   * Whether this array is the sole owner of each segment. Only owned segments are written in place.
   */
  #owned: boolean[] = [];
  #segmentCount = 0;

  /** Returns a copy that is isolated from later changes on either side. */
  clone(): CowUint32Array {
    const copy = new CowUint32Array();
    copy.#segments = this.#segments.slice();
    copy.#owned = new Array(this.#segments.length).fill(false);
    this.#owned = copy.#owned.slice();
    copy.#segmentCount = this.#segmentCount;
    return copy;
  }

  /** Memory used, including shared segments. */
  get sizeBytes(): number {
    return this.#segmentCount * SEGMENT_WORDS * 4;
  }

  get(index: number): number {
    const segment = this.#segments[index >>> SEGMENT_BITS];
    return segment === undefined ? 0 : segment[index & SEGMENT_MASK];
  }

  /** Sets a word, and grows the array if necessary. Callers must not skip an entire segment. */
  set(index: number, word: number): void {
    const at = index >>> SEGMENT_BITS;
    if (!this.#owned[at]) this.#own(at);
    this.#segments[at]![index & SEGMENT_MASK] = word;
  }

  /** Frees an existing segment, whose words then read as 0. */
  clearSegment(at: number): void {
    this.#segments[at] = undefined;
    this.#owned[at] = false;
    this.#segmentCount--;
  }

  #own(at: number): void {
    const shared = this.#segments[at];
    if (shared === undefined) this.#segmentCount++;
    this.#segments[at] = shared === undefined ? new Uint32Array(SEGMENT_WORDS) : shared.slice();
    this.#owned[at] = true;
  }
}
