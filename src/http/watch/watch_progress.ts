// Formats watch progress events, with a single-entry cache. Idle watchers of the same partitions
// have the same positions and get progress events at about the same time, so they can share one
// string.

import { type PartitionPosition, watchCursor } from "../cursor_codec.ts";
import { WHOLE_REVISION } from "../../store/mod.ts";

/** Formats a server-sent event. `id` is the cursor for resuming after it. */
export function eventText(event: string, id: string, data: string): string {
  return `${eventHead(event, id)}${data}\n\n`;
}

/** Formats the part of an event before its data. */
export function eventHead(event: string, id: string): string {
  return `event: ${event}\nid: ${id}\ndata: `;
}

/** Formats progress events and caches the last one. */
export class ProgressTexts {
  #positions: readonly PartitionPosition[] = [];
  #mark = "";
  #text = "";

  /** Returns the progress event for `positions`. `mark` is the cursor's cluster ID suffix. */
  of(positions: readonly PartitionPosition[], mark = ""): string {
    if (this.#text === "" || mark !== this.#mark || !isSame(positions, this.#positions)) {
      // Copy the array, because the caller mutates it.
      this.#positions = [...positions];
      this.#mark = mark;
      this.#text = progressText(positions, mark);
    }
    return this.#text;
  }
}

function isSame(a: readonly PartitionPosition[], b: readonly PartitionPosition[]): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) {
    const { partition, position: { revision, subIndex } } = a[i];
    const { position: other, partition: otherPartition } = b[i];
    if (partition !== otherPartition || revision !== other.revision) return false;
    if (subIndex !== other.subIndex) return false;
  }
  return true;
}

function progressText(positions: readonly PartitionPosition[], mark: string): string {
  const applied = positions.map(({ partition, position: { revision, subIndex } }) =>
    `"${partition}":${subIndex === WHOLE_REVISION ? revision : revision - 1}`
  );
  return eventText("progress", watchCursor(positions) + mark, `{"applied":{${applied.join(",")}}}`);
}
