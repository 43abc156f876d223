// Finds mass changes among the changes of a prefix, by burst detection. Pure.
//
// A backup does not record which client or command made a change. The detector therefore looks at
// batches, which are the changes of one cut, and so of about a second:
//
// 1. A mass change begins with a batch that sets or deletes many more keys than the batches before
//    it. It continues until the changes pause or thin out.
// 2. In a *bulk* change, such as a range deletion or an import, a revision has many keys. Changes of
//    single keys are then by other clients, and so are changes outside its common prefix.
// 3. Otherwise, a script has written key by key, and all changes of its kind count as its own.
// 4. Only the first change of a key is a member. A second one may be a repair.
//
// If changes that would pass for members were going on before, the members are in doubt, and the
// mass change has no safe undo.

import { isWaiterKey } from "../../base/lock_keys.ts";
import type { Version } from "./version_queue.ts";
import type { VersionSink } from "./version_reader.ts";

/** Number of keys in one batch from which their changes can be a mass change. */
const KEYS_MIN = 10;
/** Factor by which a mass change exceeds the usual number of changes. */
const BURST_FACTOR = 5;
/** Factor by which a part of a mass change, such as a revision, can be smaller than another. */
const SPREAD_FACTOR = 10;
/** Share of the unusual changes that a bulk change makes in revisions with several keys. */
const BULK_SHARE_MIN = 0.9;
/** Period before a batch that shows the usual traffic. Its seconds are counted in `USUAL_SECONDS`. */
export const LOOKBACK_MS = 10_000;
const USUAL_SECONDS = 5;
/** Longest pause within a mass change. A range deletion can also wait for an election. */
const PAUSE_MS_MAX = 1500;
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
  readonly beforeMs: number | undefined;
  /** Common prefix of its keys, up to a separator. */
  prefix: string;
  setCount: number;
  deletedCount: number;
  /** Number of further changes of its keys while it went on. */
  repeatCount: number;
  /** Whether similar changes were going on before it. */
  isAmidTraffic: boolean;
  /** Whether the backup has a gap at its time. */
  hasGap: boolean;
}

/** The mass change that later batches can still join. */
interface Burst {
  readonly change: MassChange;
  readonly kinds: readonly Kind[];
  readonly isBulk: boolean;
  /** Number of changes from which a batch continues it. */
  readonly countMin: number;
  /** Recording time of the last change of such a batch. */
  denseMs: number;
  readonly keys: Set<string>;
  /** The last key that it has deleted in each partition. */
  readonly cursors: Map<number, string>;
}

interface Batch {
  readonly versions: readonly Version[];
  /** The versions that can be part of a mass change. */
  readonly writes: readonly Version[];
  readonly beforeMs: number | undefined;
  readonly members: Map<Version, MassChange>;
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
  #burst: Burst | undefined;
  #last: MassChange | undefined;
  /** End of the last gap. */
  #gapMs = -Infinity;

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
    const batch = { versions, writes: versions.filter(isWrite), beforeMs, members: new Map() };
    const gaps = versions.filter(({ type }) => type === "gap");
    for (const { wallMs } of gaps) this.#gapMs = Math.max(this.#gapMs, wallMs);
    const earlier = this.#last;
    if (batch.writes.length > 0) this.#classify(batch);
    for (const change of [earlier, this.#last]) {
      if (change === undefined) continue;
      change.hasGap ||= gaps.some(({ fromMs = 0 }) => fromMs < change.endedMs + PAUSE_MS_MAX);
    }
    this.flush();
    this.#held = batch;
  }

  /** Emits the versions that are held back. */
  flush(): void {
    const held = this.#held;
    this.#held = undefined;
    for (const version of held?.versions ?? []) this.#emit(version, held!.members.get(version));
  }

