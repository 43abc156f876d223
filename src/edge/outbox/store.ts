// The entries that a site has accepted, in order: a segmented log with group commit, and an index of
// IDs. Delivered entries stay, up to a share of the size limit, so that a retry finds its ID and a
// restored cluster gets them again. Nothing here depends on the value of the wall clock.

import { hexFromBytes } from "../../base/bytes.ts";
import { OUTBOX_STORING_MAX } from "../../base/limits.ts";
import { failure } from "../../node/api/errors.ts";
import type { Failure } from "../../node/service.ts";
import { type Disk, DiskError } from "../../platform/ports.ts";
import type { EdgePlatform } from "../config.ts";
import { attemptOnDisk } from "../copy/journal.ts";
import { MARKS_FILE, Segment, SEGMENT_FILE, type Submission } from "./segment.ts";

/** Size at which a segment ends, unless that is a larger share of the limit than the next. */
const SEGMENT_BYTES_MAX = 4 * 1024 * 1024;
const SEGMENT_SHARE_MAX = 1 / 32;
/** Share of the limit that delivered entries keep while there is room. */
const KEPT_SHARE = 1 / 8;
/** Number of delivered segments that stay. Each start reads all of their cursors at home. */
const KEPT_SEGMENTS_MAX = 1000;
/** Time for which an ID stays even if its space is needed, because a retry may come. */
const RETRY_WINDOW_MS = 600_000;
/**
 * Step of the wall clock after which a new segment begins. The machine may have been resumed from a
 * snapshot, and its earlier self may have continued the old segment.
 */
const CLOCK_STEP_MS = 10_000;

/** The place of an entry. */
export interface EntryRef {
  readonly segment: Segment;
  readonly seq: number;
}

export interface Acceptance extends EntryRef {
  /** Whether the ID was known, so that nothing was stored. */
  readonly isRepeat: boolean;
}

/** Submissions that share a write and a sync. */
interface Group {
  readonly submissions: Submission[];
  readonly stored: Promise<Failure | undefined>;
}

export interface StoreOptions {
  readonly name: string;
  readonly sizeBytesMax: number;
  readonly disk: Disk;
  /** Callback for new entries, and for a change of `isAccepting`. */
  onChange(): void;
}

export class OutboxStore {
  /** The segments, oldest first. There is always one. */
  readonly segments: Segment[] = [];
  /** Whether the last write has succeeded. */
  isAccepting = true;
  readonly #options: StoreOptions;
  readonly #platform: EdgePlatform;
  /** The value of `segment.base + seq` for each ID. */
  readonly #positions = new Map<string, number>();
  readonly #storing = new Map<string, Group>();
  /** The group that has not begun its write. */
  #waiting: Group | undefined;
  #lastWrite: Promise<unknown> = Promise.resolve();
  /** The segment that this process adds entries to. */
  #live: Segment | undefined;

  /** Reads the stored entries. Throws `DiskError`, or an error for a later format. */
  constructor(options: StoreOptions, platform: EdgePlatform) {
    this.#options = options;
    this.#platform = platform;
    const { disk, name } = options;
    const files = disk.list("");
    const marked = new Set(files.flatMap((file) => MARKS_FILE.exec(file)?.[1] ?? []));
    for (const file of files.filter((file) => SEGMENT_FILE.test(file))) {
      const segment = this.#addSegment(file);
      segment.load(marked.delete(segment.id));
      this.#index(segment, 0);
      const damaged = segment.ids.filter((id) => id === undefined).length;
      if (damaged === 0) continue;
      const fields = { event: "edge.outbox_damaged", file, entries: damaged } as const;
      platform.log.log("warn", "the outbox has an unfinished or damaged write", fields);
    }
    for (const id of marked) attemptOnDisk(() => disk.remove(`${id}.marks`));
    // An empty first segment gets a cursor too, and so is in every later backup (`reconciler.ts`).
    const isNew = this.segments.every(({ length, owner }) => length === 0 && owner !== name);
    const newest = isNew ? this.#findLive() : this.segments.at(-1)!;
    const sync = () => {
      using file = newest.file.open({ create: true });
      file.syncSync();
      disk.syncDirectorySync("");
    };
    // The last process may have died before its sync. A read-only disk can still deliver.
    if (isNew) sync();
    else this.isAccepting = attemptOnDisk(sync);
  }

