// Finds mass changes among the changes of a prefix, by burst detection. Pure.
//
// A backup does not record which client or command made a change. The detector therefore looks at
// batches, which are the changes of one cut, and so of about a second:
//
// 1. A mass change begins with a batch that sets or deletes many more keys than the batches before
//    it. It continues until the changes pause or thin out.
// 2. If a bulk command has made it, `bulk_writes.ts` tells its members from other writes.
// 3. Otherwise, a script has written key by key, and all changes of its kind are members.
// 4. Only the first change of a key is a member. A second one may be a repair.
// 5. A large collection that an import writes in parts counts as one write, at its first page. It
//    belongs to a mass change that sets keys just before or after it.
//
// If changes that would pass for members were going on before, or never stop, the members are in
// doubt, and the mass change has no safe undo.

import { isWaiterKey } from "../../base/lock_keys.ts";
import {
  countPerRevision,
  findCommonPrefix,
  findPrefix,
  selectBulk,
  SPREAD_FACTOR,
  trimToSeparator,
} from "./bulk_writes.ts";
import { isParted, isSinglePage, type PartedWrite, PAUSE_MS_MAX } from "./parted_writes.ts";
import type { Version } from "./version_queue.ts";
import type { VersionSink } from "./version_reader.ts";

/** Number of keys in one batch from which their changes can be a mass change. */
const KEYS_MIN = 10;
/** Factor by which a mass change exceeds the usual number of changes. */
const BURST_FACTOR = 5;
/** Share of the unusual changes that a bulk change makes in revisions with several keys. */
const BULK_SHARE_MIN = 0.9;
/** Period before a mass change in which similar writes put it in doubt. */
export const LOOKBACK_MS = 10_000;
/** Number of seconds whose median is the usual number of changes. */
const USUAL_SECONDS = 5;
/** Number of batches after which continuing writes count as traffic. */
const LASTING_BATCHES = 3;
/** Longest pause within a range deletion, which can wait for an election. */
const RANGE_PAUSE_MS_MAX = 10_000;
/** Longest pause before the last few changes, or after the first few. A backup polls every 250 ms. */
const EDGE_PAUSE_MS_MAX = 750;
/** Number of keys that a mass change remembers in order to count each key once. */
const KEYS_REMEMBERED_MAX = 500_000;

type Kind = "put" | "delete";
const KINDS: readonly Kind[] = ["put", "delete"];

export interface MassChange {
  /** Time of its first change, which also identifies it. */
  readonly beganMs: number;
  /** Time of its last change. */
  endedMs: number;
  /** Time of the last cut that has none of its changes, if there is such a cut. */
  beforeMs: number | undefined;
  /** Common prefix of its keys, up to a separator. */
  prefix: string;
  setCount: number;
  deletedCount: number;
  /** Number of further changes of its keys while it went on. */
  repeatCount: number;
  /** Number of similar changes under its prefix while it went on, which were taken for others'. */
  bystanderCount: number;
  /** Whether similar changes were going on before it, or went on after it. */
  isAmidTraffic: boolean;
  /** Whether the backup has a gap at its time. */
  hasGap: boolean;
  /** The parted writes of its time, each with whether it is known to be a member as a whole. */
  readonly collections: Map<PartedWrite, boolean>;
}

export interface Gap {
  /** Time of the last cut before it, if there is one. */
  readonly beforeMs: number | undefined;
  readonly toMs: number;
}

/** A mass change that later batches can still join. */
interface Burst {
  readonly change: MassChange;
  readonly kinds: readonly Kind[];
  readonly isBulk: boolean;
  /** Number of changes from which a batch continues it. Such a batch is *dense*. */
  readonly countMin: number;
  /** Recording time of the last change of a dense batch. */
  denseMs: number;
  denseCount: number;
  /** Number of changes in its largest batch. */
  peakCount: number;
  /** Number of batches with similar writes that have followed the last dense one without a pause. */
  tailCount: number;
  tailMs: number;
  readonly keys: Set<string>;
  /** The last key that it has changed in each partition. */
  readonly cursors: Map<number, string>;
}

