// The Redis events that some changes of the watch history carry (`redis_data/events.ts`). Most
// changes carry none, so the notes are a sparse queue beside the history's ring.

/** Fixed cost of a note, in addition to its length. */
const NOTE_OVERHEAD_BYTES = 32;

export function measureNoteBytes(note: string | undefined): number {
  return note === undefined ? 0 : NOTE_OVERHEAD_BYTES + note.length;
}

export class HistoryNotes {
  /** Accounted size of the retained notes. */
  sizeBytes = 0;
  /**
   * The ascending serial numbers of the changes, and their notes. Clones share these arrays, of
   * which each uses the range [`#start`, `#end`).
   */
  #serials: number[] = [];
  #notes: string[] = [];
  #start = 0;
  #end = 0;

  clone(): HistoryNotes {
    const copy = new HistoryNotes();
    copy.sizeBytes = this.sizeBytes;
    [copy.#serials, copy.#notes] = [this.#serials, this.#notes];
    [copy.#start, copy.#end] = [this.#start, this.#end];
    return copy;
  }

  /** Adds the note of the newest change. */
  push(serial: number, note: string): void {
    if (this.#end < this.#serials.length) this.#copyOwnRange();
    this.#serials.push(serial);
    this.#notes.push(note);
    this.#end++;
    this.sizeBytes += measureNoteBytes(note);
  }

  /** Removes and returns the note of the oldest change, if it has one. */
  shift(serial: number): string | undefined {
    if (this.#start === this.#end || this.#serials[this.#start] !== serial) return undefined;
    const note = this.#notes[this.#start++];
    this.sizeBytes -= measureNoteBytes(note);
    if (2 * this.#start >= this.#end) this.#copyOwnRange();
    return note;
  }

  find(serial: number): string | undefined {
    let [low, high] = [this.#start, this.#end];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#serials[middle] === serial) return this.#notes[middle];
      if (this.#serials[middle] < serial) low = middle + 1;
      else high = middle;
    }
    return undefined;
  }

  #copyOwnRange(): void {
    this.#serials = this.#serials.slice(this.#start, this.#end);
    this.#notes = this.#notes.slice(this.#start, this.#end);
    [this.#start, this.#end] = [0, this.#notes.length];
  }
}
