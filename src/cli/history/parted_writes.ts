// Recognizes the changes with which an import or a restore writes one large collection, by a state
// machine per key. Pure.
//
// `CollectionWriter` makes a *parted write*, which has these steps, each in its own revision:
//
// 1. It deletes the key, if the key exists.
// 2. It creates the collection from the first page of items.
// 3. It adds each further page. Every page but the last is full.
// 4. It replaces the TTL with the deadline, if the collection has a deadline.
//
// A backup does not record who made a change, so the form of the edits is the evidence. A page is
// inserted by key, which no Redis command does. Only the page of a list looks like `RPUSH`. A step
// that another client may have made puts the write in doubt. Time is never evidence that two
// changes belong together, but a pause is evidence against it.

import { COLLECTION_WRITE_PAGE_SIZE_BYTES, ITEMS_PAGE_MAX } from "../../base/limits.ts";
import { decodeListsChange } from "../../store/collections/change.ts";
import { findLayout } from "../../store/collections/layouts.ts";
import type { WatchEvent } from "../../store/types.ts";
import { isCollectionMarker } from "../../store/value.ts";
import { readEdits } from "./item_edits.ts";

/** Longest usual pause between the writes of one command. */
export const PAUSE_MS_MAX = 1500;
/** Pause after which a change that any client could make is no step of the same write. */
const STALL_MS_MAX = 60_000;
/** Number of items in the smallest full page, which is that of an import from Redis. */
const FULL_PAGE_ITEMS_MIN = ITEMS_PAGE_MAX / 2;
/** Number of a partition's latest writes that can be continued. An import writes one at a time. */
const OPEN_WRITES_MAX = 10_000;

/** Consecutive changes of a key, which are or may become a parted write. */
export interface PartedWrite {
  readonly key: string;
  readonly firstRevision: number;
  lastRevision: number;
  /** Revision of its first page, if it has one. */
  pageRevision: number | undefined;
  /** Recording times of its first and last step. */
  readonly beganMs: number;
  endedMs: number;
  /** Time of a cut that has none of its steps, if there is such a cut. */
  readonly beforeMs: number | undefined;
  /** Whether its steps may be separate commands. */
  isInDoubt: boolean;
  /** Whether a doubtful step has followed a pause, in which no command may have been running. */
  hasPause: boolean;
  /** Whether its first page extends a collection, so that earlier steps may be unrecorded. */
  readonly lacksStart: boolean;
  /** Whether a gap in the backup may hide later steps. */
  lacksEnd: boolean;
  /** Whether the key has changed after its last step. */
  isSuperseded: boolean;
}

/** Returns whether a write has several steps so far. */
export function isParted(write: PartedWrite | undefined): write is PartedWrite {
  return write !== undefined && write.lastRevision > write.firstRevision;
}

/** Returns whether a write ends with its first page, and so looks like `DEL` and `SADD`. */
export function isSinglePage({ pageRevision, lastRevision }: PartedWrite): boolean {
  return pageRevision === lastRevision;
}

/** A change that has the form of a step. */
interface Step {
  readonly kind: "delete" | "create" | "insert" | "append" | "deadline";
  readonly itemCount: number;
  readonly isFull: boolean;
  /** The expiry in partition time, if it is a TTL or, for the kind `deadline`, a deadline. */
  readonly expiresAtMs: number | undefined;
}

interface OpenWrite {
  readonly write: PartedWrite;
  last: Step;
  /** Number of items in the first page, if the write has replaced a key. */
  replacingCount?: number;
  /** Whether other commands ran between its deletion and its only page so far. */
  isUnproven?: boolean;
}

/** Follows the changes of one partition. */
export class PartTracker {
  readonly #open = new Map<string, OpenWrite>();
  #latest: OpenWrite | undefined;

  /** Returns the write of which a change is a step, if it has the form of a step. */
  take(event: WatchEvent, wallMs: number, beforeMs: number | undefined): PartedWrite | undefined {
    const { key, revision, subIndex } = event;
    const open = this.#open.get(key);
    this.#open.delete(key);
    if (open !== undefined) open.write.isSuperseded = true;
    if (subIndex > 0) return void this.#dropTransaction(revision);
    const step = toStep(event);
    if (step === undefined) return undefined;
    const isContinued = open !== undefined && extend(open, step, revision, wallMs);
    const { kind, isFull } = step;
    if (!isContinued && kind !== "delete" && kind !== "create" && !isFull) return undefined;
    const lacksStart = kind === "insert" || kind === "append";
    const latest = this.#latest = isContinued ? open : {
      last: step,
      write: {
        key,
        firstRevision: revision,
        lastRevision: revision,
        pageRevision: kind === "delete" ? undefined : revision,
        beganMs: wallMs,
        endedMs: wallMs,
        beforeMs,
        isInDoubt: lacksStart,
        hasPause: false,
        lacksStart,
        lacksEnd: false,
        isSuperseded: false,
      },
    };
    this.#open.set(key, latest);
    if (this.#open.size > OPEN_WRITES_MAX) this.#open.delete(this.#open.keys().next().value!);
    return latest.write;
  }