interface Batch {
  readonly versions: readonly Version[];
  /** The versions that can be part of a mass change. */
  readonly writes: readonly Version[];
  readonly beforeMs: number | undefined;
  readonly members: Map<Version, MassChange>;
  /** The members, and the further changes of their keys. */
  readonly claimed: Set<Version>;
}

/** What remains of a batch as evidence of the usual traffic. */
interface Sample {
  readonly timeMs: number;
  readonly counts: Readonly<Record<Kind, number>>;
  /** Its writes without their values, each with the mass change that it belongs to. */
  readonly writes: readonly {
    readonly type: Version["type"];
    readonly key: string;
    readonly isBulk: boolean;
    readonly change: MassChange | undefined;
  }[];
}

/** Number of writes in a sample. */
const SAMPLE_WRITES_MAX = 1000;

export class MassChangeDetector implements VersionSink {
  readonly #prefix: string;
  readonly #emit: (version: Version, change: MassChange | undefined) => void;
  #versions: Version[] = [];
  #cutMs: number | undefined;
  /** The last batch, which is held back because it may hold the start of a mass change. */
  #held: Batch | undefined;
  #samples: Sample[] = [];
  /** The open bursts, the latest first. */
  #bursts: Burst[] = [];
  #beganMs = 0;
  readonly #changes: MassChange[] = [];
  /** The writes that have a page, each with the mass change of which that page is a member. */
  readonly #pagedWrites = new Map<PartedWrite, MassChange | undefined>();
  /** The last gap, joined with the gaps and mass changes that lead into it. */
  gap: Gap | undefined;

  /** `emit` gets every version in order, with the mass change of which it is a member. */
  constructor(prefix: string, emit: (version: Version, change: MassChange | undefined) => void) {
    this.#prefix = prefix;
    this.#emit = emit;
  }

  add(version: Version): void {
    this.#versions.push(version);
  }

