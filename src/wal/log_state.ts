// In-memory state obtained by applying WAL frames in order: each group's hard state, snapshot,
// configuration and entry locations, plus tombstones and node records.
//
// Recovery and the writer share this code, so a checkpoint always matches the state that a full
// replay would produce. Damage reasons are stored in checkpoints.

import { assert } from "../base/assert.ts";
import { utf8Bytes, utf8TextOrUndefined } from "../base/bytes.ts";
import type { LogIndex, PartitionId, ReplicaId } from "../base/ids.ts";
import type { BatchBuffer } from "./batch_buffer.ts";
import {
  type BatchContent,
  type Commit,
  CommitFlag,
  FRAME_HEADER_BYTES,
  frameBytes,
  FrameType,
  getU64,
  GroupStateFlag,
  NO_GROUP,
  setU64,
  SnapshotOrigin,
} from "./format.ts";
import { GroupState } from "./group_state.ts";

export class LogState {
  readonly groups = new Map<PartitionId, GroupState>();
  readonly tombstones = new Map<PartitionId, ReplicaId>();
  readonly nodeRecords = new Map<number, Uint8Array>();
  /** Highest index of each group in each segment, which shows what a lagging follower needs. */
  readonly #highest = new Map<number, Map<PartitionId, LogIndex>>();
  /** Groups listed so far by the current checkpoint. All others are dropped when it ends. */
  #checkpointed: Set<PartitionId> | undefined;
  /**
   * Set if batches for unknown groups were lost. A group that appears later without a creation
   * record may then have lost data.
   */
  #holeReason: string | undefined;
  readonly #lostCreations = new Set<PartitionId>();