  #classify(batch: Batch): void {
    const timeMs = findFirstMs(batch.writes);
    this.#samples = this.#samples.filter((sample) => sample.timeMs > timeMs - LOOKBACK_MS);
    const burst = this.#burst;
    // A mass change can hide among lasting traffic, whose start has looked like a mass change too.
    const isSurge = burst !== undefined &&
      burst.kinds.some((kind) => this.#findUsual(kind, timeMs) > 0 && this.#isDense(batch, kind));
    const isContinued = burst !== undefined && !isSurge && this.#continue(burst, batch);
    if (!isContinued) this.#open(batch, isSurge ? burst.change : undefined);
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

  #findCountMin(kind: Kind, { writes }: Batch): number {
    return Math.max(KEYS_MIN, BURST_FACTOR * this.#findUsual(kind, findFirstMs(writes)));
  }

  #isDense(batch: Batch, kind: Kind): boolean {
    return countKeys(batch.writes, kind) >= this.#findCountMin(kind, batch);
  }

  /** Adds a batch's members to a burst. Returns false if the batch may begin another burst. */
  #continue(burst: Burst, batch: Batch): boolean {
    const { change, kinds, isBulk } = burst;
    const own = batch.writes.filter(({ type }) => kinds.includes(type as Kind));
    if (own.length === 0) return false;
    const prefix = this.#findPrefix(own, isBulk);
    const wider = findCommonPrefix(prefix ?? change.prefix, change.prefix);
    const found = selectMembers(burst, own, wider);
    const pauseMs = findFirstMs(found) - burst.denseMs;
    const isRange = isBulk && !kinds.includes("put") && wider === change.prefix;
    const isRewrite = isBulk &&
      found.filter(({ key }) => burst.keys.has(key)).length * 2 > found.length;
    if (isRewrite) return false;
    if (
      found.length >= burst.countMin && pauseMs <= (isRange ? RANGE_PAUSE_MS_MAX : PAUSE_MS_MAX)
    ) {
      change.prefix = wider;
      join(burst, batch, found);
      burst.denseMs = findLastMs(found);
    } else if (pauseMs <= PAUSE_MS_MAX) {
      const isNear = ({ recordedMs }: Version) => recordedMs! <= change.endedMs + EDGE_PAUSE_MS_MAX;
      for (const write of selectMembers(burst, own, change.prefix)) {
        if (isBulk || isNear(write)) join(burst, batch, [write]);
      }
    }
    return batch.members.size * 2 > batch.writes.length;
  }

  /** Begins a burst if the batch has one. `traffic` is a mass change that it interrupts. */
  #open(whole: Batch, traffic: MassChange | undefined): void {
    const batch = { ...whole, writes: whole.writes.filter((write) => !whole.members.has(write)) };
    const shapes = KINDS.filter((kind) => this.#isDense(batch, kind)).map((kind) => {
      const writes = batch.writes.filter(({ type }) => type === kind);
      const unusual = writes.length - 2 * this.#findUsual(kind, findFirstMs(writes));
      const isBulk = this.#findPrefix(writes, true) !== undefined &&
        selectBulk(writes).length >= BULK_SHARE_MIN * unusual;
      return { kind, count: writes.length, isBulk };
    }).sort((a, b) => b.count - a.count);
    if (shapes.length === 0) return;
    const [{ kind: mainKind, count, isBulk }] = shapes;
    const kinds = shapes
      .filter((shape) => shape.isBulk === isBulk && shape.count * SPREAD_FACTOR >= count)
      .map(({ kind }) => kind);
    const isOwn = ({ type }: Pick<Version, "type">) => kinds.includes(type as Kind);
    const prefix = this.#findPrefix(batch.writes.filter(isOwn), isBulk)!;
    const shape = { isBulk, cursors: new Map<number, string>() };
    const found = selectMembers(shape, batch.writes.filter(isOwn), prefix);
    if (found.length === 0) return;
    const held = this.#held;
    const isLeading = (write: Version) =>
      isOwn(write) && !held!.members.has(write) &&
      write.recordedMs! >= findFirstMs(found) - EDGE_PAUSE_MS_MAX;
    const leading = selectMembers(shape, held?.writes.filter(isLeading) ?? [], prefix);
    const firstMs = [...leading, ...found]
      .reduce((least, one) => Math.min(least, one.recordedMs!, one.wallMs), Infinity);
    const beganMs = Math.max(firstMs, (this.#last?.beganMs ?? 0) + 1);
    const similar = this.#samples.filter(({ writes }) =>
      writes.some((write) =>
        isOwn(write) && (write.change ?? traffic) === traffic && write.key.startsWith(prefix) &&
        (write.isBulk || !isBulk)
      )
    );
    const change = this.#last = {
      beganMs,
      endedMs: beganMs,
      beforeMs: leading.length > 0 ? held!.beforeMs : batch.beforeMs,
      prefix,
      setCount: 0,
      deletedCount: 0,
      repeatCount: 0,
      isAmidTraffic: similar.length > 1,
      hasGap: this.#gapMs > beganMs - PAUSE_MS_MAX,
    };
    const countMin = this.#findCountMin(mainKind, batch);
    const denseMs = findLastMs(found);
    this.#burst = { ...shape, change, kinds, countMin, denseMs, keys: new Set() };
    if (leading.length > 0) join(this.#burst, held!, leading);
    join(this.#burst, batch, found);
  }

  /** Returns the common prefix of writes, or in a bulk change that of its large revisions. */
  #findPrefix(writes: readonly Version[], isBulk: boolean): string | undefined {
    const sizes = countPerRevision(writes);
    const largest = writes.reduce((most, write) => Math.max(most, sizes(write)), 0);
    const sizeMin = isBulk ? Math.max(2, largest / SPREAD_FACTOR) : 1;
    const keys = writes.filter((write) => sizes(write) >= sizeMin).map(({ key }) => key);
    if (keys.length === 0) return undefined;
    const common = keys.reduce(findCommonPrefix);
    // Keys that are numbered in order share more than their prefix.
    const end = common.split("").findLastIndex((char) => /[^a-z\d]/i.test(char)) + 1;
    return common.slice(0, Math.max(end, this.#prefix.length));
  }
}

/** Returns whether the backup has read far enough to know that a mass change is over. */
export function hasEnded({ endedMs }: MassChange, knownMs = 0): boolean {
  return knownMs > endedMs + PAUSE_MS_MAX;
}

/** Returns whether a version is a recorded write of a client that an undo could take back. */
function isWrite({ type, key, recordedMs, isCleanup, isLeased }: Version): boolean {
  return recordedMs !== undefined && type !== "expire" && !isCleanup && !isLeased &&
    !isWaiterKey(key);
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

function findCommonPrefix(a: string, b: string): string {
  if (b.startsWith(a)) return a;
  let length = 0;
  while (a[length] === b[length]) length++;
  return a.slice(0, length);
}

/** Returns a function that tells how many of the writes have the revision of a write. */
function countPerRevision(writes: readonly Version[]): (write: Version) => number {
  const counts = new Map<number, Map<number, number>>();
  for (const { partition, revision } of writes) {
    const own = counts.getOrInsertComputed(partition, () => new Map());
    own.set(revision, (own.get(revision) ?? 0) + 1);
  }
  return ({ partition, revision }) => counts.get(partition)!.get(revision)!;
}

/**
 * Returns the writes that look like those of a bulk command. Such a command writes a key alone only
 * if it is its only key in that partition, or as a step of a range deletion, which follows the order
 * of the keys. `cursors` has the keys at which earlier batches have left each partition.
 */
function selectBulk(
  writes: readonly Version[],
  cursors: ReadonlyMap<number, string> = new Map(),
): Version[] {
  const sizes = countPerRevision(writes);
  const isBulk = (write: Version) => sizes(write) > 1;
  return [...Map.groupBy(writes, ({ partition }) => partition)].flatMap(([partition, own]) => {
    let cursor = cursors.get(partition);
    if (!own.some(isBulk) && cursor === undefined) return own.length === 1 ? own : [];
    let next = 0;
    return own.sort((a, b) => a.revision - b.revision).filter((write, i) => {
      if (!isBulk(write)) {
        while (next < own.length && (next <= i || !isBulk(own[next]))) next++;
        const isInOrder = write.key > (cursor ?? "") && (own[next]?.key ?? "\u0100") > write.key;
        if (write.type !== "delete" || !isInOrder) return false;
      }
      cursor = write.key;
      return true;
    });
  });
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
    if (keys.has(key)) {
      change.repeatCount++;
      continue;
    }
    if (keys.size < KEYS_REMEMBERED_MAX) keys.add(key);
    change[type === "put" ? "setCount" : "deletedCount"]++;
    batch.members.set(write, change);
  }
}