  endBatch(cutMs: number | undefined): void {
    const [versions, beforeMs] = [this.#versions, this.#cutMs];
    this.#cutMs = cutMs ?? beforeMs;
    if (versions.length === 0) return;
    this.#versions = [];
    const writes = versions.filter(isWrite);
    const batch: Batch = { versions, writes, beforeMs, members: new Map(), claimed: new Set() };
    for (const version of versions) if (version.type === "gap") this.#takeGap(version, beforeMs);
    if (writes.length > 0) this.#classify(batch);
    this.#release();
    this.#held = batch;
  }

  /** Emits the last versions, and completes the mass changes. Call it after the last batch. */
  flush(): void {
    this.#release();
    const writes = [...this.#pagedWrites].filter(([write]) => isParted(write))
      .sort(([a], [b]) => a.beganMs - b.beganMs);
    for (const change of this.#changes) {
      if (change.setCount > 0) addCollections(change, writes, this.#prefix.length);
    }
  }

  /** Emits the versions that are held back. */
  #release(): void {
    const held = this.#held;
    this.#held = undefined;
    for (const version of held?.versions ?? []) {
      const [{ parts, revision }, change] = [version, held!.members.get(version)];
      if (parts?.pageRevision === revision) this.#pagedWrites.set(parts, change);
      this.#emit(version, change);
    }
  }

  /** Notes a gap. A mass change can cause gaps, by outrunning the backup. */
  #takeGap({ fromMs = 0, wallMs }: Version, cutMs: number | undefined): void {
    const isNear = (endMs: number) => fromMs < endMs + PAUSE_MS_MAX;
    const changes = this.#bursts.map(({ change }) => change).filter((one) => isNear(one.endedMs));
    for (const change of changes) change.hasGap = true;
    const earlier = this.gap !== undefined && isNear(this.gap.toMs) ? this.gap : undefined;
    const beforeMs = [...changes, ...earlier ? [earlier] : []]
      .reduce((least, one) => Math.min(least, one.beforeMs ?? 0), cutMs ?? 0);
    this.gap = { beforeMs: beforeMs || undefined, toMs: Math.max(wallMs, earlier?.toMs ?? 0) };
  }

  #classify(batch: Batch): void {
    const timeMs = findFirstMs(batch.writes);
    this.#samples = this.#samples.filter((sample) => sample.timeMs > timeMs - LOOKBACK_MS);
    let traffic: MassChange | undefined;
    this.#bursts = this.#bursts.filter((burst) => {
      const outcome = this.#continue(burst, batch);
      if (outcome === "surge") traffic = burst.change;
      return outcome === "open";
    });
    this.#open(batch, traffic);
    const sizes = countPerRevision(batch.writes);
    const step = Math.ceil(batch.writes.length / SAMPLE_WRITES_MAX);
    this.#samples.push({
      timeMs,
      counts: { put: countKeys(batch.writes, "put"), delete: countKeys(batch.writes, "delete") },
      writes: batch.writes.filter((_, i) => i % step === 0).map((write) => {
        const { type, key } = write;
        return { type, key, isBulk: sizes(write) > 1, change: batch.members.get(write) };
      }),
    });
  }

  /** Returns the median number of changed keys in the seconds before a time. */
  #findUsual(kind: Kind, timeMs: number): number {
    const counts = new Array<number>(USUAL_SECONDS).fill(0);
    for (const sample of this.#samples) {
      const second = Math.max(0, Math.round((timeMs - sample.timeMs) / 1000) - 1);
      if (second < USUAL_SECONDS) counts[second] += sample.counts[kind];
    }
    return counts.sort((a, b) => a - b)[USUAL_SECONDS >> 1];
  }

  #findCountMin(kind: Kind, timeMs: number): number {
    return Math.max(KEYS_MIN, BURST_FACTOR * this.#findUsual(kind, timeMs));
  }

  /** Adds a batch's members to a burst, unless the batch shows that the burst is over. */
  #continue(burst: Burst, batch: Batch): "open" | "over" | "surge" {
    const { change, kinds, isBulk } = burst;
    const mayStall = isBulk && !kinds.includes("put");
    const quietMs = findFirstMs(batch.writes) - Math.max(burst.denseMs, burst.tailMs);
    if (quietMs > (mayStall ? RANGE_PAUSE_MS_MAX : PAUSE_MS_MAX)) return "over";
    const own = listUnclaimed(batch, kinds);
    const prefix = findPrefix(own, isBulk, this.#prefix.length);
    const wider = findCommonPrefix(prefix ?? change.prefix, change.prefix);
    const found = selectMembers(burst, own, wider);
    const pauseMs = findFirstMs(found) - burst.denseMs;
    const isRange = mayStall && wider === change.prefix;
    if (isBulk && found.filter(({ key }) => burst.keys.has(key)).length * 2 > found.length) {
      return "over";
    }
    // The start of lasting traffic looks like a mass change, and must not hide a real one.
    const isLasting = !isRange && burst.denseCount >= LASTING_BATCHES;
    if (isLasting && found.length >= BURST_FACTOR * burst.peakCount) {
      change.isAmidTraffic = true;
      return "surge";
    }
    const pauseMsMax = isRange ? RANGE_PAUSE_MS_MAX : PAUSE_MS_MAX;
    if (found.length >= burst.countMin && pauseMs <= pauseMsMax) {
      change.prefix = wider;
      joinDense(burst, batch, found);
      return "open";
    }
    const rest = selectMembers(burst, own, change.prefix);
    if (rest.length === 0) return "open";
    for (const write of pauseMs <= PAUSE_MS_MAX ? rest : []) {
      const isNear = write.recordedMs! <= change.endedMs + EDGE_PAUSE_MS_MAX;
      if (isBulk || isNear) join(burst, batch, [write]);
    }
    countBystanders(burst, batch);
    if (isBulk) return "open";
    burst.tailMs = findLastMs(rest);
    change.isAmidTraffic ||= ++burst.tailCount >= LASTING_BATCHES;
    return burst.tailCount < LASTING_BATCHES ? "open" : "over";
  }

  /** Returns the unclaimed writes of the last batch that closely precede `writes`. */
  #listLeading(kinds: readonly Kind[], writes: readonly Version[]): Version[] {
    const edgeMs = findFirstMs(writes) - EDGE_PAUSE_MS_MAX;
    const unclaimed = this.#held ? listUnclaimed(this.#held, kinds) : [];
    return unclaimed.filter(({ recordedMs }) => recordedMs! >= edgeMs);
  }

  /** Begins a burst if the batch has one. `traffic` is a mass change that it interrupts. */
  #open(batch: Batch, traffic: MassChange | undefined): void {
    const timeMs = findFirstMs(batch.writes);
    const shapes = KINDS.flatMap((kind) => {
      const isDense = (some: Version[]) =>
        countKeys(some, kind) >= this.#findCountMin(kind, timeMs);
      const own = listUnclaimed(batch, [kind]);
      // A cut can divide a small mass change.
      const writes = isDense(own) ? own : [...this.#listLeading([kind], own), ...own];
      if (!isDense(writes)) return [];
      const unusualCount = writes.length - 2 * this.#findUsual(kind, timeMs);
      const isBulk = findPrefix(writes, true, 0) !== undefined &&
        selectBulk(writes).length >= BULK_SHARE_MIN * unusualCount;
      return { kind, writes, count: writes.length, isBulk };
    }).sort((a, b) => b.count - a.count);
    if (shapes.length === 0) return;
    const [{ kind: mainKind, count, isBulk }] = shapes;
    const kinds = shapes
      .filter((shape) => shape.isBulk === isBulk && shape.count * SPREAD_FACTOR >= count)
      .map(({ kind }) => kind);
    const evidence = shapes.flatMap(({ kind, writes }) => kinds.includes(kind) ? writes : []);
    const prefix = findPrefix(evidence, isBulk, this.#prefix.length)!;
    const shape = { kinds, isBulk, cursors: new Map<number, string>() };
    const found = selectMembers(shape, listUnclaimed(batch, kinds), prefix);
    if (found.length === 0) return;
    const held = this.#held;
    const leading = selectMembers(shape, this.#listLeading(kinds, found), prefix);
    const firstMs = [...leading, ...found]
      .reduce((least, one) => Math.min(least, one.recordedMs!, one.wallMs), Infinity);
    const beganMs = this.#beganMs = Math.max(firstMs, this.#beganMs + 1);
    const similar = this.#samples.filter(({ writes }) =>
      writes.some((write) =>
        kinds.includes(write.type as Kind) && (write.change ?? traffic) === traffic &&
        write.key.startsWith(prefix) && (write.isBulk || !isBulk)
      )
    );
    const gap = this.gap && this.gap.toMs > beganMs - PAUSE_MS_MAX ? this.gap : undefined;
    const burst: Burst = {
      ...shape,
      change: {
        beganMs,
        endedMs: beganMs,
        beforeMs: (gap ?? (leading.length > 0 ? held! : batch)).beforeMs,
        prefix,
        setCount: 0,
        deletedCount: 0,
        repeatCount: 0,
        bystanderCount: 0,
        isAmidTraffic: similar.length > 1,
        hasGap: gap !== undefined,
        collections: new Map(),
      },
      countMin: this.#findCountMin(mainKind, timeMs),
      denseMs: 0,
      denseCount: 0,
      peakCount: 0,
      tailCount: 0,
      tailMs: 0,
      keys: new Set(),
    };
    this.#changes.push(burst.change);
    this.#bursts = [burst, ...this.#bursts];
    if (leading.length > 0) join(burst, held!, leading);
    joinDense(burst, batch, found);
  }
}