  /** Applies the frame at `offset` in `view`, which is stored at `position` in `segment`. */
  apply(view: DataView, offset: number, segment: number, position: number): void {
    const type = view.getUint8(offset + 8) as FrameType;
    const group = view.getUint32(offset + 12, true);
    const at = offset + FRAME_HEADER_BYTES;
    switch (type) {
      case FrameType.Append:
        return this.#applyAppend(view, at, group, segment, position, frameBytes(view, offset));
      case FrameType.Snapshot: {
        const installed = view.getUint32(at, true) === SnapshotOrigin.installed;
        return this.#seen(group).recordSnapshot(installed, {
          index: getU64(view, at + 8),
          term: getU64(view, at + 16),
          confState: copyBytes(view, at + 24, view.getUint32(at + 4, true)),
        });
      }
      case FrameType.Configuration:
        return this.#seen(group).recordConfiguration({
          index: getU64(view, at + 8),
          confState: copyBytes(view, at + 16, view.getUint32(at + 4, true)),
        });
      case FrameType.Created:
        this.#forget(group);
        this.#lostCreations.delete(group);
        this.groups.set(group, new GroupState(group, getU64(view, at)));
        return;
      case FrameType.Tombstone: {
        const replicaId = getU64(view, at);
        this.tombstones.set(group, Math.max(replicaId, this.tombstones.get(group) ?? 0));
        const record = this.groups.get(group);
        if (record !== undefined && record.replicaId <= replicaId) {
          this.#forget(group);
          this.groups.delete(group);
        }
        return;
      }
      case FrameType.NodeRecord: {
        const bytes = copyBytes(view, at + 8, view.getUint32(at + 4, true));
        this.nodeRecords.set(view.getUint32(at, true), bytes);
        return;
      }
      case FrameType.CheckpointBegin:
        this.#checkpointed = new Set();
        return;
      case FrameType.GroupState:
        return this.#applyGroupState(view, at, group);
      case FrameType.Commit:
        return;
    }
  }

  /** Finishes a batch. After a checkpoint, drops every group that the checkpoint did not list. */
  endBatch(commit: Commit): void {
    if ((commit.flags & CommitFlag.checkpoint) === 0 || this.#checkpointed === undefined) return;
    for (const group of this.groups.keys()) {
      if (!this.#checkpointed.has(group)) this.groups.delete(group);
    }
    this.#checkpointed = undefined;
  }

  /**
   * Records lost batches. `contents` is the group list from their commit frame. If it is null
   * (unreadable), all groups are marked as damaged.
   */
  recordDamage(contents: ReadonlyMap<PartitionId, BatchContent> | null, reason: string): void {
    for (const record of this.groups.values()) {
      record.closeRun();
      if (contents === null || contents.has(record.group)) record.markDamaged(reason);
    }
    if (contents === null) this.#holeReason ??= reason;
    else for (const group of contents.keys()) this.#lostCreations.add(group);
    // Also report groups that appear only in the lost batch.
    for (const group of contents?.keys() ?? []) if (!this.groups.has(group)) this.#seen(group);
  }

  /** Marks groups with missing entries as damaged. Returns true if any group was newly marked. */
  checkComplete(): boolean {
    let found = false;
    for (const record of this.groups.values()) {
      const missing = record.missingIndex();
      if (missing === 0 || record.damage !== null) continue;
      record.markDamaged(`entry ${missing} is missing`);
      found = true;
    }
    return found;
  }

  /** Returns the groups that need `segment` or an earlier one. */
  pins(segment: number): PartitionId[] {
    const pins: PartitionId[] = [];
    for (const { group, firstSegment } of this.groups.values()) {
      if (firstSegment <= segment) pins.push(group);
    }
    return pins;
  }

  /** Returns the oldest segment that recovery needs if this state is durable up to `current`. */
  findFirstNeeded(current: number): number {
    let first = current;
    for (const { firstSegment } of this.groups.values()) first = Math.min(first, firstSegment);
    return first;
  }

  /** Returns the group's highest index in `segment`, if this process wrote or recovered it. */
  highestIndex(segment: number, group: PartitionId): LogIndex | undefined {
    return this.#highest.get(segment)?.get(group);
  }

  forgetSegment(segment: number): void {
    this.#highest.delete(segment);
  }

  #applyAppend(
    view: DataView,
    at: number,
    group: PartitionId,
    segment: number,
    start: number,
    sizeBytes: number,
  ): void {
    const record = this.#seen(group);
    if ((view.getUint32(at, true) & 1) !== 0) {
      const term = getU64(view, at + 8);
      if (term < record.hardState.term) record.markDamaged("its term runs back");
      else record.hardState = { term, vote: getU64(view, at + 16), commit: getU64(view, at + 24) };
    }
    const count = view.getUint32(at + 4, true);
    if (count === 0) return;
    const first = getU64(view, at + 32);
    const last = first + count - 1;
    const run = { first, last, segment, start, end: start + sizeBytes };
    record.recordEntries(first, last, getU64(view, at + 40), run);
    let highest = this.#highest.get(segment);
    if (highest === undefined) this.#highest.set(segment, highest = new Map());
    if (last > (highest.get(group) ?? 0)) highest.set(group, last);
  }

  #applyGroupState(view: DataView, start: number, group: PartitionId): void {
    let at = start;
    const flags = view.getUint32(at, true);
    const replicaId = getU64(view, at + 8);
    const hardState = {
      term: getU64(view, at + 16),
      vote: getU64(view, at + 24),
      commit: getU64(view, at + 32),
    };
    const lastIndex = getU64(view, at + 40);
    const lastTerm = getU64(view, at + 48);
    at += 56;
    let record = this.groups.get(group);
    const known = record !== undefined && record.replicaId === replicaId;
    if (record === undefined || !known) {
      this.#forget(group);
      record = new GroupState(group, replicaId);
      const lost = this.#lostBefore(group);
      if (lost !== undefined) record.markDamaged(lost);
      this.groups.set(group, record);
    } else if (record.lastIndex !== lastIndex || record.lastTerm !== lastTerm) {
      record.markDamaged(`its log ends at ${record.lastIndex} where it had ended at ${lastIndex}`);
      record.clearRuns();
    }
    record.hardState = hardState;
    record.lastIndex = lastIndex;
    record.lastTerm = lastTerm;
    record.configuration = null;
    if ((flags & GroupStateFlag.configuration) !== 0) {
      const length = view.getUint32(at + 8, true);
      record.configuration = {
        index: getU64(view, at),
        confState: copyBytes(view, at + 12, length),
      };
      at += 12 + length;
    }
    if ((flags & GroupStateFlag.snapshot) !== 0) {
      const length = view.getUint32(at + 16, true);
      record.snapshot = {
        index: getU64(view, at),
        term: getU64(view, at + 8),
        confState: copyBytes(view, at + 20, length),
      };
      at += 20 + length;
    }
    const reasonLength = view.getUint32(at, true);
    if ((flags & GroupStateFlag.damaged) !== 0) {
      const reason = utf8TextOrUndefined(copyBytes(view, at + 4, reasonLength));
      record.markDamaged(reason ?? "its log was damaged");
    }
    this.#checkpointed?.add(group);
  }

  /** Encodes a checkpoint, which contains all of this state except the entries. */
  writeCheckpoint(buffer: BatchBuffer): void {
    const begin = buffer.begin(FrameType.CheckpointBegin, NO_GROUP, 8);
    buffer.view.setUint32(begin, this.groups.size, true);
    buffer.view.setUint32(begin + 4, 0, true);
    for (const [kind, record] of this.nodeRecords) buffer.nodeRecord(kind, record);
    for (const [group, id] of this.tombstones) buffer.replica(FrameType.Tombstone, group, id);
    for (const record of this.groups.values()) writeGroupState(buffer, record);
  }

  /**
   * Returns the group's state. A group without a creation record is added and marked as damaged.
   */
  #seen(group: PartitionId): GroupState {
    assert(group !== NO_GROUP, "a group frame must have a group ID");
    let record = this.groups.get(group);
    if (record === undefined) {
      record = new GroupState(group, 0);
      record.markDamaged(
        this.#holeReason ??
          (this.#lostCreations.has(group)
            ? "the record of its creation is damaged"
            : "it was never created"),
      );
      this.groups.set(group, record);
    }
    return record;
  }

  /**
   * Returns the reason that the group's creation record may be lost, or undefined if it cannot be.
   */
  #lostBefore(group: PartitionId): string | undefined {
    if (this.#lostCreations.has(group)) return "the record of its creation is damaged";
    return this.#holeReason;
  }

  /** Forgets where a deleted replica's entries are. */
  #forget(group: PartitionId): void {
    for (const highest of this.#highest.values()) highest.delete(group);
  }
}

