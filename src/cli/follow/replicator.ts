// Asynchronous logical replication with anti-entropy, built on the dumps and changes of backups.
//
// - `catchUp` takes a consistent cut of the source and applies all changes up to it.
// - `copy` writes a partition's dump. The partition's changes continue from the dump's index.
//   Where it can, it compares the target with that same dump, so that `verify` needs no other.
// - `verify` compares checksums per hash slot, and rewrites the slots that differ.
//
// `catchUp` runs concurrently with the other two, which pin their partitions: a pinned partition's
// changes are buffered, and applied exactly up to the index of its dump. The target then equals
// that dump while the source keeps changing.
//
// Every fault has the same remedy. A gap in the history, a resumed copy, an edit with an unknown
// outcome and, with `--force`, another client's write all mark slots as damaged, and `verify`
// repairs them.
//
// The target may evict any of its cache entries, so it must only hold no entry that the source
// lacks.

import {
  FOLLOW_BATCH_COUNT_MAX,
  FOLLOW_BATCH_SIZE_BYTES_MAX,
  FOLLOW_DUMP_CONCURRENCY,
  FOLLOW_EDITED_MAX,
  FOLLOW_PINNED_SIZE_BYTES_MAX,
  FOLLOW_POLL_CONCURRENCY,
  FOLLOW_REQUESTS_MAX,
  FOLLOW_STEP_SIZE_BYTES,
} from "../../base/limits.ts";
import { isLocalKey } from "../../base/lock_keys.ts";
import { hashSlot } from "../../base/slot.ts";
import type { WatchEvent } from "../../store/types.ts";
import { isCollectionMarker, plainLength } from "../../store/value.ts";
import {
  type BackupSource,
  hasSlot,
  isTransient,
  type SlotRanges,
  type SourceMap,
} from "../backup/source.ts";
import { forEachLimited } from "../transfer/concurrency.ts";
import { EXIT, Exit } from "../exit.ts";
import { ChangeFeed } from "./change_feed.ts";
import type { Checkpoint, PartitionProgress } from "./checkpoint.ts";
import { type DumpedRecord, readDump, SlotChecksums } from "./dump.ts";
import type { RuleCopier } from "./rule_copier.ts";
import type { TargetWriter } from "./target_writer.ts";
import type { Context } from "../context.ts";

/** One of the two clusters. */
export interface Cluster {
  readonly context: Context;
  readonly api: BackupSource;
  readonly map: SourceMap;
}

export interface ReplicatorDeps {
  readonly source: Cluster;
  readonly target: Cluster;
  readonly writer: TargetWriter;
  readonly rules: RuleCopier;
  readonly state: Checkpoint;
  /** Resolves once this process holds the target's lock. */
  ensureLock(): Promise<void>;
}

interface Partition {
  readonly id: number;
  readonly slots: SlotRanges;
  /** The target's partitions that share a slot with this partition. */
  readonly targets: readonly number[];
  readonly progress: PartitionProgress;
  feed: ChangeFeed | undefined;
  isPinned: boolean;
  /** Number of audits that could not read all writes to `targets`. */
  auditGaps: number;
}

/** Slots of one partition that must be rewritten. */
interface Repair {
  readonly partition: Partition;
  readonly slots: ReadonlySet<number>;
}

/** The checksums of both clusters, and the count of `rules.narrowings` when they were begun. */
interface Comparison {
  readonly expected: SlotChecksums;
  readonly found: SlotChecksums;
  readonly narrowings: number;
}

function* slotsIn(ranges: SlotRanges): Generator<number> {
  for (const [start, end] of ranges) for (let slot = start; slot < end; slot++) yield slot;
}

function overlap(a: SlotRanges, b: SlotRanges): boolean {
  return a.some(([start, end]) => b.some((other) => start < other[1] && other[0] < end));
}

function lostWritesError({ id }: Partition): Exit {
  return new Exit(
    EXIT.conflict,
    `Cannot continue: partition ${id} of the old cluster no longer has writes that were already copied`,
  );
}

