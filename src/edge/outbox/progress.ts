// What a proxy knows about the delivery of one segment, and the redo log that remembers it. Home's
// cursor is the authority, so a lost mark is found again there, and delivery continues on a full
// disk.
//
//   file   SEGMENT.marks, a `LineFile` with one `Mark` as JSON per line

import { IN_DOUBT } from "../../base/outbox_keys.ts";
import { type Disk, DiskError } from "../../platform/ports.ts";
import { LineFile, verifyLine } from "./line_file.ts";

export const ENTRY_STATES = ["pending", "applied", "rejected", "unknown"] as const;
export type EntryState = typeof ENTRY_STATES[number];

/** A change of the fields of {@linkcode Progress}. Null removes a cluster or a reason. */
export interface Mark {
  readonly clusterId?: string | null;
  readonly done?: number;
  readonly sent?: number;
  readonly reasons?: Readonly<Record<number, string | null>>;
}

/** Calls of `mark` must not overlap. */
export class Progress {
  /** The cluster that has the segment's cursor. Undefined while the cursor is still to be made. */
  clusterId: string | undefined;
  /** Number of entries that home has applied, or has recorded as not applied. */
  done = 0;
  /** Number of entries that may have reached home. It is at least `done`. */
  sent = 0;
  /** Why entries are not applied, by `seq`. A reason outlives a restore, which lowers `done`. */
  readonly reasons = new Map<number, string>();
  readonly file: LineFile;
  /** The sum of the marks that the disk has refused. */
  #unsaved: Mark = {};

  constructor(disk: Disk, path: string) {
    this.file = new LineFile(disk, path);
  }

  /**
   * Replays the marks up to the first damaged one. Returns the number of entries that they mention,
   * or `entryCount` if that is more. Throws `DiskError`.
   */
  load(entryCount: number): number {
    for (const { offset, bytes } of this.file.load()) {
      const payload = verifyLine(bytes);
      if (payload === undefined) {
        this.file.discardFrom(offset);
        this.#apply(this.#unsaved = { sent: entryCount });
        break;
      }
      this.#apply(JSON.parse(new TextDecoder().decode(payload)));
      entryCount = Math.max(entryCount, this.sent);
    }
    return entryCount;
  }

  describe(seq: number): { readonly state: EntryState; readonly reason: string | undefined } {
    const reason = this.reasons.get(seq);
    if (reason === undefined) return { state: seq > this.done ? "pending" : "applied", reason };
    return { state: reason === IN_DOUBT ? "unknown" : "rejected", reason };
  }

  /** Stores a mark and then applies it, even if the disk fails. Returns whether it is stored. */
  async mark(mark: Mark): Promise<boolean> {
    const { reasons } = this.#unsaved;
    const sum = { ...this.#unsaved, ...mark };
    this.#unsaved = reasons ? { ...sum, reasons: { ...reasons, ...mark.reasons } } : sum;
    try {
      await this.file.append([JSON.stringify(this.#unsaved)]).finally(() => this.file.close());
      this.#unsaved = {};
      return true;
    } catch (error) {
      if (error instanceof DiskError) return false;
      throw error;
    } finally {
      this.#apply(mark);
    }
  }

  #apply({ clusterId = this.clusterId, done = this.done, sent = this.sent, reasons }: Mark): void {
    this.clusterId = clusterId ?? undefined;
    this.done = done;
    this.sent = Math.max(sent, done);
    for (const [seq, reason] of Object.entries(reasons ?? {})) {
      if (reason === null) this.reasons.delete(Number(seq));
      else this.reasons.set(Number(seq), reason);
    }
  }
}
