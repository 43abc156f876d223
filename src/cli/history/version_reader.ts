// Finds the versions of the selected keys in the blocks of one cluster's backups. Pure.
//
// Each partition has a position up to which its changes have been read. Backups overlap, so changes
// before that position are skipped. If a copy or a block of changes starts after it, the revisions
// in between are a gap. The next full copy then supplies the keys that were last written in the
// gap.

import {
  type BackupRecord,
  type Block,
  BlockType,
  type CopyBegin,
  decodeBegin,
  decodeCut,
  decodeDamagedKey,
  decodeHeader,
  decodeRecords,
  findWallOffsetMs,
  lastWholeRevision,
  openChanges,
} from "../../backup/mod.ts";
import { hashSlot } from "../../base/slot.ts";
import type { WatchEvent } from "../../store/types.ts";
import { COLLECTION_MARKER, isCollectionMarker } from "../../store/value.ts";
import { isAfter, type WatchPosition, WHOLE_REVISION } from "../../store/watch_position.ts";
import { changesItems } from "./item_edits.ts";
import { PartTracker } from "./parted_writes.ts";
import type { Selection } from "./selection.ts";
import { type Version, VersionQueue } from "./version_queue.ts";

/** Revisions whose changes are not recorded, including `to` but not `after`. */
interface Gap {
  readonly after: number;
  to: number;
  /** The last key that a copy has supplied for it. Another copy continues after that key. */
  suppliedKey?: string;
}

/** A full copy that is being read. */
interface Copy {
  readonly begin: CopyBegin;
  /** Whether all its blocks and values so far have been readable. */
  isWhole: boolean;
  hasKey: boolean;
}

interface PartitionState {
  readonly partition: number;
  position: WatchPosition | undefined;
  /** Time at which `position` was last known to be current. */
  knownMs: number | undefined;
  /** The gaps that no complete copy has followed yet. The first starts before all backups. */
  gaps: Gap[];
  copy: Copy | undefined;
  /** Partition time minus wall-clock time. */
  wallOffsetMs: number;
  /** Revision of the last change of a selected key. */
  changedRevision: number;
  /** The expiry of each selected large collection, as of its last change since the last gap. */
  readonly expiries: Map<string, number | "lease" | "none">;
  readonly parts: PartTracker;
}

export interface VersionSink {
  /** Receives the versions in the order of their times. */
  add(version: Version): void;
  /** Follows the versions of a cut, or those that were released without a cut. */
  endBatch?(cutMs: number | undefined): void;
}

export class VersionReader {
  readonly #selection: Selection;
  readonly #sink: VersionSink;
  readonly #queue: VersionQueue;
  readonly #partitions = new Map<number, PartitionState>();
  /** The only partition that matters. It is unknown for a prefix, and without a file header. */
  #partition: number | undefined;
  #hasLostBlocks = false;
  /** Time of the last cut that a restore would use. */
  #cutMs: number | undefined;
  /** First time by which every partition that matters had been read. */
  startMs: number | undefined;

  constructor(selection: Selection, sink: VersionSink) {
    this.#selection = selection;
    this.#sink = sink;
    this.#queue = new VersionQueue((version) => sink.add(version));
  }