export class Replicator {
  /** Start time of the last call of `catchUp` that left no partition behind, in Unix ms. */
  caughtUpMs = Date.now();
  readonly #deps: ReplicatorDeps;
  readonly #partitions: readonly Partition[];
  /** The keys of `state.edited`. */
  readonly #edited: Set<string>;
  /** The count of `rules.narrowings` that has been acted on. */
  #narrowings = 0;
  /** The last step that writes to the target. Steps run sequentially. */
  #writing: Promise<unknown> = Promise.resolve();

  constructor(deps: ReplicatorDeps) {
    this.#deps = deps;
    const { source, target, state } = deps;
    this.#edited = new Set(state.edited);
    this.#partitions = source.map.partitions.map(({ partition: id, slots }) => {
      const progress = state.partitions[id];
      const { position } = progress;
      return {
        id,
        slots,
        targets: target.map.partitions.filter((other) => overlap(slots, other.slots))
          .map(({ partition }) => partition),
        progress,
        feed: position === undefined ? undefined : new ChangeFeed(source.api, id, position),
        isPinned: false,
        auditGaps: 0,
      };
    });
  }

  /** Whether the target is known to equal the source at the applied positions. */
  get isVerified(): boolean {
    return this.#partitions.every((partition) => !this.#needsVerifying(partition));
  }

  #needsVerifying({ progress, slots, feed }: Partition): boolean {
    return !progress.isVerified || feed === undefined ||
      this.#deps.writer.damaged.values().some((slot) => hasSlot(slots, slot));
  }

  /** Runs `write` with exclusive access to the target, audits the target and saves the state. */
  #step(write: () => Promise<void> | void, afterAudit?: () => void): Promise<void> {
    const { writer, rules, ensureLock } = this.#deps;
    const step = async () => {
      await ensureLock();
      await rules.copy(() => writer.save());
      this.#noteNarrowing();
      await write();
      await this.#audit();
      afterAudit?.();
      writer.save();
    };
    return this.#writing = this.#writing.then(step, step);
  }

  /** Audits the target. A step also does so before it writes, to spare other clients' writes. */
  async #audit(): Promise<void> {
    const { rules, writer } = this.#deps;
    const unread = await writer.audit(async () => {
      await rules.noteTargetRules();
      this.#noteNarrowing();
      return (key) => rules.excusesEviction(key);
    });
    for (const partition of this.#partitions) {
      if (!partition.targets.some((target) => unread.includes(target))) continue;
      partition.progress.isVerified = false;
      partition.auditGaps++;
    }
  }

  /**
   * Has all partitions verified again if keys that the target has evicted may have become durable.
   */
  #noteNarrowing(): void {
    const { rules, state } = this.#deps;
    if (rules.narrowings === this.#narrowings) return;
    this.#narrowings = rules.narrowings;
    state.completeMs = undefined;
    for (const { progress } of this.#partitions) progress.isVerified = false;
  }

  /** Runs a step that writes dumped records. */
  #put(partition: Partition, records: readonly DumpedRecord[], then?: () => void): Promise<void> {
    return this.#step(async () => {
      await this.#audit();
      this.#noteForCutover(partition, records);
      await this.#deps.writer.put(records);
      then?.();
    });
  }

  /** Notes the writes that the cutover must check, because the audit cannot. */
  #noteForCutover(
    { progress }: Partition,
    writes: readonly Pick<WatchEvent, "key" | "value" | "expiresAtMs">[],
  ): void {
    for (const { key, value, expiresAtMs } of writes) {
      if (expiresAtMs !== undefined) progress.hasTtls = true;
      if (!progress.isCopied || !isCollectionMarker(value) || this.#edited.has(key)) continue;
      if (this.#edited.size > FOLLOW_EDITED_MAX) continue;
      this.#edited.add(key);
      (this.#deps.state.edited ??= []).push(key);
    }
  }

  /** Continues a partition from a dump at `applied`, without the changes before it. */
  #restartAt(partition: Partition, applied: number): void {
    partition.progress.position = applied;
    partition.feed = new ChangeFeed(this.#deps.source.api, partition.id, applied);
  }

  #damageAll({ slots }: Partition): void {
    for (const slot of slotsIn(slots)) this.#deps.writer.damaged.add(slot);
  }

  // Changes.

  /**
   * Applies the changes that were acknowledged before the call, except in pinned partitions.
   * `onWrite` receives the key of each put and delete.
   */
  async catchUp(onWrite?: (key: string) => void): Promise<void> {
    const { source, state, writer } = this.#deps;
    const startedMs = Date.now();
    const positions = this.#partitions.map(({ progress }) => progress.position ?? 0);
    const heads = await source.api.heads();
    const lost = this.#partitions.find(({ id }, i) => !(heads.get(id)! >= positions[i]));
    if (lost !== undefined) throw lostWritesError(lost);
    const isBehind = ({ id, progress }: Partition) => (progress.position ?? -1) < heads.get(id)!;
    const isOpen = ({ isPinned, feed, progress }: Partition) =>
      !isPinned && feed !== undefined && progress.isCopied;
    do {
      const behind = this.#partitions.filter(isBehind);
      const pinnedCount = behind.filter(({ isPinned }) => isPinned).length;
      await forEachLimited(behind, FOLLOW_POLL_CONCURRENCY, async ({ id, feed, isPinned }) => {
        const share = isPinned
          ? FOLLOW_PINNED_SIZE_BYTES_MAX / Math.max(1, pinnedCount)
          : FOLLOW_STEP_SIZE_BYTES / behind.length;
        await feed?.fill(heads.get(id)!, share);
      });
      await this.#step(
        () => this.#applyBuffered(this.#partitions.filter(isOpen), heads, onWrite),
        () => {
          if (this.#partitions.some(isBehind) || writer.damaged.size > 0) return;
          this.caughtUpMs = startedMs;
          // An unverified target has a recovery point only if it has had one since its last repair.
          if (state.completeMs !== undefined || this.isVerified) state.completeMs = startedMs;
        },
      );
    } while (this.#partitions.some((partition) => isOpen(partition) && isBehind(partition)));
  }

  /** Applies the buffered changes of `partitions`, up to at most `limits`. */
  async #applyBuffered(
    partitions: readonly Partition[],
    limits: ReadonlyMap<number, number>,
    onWrite?: (key: string) => void,
  ): Promise<void> {
    const ends = partitions.map(({ id, feed }) => Math.min(feed!.revision, limits.get(id)!));
    const events = partitions.flatMap((partition, i) => {
      const events = partition.feed!.peek(ends[i]).filter(({ key }) => !isLocalKey(key));
      this.#noteForCutover(partition, events);
      return events;
    });
    if (events.length > 0) await this.#audit();
    await this.#deps.writer.apply(events);
    for (const { kind, key, evicted } of events) if (kind !== "expire" && !evicted) onWrite?.(key);
    partitions.forEach((partition, i) => {
      const { feed, progress } = partition;
      feed!.drop(ends[i]);
      progress.position = Math.max(progress.position!, ends[i]);
      if (!feed!.isGone) return;
      partition.feed = progress.position = undefined;
      this.#damageAll(partition);
    });
  }

  /** Brings a pinned partition exactly to the index of its dump. */
  async #advance(partition: Partition, applied: number): Promise<void> {
    const limits = new Map([[partition.id, applied]]);
    while (partition.feed !== undefined && partition.progress.position! < applied) {
      await partition.feed.fill(applied, FOLLOW_STEP_SIZE_BYTES);
      await this.#step(() => this.#applyBuffered([partition], limits));
    }
    if (partition.feed === undefined) {
      this.#damageAll(partition);
      this.#restartAt(partition, applied);
    } else if (partition.progress.position! > applied) throw lostWritesError(partition);
  }

  /** Runs `work` while `partitions` are pinned. */
  async #pinned<T>(partitions: readonly Partition[], work: () => Promise<T>): Promise<T> {
    for (const partition of partitions) partition.isPinned = true;
    try {
      // A step in flight may still be applying their changes.
      await this.#writing.catch(() => {});
      return await work();
    } finally {
      for (const partition of partitions) partition.isPinned = false;
    }
  }

  // The first copy.

  /** Copies the partitions that have no complete copy. `onKeys` receives each batch's key count. */
  async copy(onKeys: (count: number) => void): Promise<void> {
    for (const partition of this.#partitions) {
      const { id, progress } = partition;
      if (progress.isCopied) continue;
      const { copiedTo = "" } = progress;
      // A shared partition of the target is better compared once, and after all of its copies.
      const isAlone = !this.#partitions.some((other) =>
        other !== partition && other.targets[0] === partition.targets[0]
      );
      const isFirst = progress.position === undefined;
      const comparison = isAlone && isFirst ? this.#beginComparison() : undefined;
      const dump = readDump(this.#deps.source.api, id, (applied) => {
        // Keys from an earlier dump are kept, and `verify` repairs any later changes.
        if (progress.position !== undefined) this.#damageAll(partition);
        this.#restartAt(partition, applied);
      });
      await this.#pinned([partition], async () => {
        for await (const batch of inBatches(dump, ({ key }) => key > copiedTo)) {
          await this.#put(partition, batch, () => progress.copiedTo = batch.at(-1)!.key);
          for (const record of batch) comparison?.expected.add(record);
          onKeys(batch.length);
        }
        await this.#step(() => {}, () => {
          progress.isCopied = true;
          progress.copiedTo = undefined;
        });
        // The slots that differ stay damaged, so `verify` repairs them.
        if (comparison !== undefined) await this.#compareTarget([partition], comparison, []);
      });
    }
  }

  // Verification.

  /**
   * Compares the unverified partitions with the target and repairs them. Returns one key of each
   * slot that differs unexpectedly. A repaired partition stays unverified until the next call.
   */
  async verify(): Promise<string[]> {
    const unverified = this.#partitions.filter((partition) => this.#needsVerifying(partition));
    const differences: string[] = [];
    // Partitions that share a partition of the target are compared with one dump of it.
    for (const group of Map.groupBy(unverified, ({ targets }) => targets[0]).values()) {
      const repairs = await this.#pinned(group, () => this.#compare(group, differences));
      for (const repair of repairs) {
        await this.#pinned([repair.partition], () => this.#repair(repair));
      }
    }
    return differences;
  }

  /** Streams a pinned partition's dump. `index.applied` is set before the first record. */
  #dumpSource(partition: Partition, index: { applied: number }): AsyncGenerator<DumpedRecord[]> {
    return readDump(this.#deps.source.api, partition.id, (applied) => {
      index.applied = applied;
      if (partition.feed !== undefined) return;
      this.#damageAll(partition);
      this.#restartAt(partition, applied);
    });
  }

  /** Compares a group with the target, and returns what must be rewritten. */
  async #compare(group: readonly Partition[], differences: string[]): Promise<Repair[]> {
    const comparison = this.#beginComparison();
    for (const partition of group) {
      const index = { applied: 0 };
      for await (const records of this.#dumpSource(partition, index)) {
        for (const record of records) comparison.expected.add(record);
        partition.progress.hasTtls ||= records.some(({ deadlineMs }) => deadlineMs !== undefined);
      }
      await this.#advance(partition, index.applied);
    }
    await this.#step(() => {});
    return await this.#compareTarget(group, comparison, differences);
  }

  #beginComparison(): Comparison {
    const { rules } = this.#deps;
    const [isEntry, narrowings] = [rules.createEntryTest(), rules.narrowings];
    return { expected: new SlotChecksums(isEntry), found: new SlotChecksums(isEntry), narrowings };
  }

  /** Compares the target with the dumps of a pinned group, directly after an audit. */
  async #compareTarget(
    group: readonly Partition[],
    { expected, found, narrowings }: Comparison,
    differences: string[],
  ): Promise<Repair[]> {
    const { target, writer, rules } = this.#deps;
    // The target's dumps may lack the writes that the audit reports from here on.
    const damagedSince = writer.trackDamage();
    const gapsBefore = group.map(({ auditGaps }) => auditGaps);
    const targets = new Set(group.flatMap(({ targets }) => targets));
    await forEachLimited(targets, FOLLOW_DUMP_CONCURRENCY, async (id) => {
      for await (const records of readDump(target.api, id)) {
        for (const record of records) found.add(record);
      }
    });
    const repairs: Repair[] = [];
    await this.#step(() => {}, () => {
      for (const [i, partition] of group.entries()) {
        const slots = new Set<number>();
        let isEqual = true;
        for (const slot of slotsIn(partition.slots)) {
          const difference = expected.compare(found, slot, !writer.damaged.has(slot));
          if (difference === undefined) {
            if (!damagedSince.has(slot)) writer.damaged.delete(slot);
            continue;
          }
          if (difference === "lasting") {
            isEqual = false;
            const key = expected.examples.get(slot) ?? found.examples.get(slot)!;
            if (!writer.damaged.has(slot)) differences.push(key);
          }
          slots.add(slot);
          writer.damaged.add(slot);
        }
        // Keys with a TTL expire between any two dumps, so the audit alone verifies their repair.
        partition.progress.isVerified = isEqual && partition.auditGaps === gapsBefore[i] &&
          rules.narrowings === narrowings;
        if (slots.size > 0) repairs.push({ partition, slots });
      }
    });
    return repairs;
  }

  /** Rewrites the slots from a new dump, and then deletes the keys that were not rewritten. */
  async #repair({ partition, slots }: Repair): Promise<void> {
    const { target, writer, state } = this.#deps;
    const isWanted = ({ key }: DumpedRecord) => slots.has(hashSlot(key));
    const index = { applied: 0 };
    const begin = async () => {
      // Older changes must not overwrite the dump's records.
      await this.#advance(partition, index.applied);
      await this.#step(() => {}, () => state.completeMs = undefined);
      return { before: writer.audited, damagedSince: writer.trackDamage() };
    };
    let started: Awaited<ReturnType<typeof begin>> | undefined;
    for await (const batch of inBatches(this.#dumpSource(partition, index), isWanted)) {
      started ??= await begin();
      await this.#put(partition, batch);
    }
    const { before, damagedSince } = started ?? await begin();
    for (const { partition: id, slots: ranges } of target.map.partitions) {
      if (!slots.values().some((slot) => hasSlot(ranges, slot))) continue;
      const isStale = (record: DumpedRecord) => isWanted(record) && record.revision <= before[id];
      for await (const batch of inBatches(readDump(target.api, id), isStale)) {
        await this.#step(async () => {
          await this.#audit();
          await writer.delete(batch.map(({ key }) => key));
        });
      }
    }
    await this.#step(() => {}, () => {
      for (const slot of slots.difference(damagedSince)) writer.damaged.delete(slot);
    });
  }

  // The cutover. These methods expect an idle source, and no concurrent `catchUp`.

  /** Compares the collections written since the first copy, and marks the differing keys. */
  async compareEdited(isSame: (key: string) => Promise<boolean>): Promise<void> {
    const { writer, state } = this.#deps;
    if (this.#edited.size > FOLLOW_EDITED_MAX) {
      for (const { progress } of this.#partitions) progress.isVerified = false;
    } else {
      await forEachLimited(this.#edited, FOLLOW_REQUESTS_MAX, async (key) => {
        if (!await isSame(key)) writer.damage(key);
      });
    }
    this.#edited.clear();
    state.edited = [];
  }

  /** Copies the leased keys again, because a renewal extends their TTLs without a change. */
  async refreshLeased(): Promise<void> {
    const { api } = this.#deps.source;
    const partitions = this.#partitions.filter(({ progress }) => progress.hasTtls);
    await forEachLimited(partitions, FOLLOW_DUMP_CONCURRENCY, async (partition) => {
      const batches = inBatches(readDump(api, partition.id, undefined, "leased"), () => true);
      const first = await batches.next().catch((error) => {
        if (!(error instanceof Exit) || isTransient(error)) throw error;
        // The source is too old for this dump, so `verify` compares all of its deadlines.
        partition.progress.isVerified = false;
      });
      for (let next = first; next?.done === false; next = await batches.next()) {
        await this.#put(partition, next.value);
      }
    });
  }
}

/** Regroups the records that `isWanted` selects into non-empty batches. */
async function* inBatches(
  dump: AsyncIterable<DumpedRecord[]>,
  isWanted: (record: DumpedRecord) => boolean,
): AsyncGenerator<DumpedRecord[], void> {
  let batch: DumpedRecord[] = [];
  let sizeBytes = 0;
  for await (const records of dump) {
    for (const record of records.filter(isWanted)) {
      batch.push(record);
      sizeBytes += record.key.length + plainLength(record.value);
      for (const chunk of record.chunks) sizeBytes += chunk.length;
      if (batch.length < FOLLOW_BATCH_COUNT_MAX && sizeBytes < FOLLOW_BATCH_SIZE_BYTES_MAX) {
        continue;
      }
      yield batch;
      batch = [];
      sizeBytes = 0;
    }
  }
  if (batch.length > 0) yield batch;
}
