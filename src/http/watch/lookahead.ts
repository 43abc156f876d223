// Finds the events of a poll that are superseded, by reading ahead in the history. An event is
// superseded if its key changes again by the poll's end (invariant: poll-drops-only-superseded).
//
// Polls are stateless, so each page reads ahead anew. A window therefore ends once the events in it
// that are not superseded reach a size. That bounds a page's work for a bulk import, while any
// number of versions of a hot key fit in one window.

import type { Failure } from "../../node/service.ts";
import { findPositionBefore } from "../../node/serving/watch_hub.ts";
import { isAfter, type WatchPosition } from "../../store/mod.ts";
import type { Key, WatchEvent, WatchFilter } from "../../store/types.ts";
import { measureEvent } from "./event_encoding.ts";
import { type HistoryHost, type HistoryRange, HistoryReader } from "./history_reader.ts";

interface LastChange extends WatchPosition {
  readonly sizeBytes: number;
}

export class Lookahead {
  readonly #host: HistoryHost;
  readonly #filter: WatchFilter;
  readonly #range: HistoryRange;
  readonly #windowBytes: number;
  /** The last change of each key in the window. */
  readonly #last = new Map<Key, LastChange>();

  constructor(host: HistoryHost, filter: WatchFilter, range: HistoryRange, windowBytes: number) {
    this.#host = host;
    this.#filter = filter;
    this.#range = range;
    this.#windowBytes = windowBytes;
  }

  /** Returns whether the window contains an event. Events must be passed in order. */
  covers(event: WatchEvent): boolean {
    const last = this.#last.get(event.key);
    return last !== undefined && !isAfter(event, last);
  }

  /** Returns whether the key of an event in the window changes again in the window. */
  isSuperseded(event: WatchEvent): boolean {
    return isAfter(this.#last.get(event.key)!, event);
  }

  /** Moves to the window that starts with an event. `rest` are all later events, if they are read. */
  async moveTo(
    first: WatchEvent,
    rest: readonly WatchEvent[] | undefined,
  ): Promise<Failure | undefined> {
    this.#last.clear();
    if (rest !== undefined) return void this.#add([first, ...rest]);
    const range = { ...this.#range, position: findPositionBefore(first) };
    const reader = new HistoryReader(this.#host, this.#filter, range);
    for (let totalBytes = 0; totalBytes < this.#windowBytes && !reader.isDone;) {
      const batch = await reader.read();
      if (!batch.ok) return batch;
      totalBytes += this.#add(batch.events);
      if (!reader.isDone) await new Promise<void>((resolve) => this.#host.clock.defer(resolve));
    }
    return undefined;
  }

  /** Adds events to the window, and returns by how much its last changes have grown. */
  #add(events: readonly WatchEvent[]): number {
    let grownBytes = 0;
    for (const event of events) {
      const { key, revision, subIndex } = event;
      const sizeBytes = measureEvent(event);
      grownBytes += sizeBytes - (this.#last.get(key)?.sizeBytes ?? 0);
      this.#last.set(key, { revision, subIndex, sizeBytes });
    }
    return grownBytes;
  }
}