/** Returns whether the backup has read far enough to know that a mass change is over. */
export function hasEnded({ endedMs }: MassChange, knownMs = 0): boolean {
  return knownMs > endedMs + PAUSE_MS_MAX;
}

/** Returns whether a version is a recorded write of a client that an undo could take back. */
function isWrite(
  { type, key, revision, recordedMs, isCleanup, isLeased, parts }: Version,
): boolean {
  if (isParted(parts) && revision !== parts.pageRevision) return false;
  return recordedMs !== undefined && type !== "expire" && !isCleanup && !isLeased &&
    !isWaiterKey(key);
}

/**
 * Adds the parted writes that adjoin a mass change, directly or through each other. `all` has them
 * in the order of their start, each with the mass change that has counted it.
 */
function addCollections(
  change: MassChange,
  all: readonly (readonly [PartedWrite, MassChange | undefined])[],
  lengthMin: number,
): void {
  const writes = all.filter(([, owner]) => (owner ?? change) === change);
  let [fromMs, toMs] = [change.beganMs, change.endedMs];
  for (const [{ beganMs, endedMs, hasPause }] of writes.toReversed()) {
    if (!hasPause && endedMs >= fromMs - PAUSE_MS_MAX) fromMs = Math.min(fromMs, beganMs);
  }
  for (const [write, owner] of writes) {
    const { key, beganMs, endedMs, beforeMs, isInDoubt } = write;
    const isWithin = (leadMs: number, lagMs: number) =>
      [beganMs, endedMs].some((timeMs) => fromMs - leadMs <= timeMs && timeMs <= toMs + lagMs);
    const isCounted = owner !== undefined;
    // A write that is only near the mass change is not undone, but the undo names it.
    const nearMs = isInDoubt && isSinglePage(write) ? PAUSE_MS_MAX : LOOKBACK_MS;
    if (!isCounted && !isWithin(write.isSuperseded ? PAUSE_MS_MAX : nearMs, nearMs)) continue;
    const adjoins = !write.hasPause && isWithin(PAUSE_MS_MAX, PAUSE_MS_MAX);
    change.collections.set(write, adjoins && !isInDoubt && (isCounted || !isSinglePage(write)));
    if (!key.startsWith(change.prefix)) {
      change.prefix = trimToSeparator(findCommonPrefix(change.prefix, key), lengthMin);
    }
    if (!adjoins) continue;
    if (!isCounted) change.setCount++;
    change.endedMs = toMs = Math.max(toMs, endedMs);
    change.beforeMs = beforeMs && change.beforeMs && Math.min(beforeMs, change.beforeMs);
    change.hasGap ||= write.lacksEnd;
  }
}

