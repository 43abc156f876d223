// One partition's part of a poll: encodes its events while the response has room, and stops only
// between two log entries (invariant: poll-ends-between-entries).
//
// An exact poll gives each large collection its value as of the poll's end, even if the collection
// has changed since. A poll for the latest states also drops the superseded events.

import type { PartitionId } from "../../base/ids.ts";
import { RESPONSE_CHUNK_SIZE_BYTES } from "../../base/limits.ts";
import type { Failure } from "../../node/service.ts";
import { findPositionBefore } from "../../node/serving/watch_hub.ts";
import { isCollectionMarker } from "../../store/mod.ts";
import type { Key, WatchEvent, WatchFilter } from "../../store/types.ts";
import { keyMember } from "../value_format.ts";
import { eventJson, exactEventJson, measureEvent } from "./event_encoding.ts";
import { type HistoryHost, type HistoryRange, HistoryReader } from "./history_reader.ts";
import { Lookahead } from "./lookahead.ts";

/** Size of a window of the lookahead, in pages and at most. */
const WINDOW_PAGES = 16;
const WINDOW_BYTES_MAX = 4 * 1024 * 1024;
/** Share of a dropped event's size that counts as sent, which bounds the work of one page. */
const DROPPED_SHARE = 1 / 256;

export interface PartitionPollHost extends HistoryHost {
  /** Whether events contain only keys and revisions. */
  readonly keysOnly: boolean;
  /** Set if the client keeps an exact copy. With `isLatest`, it wants no superseded event. */
  readonly exact?: { readonly isLatest: boolean } | undefined;
  /** Total length of the events at which the poll stops before the next log entry. */
  readonly lengthMax: number;
}

/** What the partitions of one response have used so far. */
export class PollUsage {
  length = 0;
  /** Size of the superseded events that were dropped. */
  droppedBytes = 0;
  /** Whether any event has a TTL. */
  hasTtl = false;
}

export class PartitionPoll {
  readonly partition: PartitionId;
  /** Revision after which the changes were left out for lack of room. */
  cutAfter: number | undefined;
  failure: Failure | undefined;
  readonly #host: PartitionPollHost;
  readonly #reader: HistoryReader;
  /** Undefined unless the poll is exact. */
  readonly #lookahead: Lookahead | undefined;
  /** Events that have been read and not taken, in reverse order. */
  #events: WatchEvent[] = [];
  /** Partition time at which those events were read. */
  #timeMs = 0;
  /** Revision of the last event that the client has or gets. */
  #takenRevision: number;
  /** The keys with a dropped event, of which the client has been told. */
  readonly #droppedKeys = new Set<Key>();

  constructor(host: PartitionPollHost, filter: WatchFilter, range: HistoryRange) {
    const { keysOnly, exact, lengthMax } = host;
    this.#host = host;
    this.partition = range.partition;
    this.#takenRevision = range.position.revision;
    // The client collects the entire response, so each large collection is sent at most once.
    const documents = keysOnly ? undefined : "latest";
    this.#reader = new HistoryReader(host, { ...filter, documents }, range);
    const windowBytes = Math.min(WINDOW_BYTES_MAX, WINDOW_PAGES * lengthMax);
    if (exact && !keysOnly) this.#lookahead = new Lookahead(host, filter, range, windowBytes);
  }

  get isDone(): boolean {
    return this.cutAfter !== undefined || this.#reader.isDone && this.#events.length === 0;
  }

  /** Reads a batch, unless events of the last one are left. */
  async fill(): Promise<void> {
    if (this.#events.length > 0) return;
    const batch = await this.#reader.read();
    if (batch.ok) [this.#events, this.#timeMs] = [batch.events.toReversed(), batch.timeMs];
    else this.failure = batch;
  }

  /** Returns up to about a chunk of the events that were read, and adds them to `usage`. */
  async take(usage: PollUsage): Promise<string> {
    const { lengthMax, exact } = this.#host;
    const lookahead = this.#lookahead;
    let taken = "";
    while (this.#events.length > 0 && taken.length < RESPONSE_CHUNK_SIZE_BYTES) {
      let event = this.#events.pop()!;
      const isFull = usage.length + DROPPED_SHARE * usage.droppedBytes >= lengthMax;
      if (isFull && event.revision > this.#takenRevision) {
        this.cutAfter = event.revision - 1;
        this.#events = [];
        break;
      }
      this.#takenRevision = event.revision;
      let isSuperseded = false;
      if (lookahead !== undefined && (exact!.isLatest || isCollectionMarker(event.value))) {
        if (!lookahead.covers(event)) {
          const rest = this.#reader.isDone ? this.#events.toReversed() : undefined;
          this.failure = await lookahead.moveTo(event, rest);
        }
        if (this.failure !== undefined) break;
        isSuperseded = lookahead.isSuperseded(event);
        if (!isSuperseded && isCollectionMarker(event.value)) event = await this.#render(event);
        if (this.failure !== undefined) break;
      }
      const text = isSuperseded && exact!.isLatest ? this.#drop(event, usage) : this.#encode(event);
      taken += text;
      usage.length += text.length;
      usage.hasTtl ||= event.expiresAtMs !== undefined;
    }
    return taken;
  }

  #encode(event: WatchEvent): string {
    const { exact, keysOnly } = this.#host;
    const data = exact && !keysOnly
      ? exactEventJson(this.partition, event, this.#timeMs)
      : eventJson(this.partition, event, this.#timeMs, keysOnly);
    return `event: ${event.kind}\ndata: ${data}\n\n`;
  }

  /** Returns the notice that a key has a dropped event, unless the response has it already. */
  #drop(event: WatchEvent, usage: PollUsage): string {
    usage.droppedBytes += measureEvent(event);
    if (this.#droppedKeys.has(event.key)) return "";
    this.#droppedKeys.add(event.key);
    return `event: dropped\ndata: {${keyMember(event.key)}}\n\n`;
  }

  /** Returns an event of a large collection with its value, if the replica can rebuild that. */
  async #render(event: WatchEvent): Promise<WatchEvent> {
    const batch = await new HistoryReader(
      this.#host,
      { kind: "key", key: event.key, documents: "all" },
      { partition: this.partition, position: findPositionBefore(event), until: event.revision },
    ).read();
    if (batch.ok) return { ...event, value: batch.events[0].value };
    this.failure = batch;
    return event;
  }
}