  /** Ends all writes at a gap that begins at `fromMs`. */
  skipGap(fromMs = 0): void {
    for (const { write } of this.#open.values()) {
      write.lacksEnd = fromMs < write.endedMs + PAUSE_MS_MAX;
    }
    this.#open.clear();
  }

  /** Takes back a step whose revision has further changes, because no import makes those. */
  #dropTransaction(revision: number): void {
    const write = this.#latest?.write;
    if (write?.lastRevision !== revision) return;
    write.lastRevision = write.firstRevision;
    this.#open.delete(write.key);
  }
}

function toStep(event: WatchEvent): Step | undefined {
  const { kind, value, contentType = "", expiresAtMs, wallDeadlineMs } = event;
  const noItems = { itemCount: 0, isFull: false, expiresAtMs };
  if (kind === "delete") return { kind, ...noItems };
  if (!isCollectionMarker(value)) return undefined;
  const [change, layout] = [decodeListsChange(value), findLayout(contentType)];
  if (change === undefined) {
    return wallDeadlineMs === undefined ? undefined : { kind: "deadline", ...noItems };
  }
  if (change.kind === "move" || layout === undefined) return undefined;
  let itemCount = 0;
  for (const { list, inserted, isByKey, place } of readEdits(change.edits)) {
    const isAppend = place < 0 && !isByKey;
    if (!change.isNew && !(layout.hasKeys ? isByKey : isAppend)) return undefined;
    if (layout.paged.includes(list)) itemCount += inserted;
  }
  return {
    kind: change.isNew ? "create" : layout.hasKeys ? "insert" : "append",
    itemCount,
    isFull: itemCount >= FULL_PAGE_ITEMS_MIN ||
      change.edits.length >= COLLECTION_WRITE_PAGE_SIZE_BYTES,
    expiresAtMs: wallDeadlineMs === undefined ? expiresAtMs : undefined,
  };
}

/** Adds a step to a write. Returns false if the step cannot continue that write. */
function extend(open: OpenWrite, step: Step, revision: number, wallMs: number): boolean {
  const { write } = open;
  const pauseMs = wallMs - write.endedMs;
  const verdict = judge(open, step, pauseMs);
  if (verdict === "separate") return false;
  write.hasPause ||= verdict === "doubtful" && pauseMs > PAUSE_MS_MAX;
  if (step.kind === "create") {
    write.pageRevision = revision;
    if (revision === write.lastRevision + 1) open.replacingCount = step.itemCount;
  }
  // An inserted page shows that an import has created the key, and an import deletes it first.
  const wasInDoubt = write.isInDoubt && !(open.isUnproven && step.kind === "insert");
  open.isUnproven = step.kind === "create" && verdict === "same" &&
    open.replacingCount === undefined;
  write.isInDoubt = wasInDoubt || open.isUnproven || verdict === "doubtful";
  write.lastRevision = revision;
  write.endedMs = wallMs;
  write.isSuperseded = false;
  open.last = step;
  return true;
}

/** Returns whether the same command has made a write and the next step. */
function judge(open: OpenWrite, step: Step, pauseMs: number): "same" | "doubtful" | "separate" {
  const { last, replacingCount = Infinity } = open;
  const [isPrompt, isStalled] = [pauseMs <= PAUSE_MS_MAX, pauseMs > STALL_MS_MAX];
  if (step.kind === "delete" || last.kind === "deadline") return "separate";
  if ((step.kind === "create") !== (last.kind === "delete")) return "separate";
  if (step.kind === "insert") {
    return last.isFull && (step.isFull ? !isStalled : isPrompt) ? "same" : "doubtful";
  }
  if (isStalled && !(last.isFull && step.isFull)) return "separate";
  if (step.kind === "create") return isPrompt ? "same" : "doubtful";
  if (step.kind === "append") {
    // A file that was not exported can have smaller pages.
    return last.isFull || last.itemCount >= replacingCount ? "doubtful" : "separate";
  }
  if (last.expiresAtMs === undefined) return "separate";
  return Math.abs(step.expiresAtMs! - last.expiresAtMs) <= STALL_MS_MAX ? "same" : "doubtful";
}