function findFirstMs(writes: readonly Version[]): number {
  return writes.reduce((least, { recordedMs }) => Math.min(least, recordedMs!), Infinity);
}

function findLastMs(writes: readonly Version[]): number {
  return writes.reduce((most, { recordedMs }) => Math.max(most, recordedMs!), 0);
}

function countKeys(writes: readonly Version[], kind: Kind): number {
  return new Set(writes.filter(({ type }) => type === kind).map(({ key }) => key)).size;
}

function listUnclaimed({ writes, claimed }: Batch, kinds: readonly Kind[]): Version[] {
  return writes.filter((write) => kinds.includes(write.type as Kind) && !claimed.has(write));
}

function selectMembers(
  { isBulk, cursors }: Pick<Burst, "isBulk" | "cursors">,
  writes: readonly Version[],
  prefix: string,
): Version[] {
  const inside = writes.filter(({ key }) => key.startsWith(prefix));
  return isBulk ? selectBulk(inside, cursors) : inside;
}

function join({ change, keys, cursors }: Burst, batch: Batch, writes: readonly Version[]): void {
  for (const write of writes) {
    const { type, key, partition, recordedMs } = write;
    change.endedMs = Math.max(change.endedMs, recordedMs!);
    cursors.set(partition, key);
    batch.claimed.add(write);
    if (keys.has(key)) {
      change.repeatCount++;
      continue;
    }
    if (keys.size < KEYS_REMEMBERED_MAX) keys.add(key);
    change[type === "put" ? "setCount" : "deletedCount"]++;
    batch.members.set(write, change);
  }
}

function joinDense(burst: Burst, batch: Batch, writes: readonly Version[]): void {
  join(burst, batch, writes);
  countBystanders(burst, batch);
  burst.denseMs = findLastMs(writes);
  burst.denseCount++;
  burst.peakCount = Math.max(burst.peakCount, writes.length);
  burst.tailCount = 0;
}

function countBystanders({ change, kinds, keys }: Burst, batch: Batch): void {
  change.bystanderCount +=
    listUnclaimed(batch, kinds).filter(({ key, recordedMs, parts }) =>
      key.startsWith(change.prefix) && !isParted(parts) && !keys.has(key) &&
      recordedMs! <= change.endedMs + EDGE_PAUSE_MS_MAX
    ).length;
}
