// Checks a watch stream against the writes that it should report. Events must be in order, without
// duplicates or gaps, including across resumes. Every acknowledged write must appear, and a write
// of unknown outcome may appear at most once.

import { equalValues, show } from "../models/values.ts";
import type { Json } from "../history/types.ts";

/** Position in a watch stream, ordered by revision and then by sub-index. */
export interface WatchPosition {
  readonly revision: number;
  /**
   * Index within the revision. If omitted, events of one revision are distinguished by kind and
   * key.
   */
  readonly subIndex?: number;
}

export interface WatchedEvent extends WatchPosition {
  readonly kind: "put" | "delete" | "expire";
  readonly key: string;
  /** Value of a put. Not compared if omitted. */
  readonly value?: Json;
}

/** One connection of a watcher. Consecutive sessions represent a watcher that resumed. */
export interface WatchSession {
  /**
   * Position after which all events are expected. Default: the end of the previous session, or the
   * first event if there is no previous session.
   */
  readonly after?: WatchPosition;
  readonly events: readonly WatchedEvent[];
  /** Revision of the last progress notification. All events up to and including it are expected. */
  readonly through?: number;
}

/** A write. Without a revision its outcome is unknown, and it may appear once at any position. */
export interface WatchedWrite {
  readonly kind: "put" | "delete";
  readonly key: string;
  readonly value?: Json;
  readonly revision?: number;
}

export interface WatchOptions {
  /** Predicate for the watched keys. Default: all keys. */
  readonly includes?: (key: string) => boolean;
  /** Whether keys can expire, so that `expire` events need no matching write. Default: false. */
  readonly expires?: boolean;
}

export type WatchFlawKind =
  /** An event's position is lower than that of an earlier event. */
  | "out-of-order"
  /** Two consecutive events have the same position, within a session or across a resume. */
  | "repeated"
  /** An acknowledged write between two observed positions has no event. */
  | "gap"
  /** An event has no matching write. */
  | "invented"
  /** An event has the revision and key of a write, but a different kind or value. */
  | "different"
  /** An event is for a key that is not watched. */
  | "not-watched";

export interface WatchFlaw {
  readonly kind: WatchFlawKind;
  /**
   * Indexes of the session and event. At the end of a session, `event` is the number of its events.
   */
  readonly session: number;
  readonly event: number;
  /** For a `gap`, the revision of the missing write. */
  readonly revision?: number;
  readonly message: string;
}

/**
 * Returns the violations in a watcher's sessions. All sessions and writes must belong to one
 * partition.
 */
export function checkWatch(
  sessions: readonly WatchSession[],
  writes: readonly WatchedWrite[],
  options: WatchOptions = {},
): WatchFlaw[] {
  return new WatchCheck(sessions, writes, options).run();
}

class WatchCheck {
  readonly #sessions: readonly WatchSession[];
  readonly #options: WatchOptions;
  /**
   * Acknowledged writes to watched keys, sorted by revision. The writes of a transaction share a
   * revision.
   */
  readonly #decided: WatchedWrite[];
  readonly #byRevision = new Map<number, WatchedWrite[]>();
  readonly #unknown: (WatchedWrite | undefined)[];
  readonly #reported = new Set<WatchedWrite>();
  readonly #violations: WatchFlaw[] = [];
  /**
   * Events without a sub-index seen at the latest revision. Their array index serves as the
   * sub-index.
   */
  #unnumbered: { readonly revision: number; readonly told: string[] } = { revision: -1, told: [] };

