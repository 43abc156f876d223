// WAL replay: reads the live entries in disk order, which is index order within each group.
// Checksums are verified again, because a second read can return different data than the scan did.

import type { LogIndex, PartitionId } from "../base/ids.ts";
import type { Clock, Disk } from "../platform/ports.ts";
import {
  APPEND_FIXED_BYTES,
  ENTRY_HEADER_BYTES,
  FRAME_HEADER_BYTES,
  frameBytes,
  FrameType,
  getU64,
  segmentName,
} from "./format.ts";
import type { Run } from "./group_state.ts";
import type { LogState } from "./log_state.ts";
import { SegmentReader } from "./segment_reader.ts";
import type { Entry, EntryVisitor, ReplayPause } from "./types.ts";

/** Time after which replay yields to the event loop. */
const SLICE_MS = 8;
/** Number of frames between clock checks. */
const FRAMES_PER_CHECK = 64;

interface GroupRun {
  readonly group: PartitionId;
  readonly first: LogIndex;
  readonly last: LogIndex;
  readonly start: number;
  readonly end: number;
}

/** Byte ranges to read in each segment. Later appends do not affect the plan. */
type ReplayPlan = ReadonlyMap<number, readonly GroupRun[]>;

/** Returns the locations of all live entries, grouped by segment and sorted by position. */
export function planReplay(state: LogState): ReplayPlan {
  const plan = new Map<number, GroupRun[]>();
  for (const { group, runs } of state.groups.values()) {
    for (const { first, last, segment, start, end } of runs as readonly Run[]) {
      const planned = { group, first, last, start, end };
      const list = plan.get(segment);
      if (list === undefined) plan.set(segment, [planned]);
      else list.push(planned);
    }
  }
  for (const list of plan.values()) list.sort((a, b) => a.start - b.start);
  return new Map([...plan].sort(([a], [b]) => a - b));
}

export class Replay {
  readonly #disk: Disk;
  readonly #folder: string;
  readonly #clock: Clock;
  readonly #plan: ReplayPlan;
  readonly #visitor: EntryVisitor;
  #sliceStartMs: number;
  #frames = 0;

  constructor(disk: Disk, folder: string, clock: Clock, plan: ReplayPlan, visitor: EntryVisitor) {
    this.#disk = disk;
    this.#folder = folder;
    this.#clock = clock;
    this.#plan = plan;
    this.#visitor = visitor;
    this.#sliceStartMs = clock.monotonicMs();
  }

  /** Visits all planned entries. Throws `DiskError` and propagates the visitor's errors. */
  async run(pause?: ReplayPause): Promise<void> {
    for (const [segment, runs] of this.#plan) {
      const path = `${this.#folder}/${segmentName(segment)}`;
      const reader = new SegmentReader(this.#disk, path, { freshWindows: true });
      try {
        await this.#segment(reader, runs, pause);
      } finally {
        reader.close();
      }
    }
  }

  /**
   * Reads every frame in the byte ranges covered by `runs`. These ranges contain no known damage.
   */
  async #segment(
    reader: SegmentReader,
    runs: readonly GroupRun[],
    pause?: ReplayPause,
  ): Promise<void> {
    const current = new Map<PartitionId, GroupRun>();
    let next = 0;
    let offset = 0;
    let stretchEnd = 0;
    while (next < runs.length || offset < stretchEnd) {
      if (offset >= stretchEnd) offset = runs[next].start;
      while (next < runs.length && runs[next].start <= offset) {
        const run = runs[next++];
        current.set(run.group, run);
        stretchEnd = Math.max(stretchEnd, run.end);
      }
      const type = reader.frameAt(offset);
      if (typeof type !== "number") {
        throw new Error(
          `Cannot replay ${reader.path}: invalid frame at byte ${type.badOffset} (${type.reason})`,
        );
      }
      if (type === FrameType.Append) this.#frame(reader, offset, current);
      offset += frameBytes(reader.view, reader.at(offset));
      const wait = pause?.();
      if (wait !== undefined) await wait;
      if (++this.#frames % FRAMES_PER_CHECK === 0) await this.#maybeYield();
    }
  }

  #frame(reader: SegmentReader, offset: number, runs: ReadonlyMap<PartitionId, GroupRun>): void {
    const { view } = reader;
    const at = reader.at(offset);
    const group = view.getUint32(at + 12, true);
    const run = runs.get(group);
    if (run === undefined || offset < run.start || offset >= run.end) return;
    visitEntries(view, at, run.first, run.last + 1, (entry) => this.#visitor(group, entry));
  }

  #maybeYield(): Promise<void> | void {
    if (this.#clock.monotonicMs() - this.#sliceStartMs < SLICE_MS) return;
    return new Promise((resolve) => {
      this.#clock.defer(() => {
        this.#sliceStartMs = this.#clock.monotonicMs();
        resolve();
      });
    });
  }
}

/** Visits the entries `[from, to)` of the verified Append frame at `offset`. They alias `view`. */
export function visitEntries(
  view: DataView,
  offset: number,
  from: LogIndex,
  to: LogIndex,
  visit: (entry: Entry) => void,
): void {
  let at = offset + FRAME_HEADER_BYTES;
  const count = view.getUint32(at + 4, true);
  let index = getU64(view, at + 32);
  at += APPEND_FIXED_BYTES;
  for (let i = 0; i < count; i++, index++) {
    const length = view.getUint32(at, true);
    if (index >= from && index < to) {
      visit({
        term: getU64(view, at + 8),
        index,
        type: view.getUint8(at + 4),
        data: new Uint8Array(view.buffer, view.byteOffset + at + ENTRY_HEADER_BYTES, length),
      });
    }
    at += ENTRY_HEADER_BYTES + length;
  }
}