  get sizeBytes(): number {
    return this.segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  /** The position of the newest entry. */
  get end(): number {
    const { base, length } = this.segments.at(-1)!;
    return base + length;
  }

  find(id: string): EntryRef | undefined {
    const position = this.#positions.get(id);
    if (position === undefined) return undefined;
    const segment = this.segments.findLast(({ base }) => base < position)!;
    return { segment, seq: position - segment.base };
  }

  /** Stores an entry durably, unless its ID is known. */
  async accept(submission: Submission): Promise<Acceptance | Failure> {
    const { id } = submission;
    while (this.#storing.has(id)) await this.#storing.get(id)!.stored;
    const known = this.find(id);
    if (known !== undefined) return { ...known, isRepeat: true };
    if (this.#storing.size >= OUTBOX_STORING_MAX) {
      return failure("overloaded", "none", "too many submissions are waiting for the disk");
    }
    const group = this.#waiting ??= {
      submissions: [],
      stored: this.#lastWrite = this.#lastWrite.then(this.#storeGroup, this.#storeGroup),
    };
    group.submissions.push(submission);
    this.#storing.set(id, group);
    return await group.stored ?? { ...this.find(id)!, isRepeat: false };
  }

  /** Adds no further entry to a segment, once the write in flight has ended. */
  async seal(segment: Segment): Promise<void> {
    if (this.#live === segment) this.#live = undefined;
    await this.#lastWrite;
  }

  /** Deletes the oldest delivered segments beyond those that stay. */
  prune(): void {
    const end = this.segments.findIndex(({ pendingCount }) => pendingCount > 0);
    const delivered = this.segments.slice(0, end < 0 ? undefined : end);
    let restBytes = delivered.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    for (const [i, { sizeBytes }] of delivered.entries()) {
      const isSurplus = (restBytes -= sizeBytes) >= KEPT_SHARE * this.#options.sizeBytesMax ||
        delivered.length - i > KEPT_SEGMENTS_MAX;
      if (!isSurplus || !this.#dropOldest()) return;
    }
  }

  readonly #storeGroup = async (): Promise<Failure | undefined> => {
    const { submissions } = this.#waiting!;
    this.#waiting = undefined;
    const failed = await this.#write(submissions).finally(() => {
      for (const { id } of submissions) this.#storing.delete(id);
    });
    if (failed !== undefined && this.isAccepting) {
      const fields = { event: "edge.outbox_full", reason: failed.detail } as const;
      this.#platform.log.log("error", "the outbox accepts no entries", fields);
    }
    this.isAccepting = failed === undefined;
    this.#options.onChange();
    return failed;
  };

  async #write(submissions: readonly Submission[]): Promise<Failure | undefined> {
    // Until the remains of a failed write are gone, a retry could be stored a second time.
    const repair = () => this.segments.at(-1)!.file.repair();
    try {
      await repair();
      while (this.sizeBytes >= this.#options.sizeBytesMax) {
        if (this.#dropOldest()) continue;
        return failure("disk-full", "none", "the outbox has reached --outbox-max");
      }
      const segment = this.#findLive();
      const { length } = segment;
      await segment.append(submissions);
      segment.usedAtMs = this.#platform.clock.monotonicMs();
      this.#index(segment, length);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      const outcome = await repair().then(() => "none" as const, () => "unknown" as const);
      if (error.code === "no-space") this.#dropOldest();
      return failure("disk-full", outcome, `the outbox cannot be written: ${error.message}`);
    }
  }

  #findLive(): Segment {
    const { name, sizeBytesMax } = this.#options;
    const live = this.#live;
    const hasRoom = live !== undefined &&
      live.file.sizeBytes < Math.min(SEGMENT_BYTES_MAX, SEGMENT_SHARE_MAX * sizeBytesMax);
    if (hasRoom && Math.abs(this.#measureWallOffsetMs() - live.wallOffsetMs) < CLOCK_STEP_MS) {
      return live;
    }
    const older = this.segments.at(-1);
    older?.file.close();
    const randomHex = hexFromBytes(this.#platform.random.bytes(8));
    return this.#live = this.#addSegment(Segment.nameNext(older, name, randomHex));
  }

  #measureWallOffsetMs(): number {
    const { clock } = this.#platform;
    return clock.wallMs() - clock.monotonicMs();
  }

  #addSegment(fileName: string): Segment {
    const segment = new Segment(this.#options.disk, fileName, this.segments.at(-1));
    segment.usedAtMs = this.#platform.clock.monotonicMs();
    segment.wallOffsetMs = this.#measureWallOffsetMs();
    this.segments.push(segment);
    return segment;
  }

  /** Adds the IDs of the entries after `seq`. */
  #index({ base, ids }: Segment, seq: number): void {
    while (seq < ids.length) {
      const id = ids[seq++];
      if (id !== undefined) this.#positions.set(id, base + seq);
    }
  }

  /** Deletes the oldest segment, unless it is still needed. Returns whether it is gone. */
  #dropOldest(): boolean {
    const [oldest, next] = this.segments;
    // The newest entries stay, because only their cursor shows that a cluster has lost any.
    if (next === undefined || next.base === this.end || oldest.pendingCount > 0) return false;
    if (this.#platform.clock.monotonicMs() - oldest.usedAtMs < RETRY_WINDOW_MS) return false;
    const { disk } = this.#options;
    // The entries must be gone for good first: without their marks, they would be pending.
    if (!attemptOnDisk(() => (oldest.file.remove(), disk.syncDirectorySync("")))) return false;
    attemptOnDisk(() => oldest.progress.file.remove());
    this.segments.shift();
    for (const id of oldest.ids) {
      if (id !== undefined && this.#positions.get(id)! <= next.base) this.#positions.delete(id);
    }
    return true;
  }
}