  /** Time up to which the changes have been read, if any have. */
  get knownMs(): number | undefined {
    const times = [...this.#partitions.values()].flatMap(({ knownMs }) => knownMs ?? []);
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /** Processes a block. `restores` tells if a restore would use a cut. Throws `CodecError`. */
  take(block: Block, restores: (cutMs: number) => boolean): void {
    const { type, partition, payload } = block;
    if (type === BlockType.Header) return this.#takeHeader(payload);
    if (type === BlockType.Cut) return this.#takeCut(payload, restores);
    if (type === BlockType.Trailer || (this.#partition ?? partition) !== partition) return;
    const state = this.#findState(partition);
    if (type === BlockType.Begin) this.#begin(state, decodeBegin(payload));
    else if (type === BlockType.Changes) this.#takeChanges(state, payload);
    else if (state.gaps.length === 0) return;
    else if (type === BlockType.Records) this.#takeRecords(state, payload);
    else if (type === BlockType.Damaged) this.#takeDamaged(state, decodeDamagedKey(payload).key);
    else if (type === BlockType.End) this.#end(state);
    if (this.#queue.isFull) this.finish();
  }

  /** Notes that the blocks before the next one could not be read. */
  skipDamage(): void {
    this.#hasLostBlocks = true;
    for (const { copy } of this.#partitions.values()) if (copy !== undefined) copy.isWhole = false;
  }

  /** Notes that a backup has covered the time up to `wallMs`, although it had nothing to record. */
  extendTo(wallMs: number): void {
    for (const state of this.#partitions.values()) {
      if (state.knownMs !== undefined) state.knownMs = Math.max(state.knownMs, wallMs);
    }
  }

  /** Releases the versions that still wait for a cut, unless their transaction is incomplete. */
  finish(): void {
    this.#queue.releaseUpTo((partition) => {
      const { position } = this.#findState(partition);
      return position === undefined ? Infinity : lastWholeRevision(position);
    });
    this.#sink.endBatch?.(undefined);
  }

  #findState(partition: number): PartitionState {
    return this.#partitions.getOrInsertComputed(partition, () => ({
      partition,
      position: undefined,
      knownMs: undefined,
      gaps: [{ after: -1, to: Infinity }],
      copy: undefined,
      wallOffsetMs: 0,
      changedRevision: -1,
      expiries: new Map(),
      parts: new PartTracker(),
    }));
  }

  #takeHeader(payload: Uint8Array): void {
    for (const state of this.#partitions.values()) state.copy = undefined;
    if (this.#selection.isPrefix) return;
    const slot = hashSlot(this.#selection.text);
    this.#partition = decodeHeader(payload).partitions
      .find(({ slots }) => slots.some(([start, end]) => start <= slot && slot < end))?.partition;
    for (const partition of this.#partitions.keys()) {
      if (partition !== this.#partition) this.#partitions.delete(partition);
    }
  }

  #takeCut(payload: Uint8Array, restores: (cutMs: number) => boolean): void {
    const cut = decodeCut(payload);
    const isRead = ({ partition, applied }: typeof cut.partitions[number]) => {
      const position = this.#partitions.get(partition)?.position;
      return position !== undefined && applied <= lastWholeRevision(position);
    };
    // After damage, a cut may include changes that have not been read.
    const partitions = cut.partitions.filter(isRead);
    for (const { partition } of partitions) {
      const state = this.#findState(partition);
      state.knownMs = Math.max(state.knownMs ?? 0, cut.wallMs);
    }
    if (!restores(cut.wallMs)) return;
    this.#cutMs = cut.wallMs;
    this.#queue.releaseAt({ ...cut, partitions });
    this.#sink.endBatch?.(cut.wallMs);
  }

  /** Moves the position forward to `start`. The revisions that it passes are a gap. */
  #skipTo(state: PartitionState, start: WatchPosition, wallMs: number): void {
    const { partition, position, knownMs } = state;
    if (position !== undefined && !isAfter(start, position)) return;
    const after = position === undefined ? -1 : lastWholeRevision(position);
    if (position === undefined) {
      state.gaps[0].to = start.revision;
      this.startMs = Math.max(this.startMs ?? 0, wallMs);
    } else state.gaps.push({ after, to: start.revision });
    this.#queue.dropAfter(partition, after);
    if (position !== undefined || this.#hasLostBlocks) {
      const revision = after + 1;
      this.#queue.add({ type: "gap", key: "", partition, revision, wallMs, fromMs: knownMs });
    }
    state.position = start;
    state.expiries.clear();
    state.parts.skipGap(knownMs);
    state.knownMs = wallMs;
  }

  #begin(state: PartitionState, begin: CopyBegin): void {
    this.#skipTo(state, { revision: begin.applied, subIndex: WHOLE_REVISION }, begin.wallMs);
    state.copy = { begin, isWhole: true, hasKey: false };
    state.wallOffsetMs = findWallOffsetMs(begin);
  }

