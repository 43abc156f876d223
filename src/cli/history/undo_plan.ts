// Works out the undo of a mass change in three passes over the backups. Memory holds an entry for
// each of its keys, but no values other than the large collections.
//
// 1. Find the mass change, and follow each of its keys to the end of the backups.
// 2. Find the revision that each key had before.
// 3. Read the versions with those revisions.

import {
  type BackupRecord,
  type Block,
  BlockType,
  decodeBegin,
  decodeDamagedKey,
  findWallOffsetMs,
} from "../../backup/mod.ts";
import type { WatchEvent } from "../../store/types.ts";
import { EXIT, Exit } from "../exit.ts";
import type { Coverage } from "./advice.ts";
import { type MassChange, MassChangeDetector } from "./mass_changes.ts";
import type { Request } from "./options.ts";
import type { PartedWrite } from "./parted_writes.ts";
import type { Scan } from "./scan.ts";
import { Selection } from "./selection.ts";
import type { Backup } from "./source.ts";
import type { Version } from "./version_queue.ts";
import { toVersion, VersionReader } from "./version_reader.ts";

/** A key that the mass change has set or deleted. */
export interface Victim {
  readonly partition: number;
  /** Revision of the mass change's write, or of the first step of a parted write. */
  readonly revision: number;
  /** The revision that the key must still have, which is 0 if it must be absent. */
  expectedRevision: number;
  /** Time from which the key must be absent instead. */
  expiresAtMs: number | undefined;
  isWrittenSince: boolean;
  /** Whether its parted write may be another client's, wholly or in part. */
  isInDoubt: boolean;
  /** The highest earlier revision at which the key's state is known, or -1. */
  knownRevision: number;
  /** Revision of the value that it had then, or 0 if it was absent. */
  previousRevision: number;
  /** Position of that value in its revision, unless it comes from a copy. */
  previousSubIndex: number | undefined;
  /** Whether a whole copy precedes the write, so that `previousRevision` is certain. */
  isResolved: boolean;
}

export class UndoPlan {
  readonly change: MassChange;
  readonly coverage: Coverage;
  readonly victims: ReadonlyMap<string, Victim>;
  /** The backups that may have the earlier values. */
  readonly backups: readonly Backup[];
  readonly #scan: Scan;
  readonly #selection: Selection;

  private constructor(
    scan: Scan,
    backups: readonly Backup[],
    change: MassChange,
    coverage: Coverage,
    victims: ReadonlyMap<string, Victim>,
  ) {
    this.#scan = scan;
    this.#selection = new Selection(change.prefix, true);
    this.backups = backups;
    this.change = change;
    this.coverage = coverage;
    this.victims = victims;
  }

  /** Finds the mass change that began at a time, if there is one. */
  static async find(
    scan: Scan,
    { source, selection }: Request,
    beganMs: number,
  ): Promise<UndoPlan | undefined> {
    const victims = new Map<string, Victim>();
    // Which parted writes belong to the mass change is known only at the end.
    const candidates = new Map<PartedWrite, Victim>();
    const latestCandidates = new Map<string, Victim>();
    let found: MassChange | undefined;
    const detector = new MassChangeDetector(selection.text, (version, change) => {
      const { type, key, revision, parts } = version;
      if (victims.has(key)) follow(victims.get(key)!, version);
      else if (change?.beganMs === beganMs) {
        found = change;
        victims.set(key, createVictim(version, revision));
      }
      const continued = parts && candidates.get(parts);
      if (continued !== undefined) {
        continued.expectedRevision = revision;
        continued.expiresAtMs = version.expiresAtMs;
        return;
      }
      if (latestCandidates.has(key)) follow(latestCandidates.get(key)!, version);
      if (parts === undefined || type !== "put") return;
      const candidate = createVictim(version, parts.firstRevision);
      candidates.set(parts, candidate);
      latestCandidates.set(key, candidate);
    });
    const reader = new VersionReader(selection, detector);
    const isLive = await scan.feed(reader, source.recent);
    detector.flush();
    for (const [write, isMember] of found?.collections ?? []) {
      // Only the first change of a key is a member.
      if ((victims.get(write.key)?.revision ?? Infinity) < write.firstRevision) continue;
      victims.set(write.key, { ...candidates.get(write)!, isInDoubt: !isMember });
    }
    const isDamaged = scan.problems.size > 0 || source.hasUnreadable;
    const coverage = { knownMs: reader.knownMs, isLive, isDamaged };
    return found && new UndoPlan(scan, source.recent, found, coverage, victims);
  }