function writeGroupState(buffer: BatchBuffer, record: GroupState): void {
  const { configuration, snapshot, hardState } = record;
  const reason = utf8Bytes(record.damage ?? "");
  const configurationBytes = configuration === null ? 0 : 12 + configuration.confState.length;
  const snapshotBytes = snapshot === null ? 0 : 20 + snapshot.confState.length;
  let at = buffer.begin(
    FrameType.GroupState,
    record.group,
    56 + configurationBytes + snapshotBytes + 4 + reason.length,
  );
  const { view, bytes } = buffer;
  const flags = (record.damage === null ? 0 : GroupStateFlag.damaged) |
    (configuration === null ? 0 : GroupStateFlag.configuration) |
    (snapshot === null ? 0 : GroupStateFlag.snapshot);
  view.setUint32(at, flags, true);
  view.setUint32(at + 4, 0, true);
  setU64(view, at + 8, record.replicaId);
  setU64(view, at + 16, hardState.term);
  setU64(view, at + 24, hardState.vote);
  setU64(view, at + 32, hardState.commit);
  setU64(view, at + 40, record.lastIndex);
  setU64(view, at + 48, record.lastTerm);
  at += 56;
  if (configuration !== null) {
    setU64(view, at, configuration.index);
    view.setUint32(at + 8, configuration.confState.length, true);
    bytes.set(configuration.confState, at + 12);
    at += configurationBytes;
  }
  if (snapshot !== null) {
    setU64(view, at, snapshot.index);
    setU64(view, at + 8, snapshot.term);
    view.setUint32(at + 16, snapshot.confState.length, true);
    bytes.set(snapshot.confState, at + 20);
    at += snapshotBytes;
  }
  view.setUint32(at, reason.length, true);
  bytes.set(reason, at + 4);
}

/** Copies bytes out of `view`, because records outlive the read buffer. */
function copyBytes(view: DataView, at: number, length: number): Uint8Array<ArrayBuffer> {
  return new Uint8Array(view.buffer, view.byteOffset + at, length).slice();
}