  /** Returns the gaps for which a copy's keys are listed. A prefix lists only what has changed. */
  #listOpenGaps({ gaps }: PartitionState): Gap[] {
    return this.#selection.isPrefix ? gaps.filter(({ after }) => after >= 0) : gaps;
  }

  #takeRecords(state: PartitionState, payload: Uint8Array): void {
    const gaps = this.#listOpenGaps(state);
    if (gaps.length === 0 || !this.#selection.mayOccurIn(payload)) return;
    for (const record of decodeRecords(payload)) {
      const { key, revision } = record;
      if (!this.#selection.has(key)) continue;
      if (state.copy !== undefined) state.copy.hasKey = true;
      const gap = gaps.find(({ after, to }) => after < revision && revision <= to);
      if (gap === undefined || key <= (gap.suppliedKey ?? "")) continue;
      // Damage may have hidden earlier keys of a prefix, which the next copy must supply.
      if (state.copy?.isWhole || !this.#selection.isPrefix) gap.suppliedKey = key;
      const wallMs = state.copy?.begin.wallMs ?? state.knownMs ?? 0;
      this.#queue.add({ ...toVersion(state, "put", record, wallMs), isCopied: true });
    }
  }

  #takeDamaged(state: PartitionState, key: string): void {
    const { copy, partition } = state;
    if (copy === undefined || !this.#selection.has(key)) return;
    copy.isWhole = false;
    if (this.#listOpenGaps(state).length === 0) return;
    const { applied: revision, wallMs } = copy.begin;
    this.#queue.add({ type: "damaged", key, partition, revision, wallMs, isCopied: true });
  }

  #end(state: PartitionState): void {
    const { copy, partition, gaps, changedRevision } = state;
    state.copy = undefined;
    if (!copy?.isWhole) return;
    const { applied: revision, wallMs } = copy.begin;
    // A copy that precedes a gap cannot fill that gap.
    state.gaps = gaps.filter(({ to }) => to > revision);
    const lastGap = gaps.findLast(({ to }) => to <= revision);
    if (copy.hasKey || this.#partition === undefined || lastGap === undefined) return;
    if (lastGap.to < revision && changedRevision > lastGap.to) return;
    const { text: key } = this.#selection;
    this.#queue.add({ type: "absent", key, partition, revision, wallMs, isCopied: true });
  }

  #takeChanges(state: PartitionState, payload: Uint8Array): void {
    const { from, to, wallMs, events } = openChanges(payload);
    this.#skipTo(state, from, wallMs);
    const position = state.position!;
    if (isAfter(position, to)) return;
    for (const event of this.#selection.mayOccurIn(payload) ? events : []) {
      if (!this.#selection.has(event.key) || !isAfter(event, position)) continue;
      state.changedRevision = event.revision;
      const change = toVersion(state, event.kind, event, wallMs);
      change.recordedMs = wallMs;
      change.isCleanup = trackCleanup(state, event);
      change.parts = state.parts.take(event, wallMs, this.#cutMs);
      this.#queue.addChange(change);
    }
    state.position = to;
    state.knownMs = Math.max(state.knownMs!, wallMs);
  }
}

/**
 * Returns whether a change keeps the content of a large collection, as the steps do that tidy a
 * sorted set after a command (invariant: sorted-set-indexes).
 */
function trackCleanup({ expiries }: PartitionState, event: WatchEvent): boolean {
  const { key, value, contentType = "", expiresAtMs = "none", leaseTtlMs } = event;
  if (!isCollectionMarker(value)) {
    expiries.delete(key);
    return false;
  }
  const before = expiries.get(key);
  const expiry = leaseTtlMs === undefined ? expiresAtMs : "lease";
  expiries.set(key, expiry);
  return before === expiry && !changesItems(value, contentType);
}

export function toVersion(
  { partition, wallOffsetMs }: Pick<PartitionState, "partition" | "wallOffsetMs">,
  type: WatchEvent["kind"],
  write: BackupRecord | WatchEvent,
  wallMs: number,
): Version {
  const { key, revision, contentType, expiresAtMs, leaseTtlMs, wallDeadlineMs } = write;
  const value = isCollectionMarker(write.value) ? COLLECTION_MARKER : write.value;
  const version = { type, key, partition, revision, wallMs, value, contentType };
  if (leaseTtlMs !== undefined) return { ...version, isLeased: true };
  if (expiresAtMs === undefined) return version;
  return { ...version, expiresAtMs: wallDeadlineMs ?? expiresAtMs - wallOffsetMs };
}