  /** Finds the state of each key just before the mass change wrote it. */
  async findPrevious(): Promise<void> {
    const byPartition = Map.groupBy(this.victims.values(), ({ partition }) => partition);
    /** The copy that is being read of each partition. */
    const copies = new Map<number, { applied: number; damaged: Set<Victim | undefined> }>();
    for await (const block of this.#readBlocks()) {
      const { type, partition, payload } = block;
      const copy = copies.get(partition);
      if (type === BlockType.Begin) {
        copies.set(partition, { applied: decodeBegin(payload).applied, damaged: new Set() });
      } else if (type === BlockType.Damaged) {
        copy?.damaged.add(this.victims.get(decodeDamagedKey(payload).key));
      } else if (type === BlockType.End && copy !== undefined) {
        for (const victim of byPartition.get(partition) ?? []) {
          if (copy.applied >= victim.revision || copy.damaged.has(victim)) continue;
          // A key that a whole copy lacks was absent then, even if its deletion is in a gap.
          learn(victim, copy.applied, undefined);
          victim.isResolved = true;
        }
      }
      for (const write of this.#selection.listWrites(block)) {
        const victim = this.victims.get(write.key);
        if (victim) learn(victim, "subIndex" in write ? write.revision : copy!.applied, write);
      }
    }
  }

  /** Yields the earlier value of each key in `wanted`, and removes the key from that set. */
  async *readPrevious(wanted: Set<string>): AsyncGenerator<Version, void> {
    const offsetsMs = new Map<number, number>();
    for await (const block of wanted.size === 0 ? [] : this.#readBlocks()) {
      const { type, partition, payload } = block;
      if (type === BlockType.Begin) {
        offsetsMs.set(partition, findWallOffsetMs(decodeBegin(payload)));
      }
      for (const write of this.#selection.listWrites(block)) {
        const victim = this.victims.get(write.key);
        if (victim?.previousRevision !== write.revision || !wanted.has(write.key)) continue;
        const subIndex = "subIndex" in write ? write.subIndex : undefined;
        if (subIndex !== undefined && subIndex !== victim.previousSubIndex) continue;
        wanted.delete(write.key);
        yield toVersion({ partition, wallOffsetMs: offsetsMs.get(partition)! }, "put", write, 0);
      }
      if (wanted.size === 0) return;
    }
  }

  /** Yields the blocks of the backups. Throws `Exit` at any damage, which could hide a version. */
  async *#readBlocks(): AsyncGenerator<Block, void> {
    for (const backup of this.backups) {
      for await (const block of this.#scan.read(backup)) {
        if ("problem" in block) throw new Exit(EXIT.error, "Cannot undo: the backup is damaged");
        yield block;
      }
    }
  }
}

/** Returns the victim of a write that began at `firstRevision` and has led to `version`. */
function createVictim(version: Version, firstRevision: number): Victim {
  const { type, partition, revision, expiresAtMs } = version;
  return {
    partition,
    revision: firstRevision,
    expectedRevision: type === "put" ? revision : 0,
    expiresAtMs,
    isWrittenSince: false,
    isInDoubt: false,
    knownRevision: -1,
    previousRevision: 0,
    previousSubIndex: undefined,
    isResolved: false,
  };
}

/** Records a version that has followed the mass change's write. */
function follow(victim: Victim, { type, revision, isCleanup }: Version): void {
  if (type === "expire") victim.expectedRevision = 0;
  else if (isCleanup) victim.expectedRevision = revision;
  else victim.isWrittenSince = true;
}

/** Records a key's state at a revision, if that is its latest known state before the mass change. */
function learn(
  victim: Victim,
  revision: number,
  write: BackupRecord | WatchEvent | undefined,
): void {
  const subIndex = write !== undefined && "subIndex" in write ? write.subIndex : undefined;
  // A transaction can write a key twice.
  const isLater = revision > victim.knownRevision ||
    revision === victim.knownRevision && (subIndex ?? -1) > (victim.previousSubIndex ?? Infinity);
  if (!isLater || revision >= victim.revision) return;
  victim.knownRevision = revision;
  victim.previousRevision = write?.value === undefined ? 0 : write.revision;
  victim.previousSubIndex = subIndex;
}