  constructor(
    sessions: readonly WatchSession[],
    writes: readonly WatchedWrite[],
    options: WatchOptions,
  ) {
    this.#sessions = sessions;
    this.#options = options;
    const watched = writes.filter(({ key }) => this.#isWatched(key));
    this.#decided = watched.filter(({ revision }) => revision !== undefined)
      .sort((a, b) => a.revision! - b.revision!);
    this.#unknown = watched.filter(({ revision }) => revision === undefined);
    for (const write of this.#decided) {
      const same = this.#byRevision.get(write.revision!);
      if (same === undefined) this.#byRevision.set(write.revision!, [write]);
      else same.push(write);
    }
  }

  run(): WatchFlaw[] {
    let last: WatchPosition | undefined;
    this.#sessions.forEach((session, at) => {
      // A session without a start position continues where the previous one ended.
      const after = session.after ?? last;
      let previous = after;
      session.events.forEach((reported, i) => {
        const event = this.#numbered(reported);
        this.#order(previous, event, at, i);
        if (!this.#isWatched(event.key)) {
          this.#reportViolation(
            "not-watched",
            at,
            i,
            `${text(event)} is for a key that is not watched`,
          );
        } else this.#cause(event, at, i);
        if (previous !== undefined) this.#gaps(previous, event, at, i);
        if (previous === undefined || compare(event, previous) > 0) previous = event;
      });
      if (session.through !== undefined && previous !== undefined) {
        const through = { revision: session.through + 1, subIndex: 0 };
        if (compare(through, previous) > 0) {
          this.#gaps(previous, through, at, session.events.length);
        }
        if (compare({ revision: session.through, subIndex: Infinity }, previous) > 0) {
          previous = { revision: session.through, subIndex: Infinity };
        }
      }
      last = previous;
    });
    return this.#violations;
  }

  /**
   * Assigns a missing sub-index in order of arrival. A duplicate event gets the index of its first
   * occurrence.
   */
  #numbered(event: WatchedEvent): WatchedEvent {
    const { revision, subIndex, kind, key } = event;
    if (subIndex !== undefined) return event;
    if (this.#unnumbered.revision !== revision) this.#unnumbered = { revision, told: [] };
    const { told } = this.#unnumbered;
    const what = `${kind} ${key}`;
    const known = told.indexOf(what);
    return { ...event, subIndex: known >= 0 ? known : told.push(what) - 1 };
  }

  #isWatched(key: string): boolean {
    return this.#options.includes?.(key) ?? true;
  }

  #reportViolation(
    kind: WatchFlawKind,
    session: number,
    event: number,
    message: string,
    revision?: number,
  ): void {
    this.#violations.push({
      kind,
      session,
      event,
      message,
      ...revision !== undefined && { revision },
    });
  }

  #order(previous: WatchPosition | undefined, event: WatchedEvent, at: number, i: number): void {
    if (previous === undefined) return;
    const order = compare(event, previous);
    if (order === 0) {
      this.#reportViolation("repeated", at, i, `${text(event)} was already delivered`);
    } else if (order < 0) {
      this.#reportViolation(
        "out-of-order",
        at,
        i,
        `${text(event)} comes after position ${place(previous)}`,
      );
    }
  }

  /** Matches the event to the write that caused it, or reports a violation. */
  #cause(event: WatchedEvent, at: number, i: number): void {
    const same = this.#byRevision.get(event.revision) ?? [];
    const cause = same.find((write) => matchesWrite(event, write) && !this.#reported.has(write));
    if (cause !== undefined) {
      this.#reported.add(cause);
      return;
    }
    if (same.some((write) => matchesWrite(event, write))) return;
    if (event.kind === "expire" && this.#options.expires) return;
    const own = same.find((write) => write.key === event.key);
    if (own !== undefined) {
      const wanted = `${own.kind} ${show(own.key)}${
        own.kind === "put" ? ` = ${show(own.value)}` : ""
      }`;
      this.#reportViolation(
        "different",
        at,
        i,
        `${text(event)}, but revision ${event.revision} is ${wanted}`,
      );
      return;
    }
    const unknown = this.#unknown.findIndex((write) =>
      write !== undefined && matchesWrite(event, write)
    );
    if (unknown >= 0) {
      // A write of unknown outcome took effect here, so record its revision.
      const write = { ...this.#unknown[unknown]!, revision: event.revision };
      this.#unknown[unknown] = undefined;
      this.#byRevision.set(event.revision, [...same, write]);
      this.#reported.add(write);
      return;
    }
    this.#reportViolation("invented", at, i, `${text(event)} has no matching write`);
  }

  /** Reports the acknowledged writes strictly between two positions that have no event. */
  #gaps(from: WatchPosition, to: WatchPosition, at: number, i: number): void {
    const missing = to.revision > from.revision ? this.#restOf(from) : [];
    for (let k = this.#firstFrom(from.revision + 1); k < this.#decided.length; k++) {
      const write = this.#decided[k]!;
      if (write.revision! >= to.revision) break;
      if (!this.#reported.has(write)) missing.push(write);
    }
    for (const write of missing) {
      this.#reported.add(write);
      this.#reportViolation(
        "gap",
        at,
        i,
        `${write.kind} ${show(write.key)} at revision ${write.revision} is missing between ` +
          `${place(from)} and ${place(to)}`,
        write.revision,
      );
    }
  }

  /**
   * Returns the undelivered writes of the same revision after the position. Writes up to the
   * position may have been delivered before this watcher started.
   */
  #restOf({ revision, subIndex }: WatchPosition): WatchedWrite[] {
    if (subIndex === undefined) return [];
    const all = this.#byRevision.get(revision) ?? [];
    const untold = all.filter((write) => !this.#reported.has(write));
    const missing = all.length - Math.max(all.length - untold.length, subIndex + 1);
    return missing > 0 ? untold.slice(-missing) : [];
  }

  #firstFrom(revision: number): number {
    let low = 0;
    let high = this.#decided.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#decided[middle]!.revision! >= revision) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

function matchesWrite(event: WatchedEvent, write: WatchedWrite): boolean {
  if (event.key !== write.key || event.kind !== write.kind) return false;
  return event.kind !== "put" || event.value === undefined || write.value === undefined ||
    equalValues(event.value, write.value);
}

function compare(a: WatchPosition, b: WatchPosition): number {
  return a.revision - b.revision || (a.subIndex ?? 0) - (b.subIndex ?? 0) || 0;
}

function place({ revision, subIndex }: WatchPosition): string {
  return subIndex === undefined || subIndex === Infinity
    ? `${revision}`
    : `${revision}.${subIndex}`;
}

function text(event: WatchedEvent): string {
  const value = event.kind === "put" && event.value !== undefined ? ` = ${show(event.value)}` : "";
  return `${event.kind} ${show(event.key)}${value} at ${place(event)}`;
}
