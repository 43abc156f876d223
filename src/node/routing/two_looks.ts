// Reads keys of any partitions as of one moment (RULES 62). The first look reads all records, the second asks each
// partition whether its keys still hold them. If they do, all records were there together when the first look ended.
// Owns which looks prove that; it writes nothing.

import type { PartitionId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { READ_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import { storedLength } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import { aboveLevel } from "../failure.ts";
import type { Failure, ManyReadAnswer, RequestOptions, SnapshotAnswer } from "../api_types.ts";
import type { KvService } from "../kv_service.ts";

export interface LookParts {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly service: Pick<KvService, "partitionOf" | "levelOf" | "readMany" | "unchanged">;
}

/** Times that a read begins anew because keys have changed. */
const CHANGES_MAX = 3;

/** The keys of one partition, and what they held at the last look. */
interface View {
  readonly partition: PartitionId;
  /** By key: its places in what was asked for. */
  readonly places: Map<Key, number[]>;
  seen: ManyReadAnswer | undefined;
}

function viewsOf({ service }: LookParts, keys: readonly Key[]): View[] {
  const views = new Map<PartitionId, View>();
  for (const [place, key] of keys.entries()) {
    const partition = service.partitionOf(key);
    let view = views.get(partition);
    if (view === undefined) {
      view = { partition, places: new Map(), seen: undefined };
      views.set(partition, view);
    }
    const places = view.places.get(key);
    if (places === undefined) view.places.set(key, [place]);
    else places.push(place);
  }
  return [...views.values()].sort((a, b) => a.partition - b.partition);
}

/** Undefined: the keys kept changing. Never rejects. */
export async function twoLooks(
  parts: LookParts,
  keys: readonly Key[],
  options: RequestOptions,
): Promise<SnapshotAnswer | Failure | undefined> {
  const deadlineMs = parts.clock.monotonicMs() + options.timeoutMs;
  /** No one node leads all partitions: requests go on to the others whatever the client wants. */
  const rest = (): RequestOptions => ({
    forward: "forward",
    timeoutMs: Math.max(1, deadlineMs - parts.clock.monotonicMs()),
  });
  const views = viewsOf(parts, keys);
  const level = Math.min(...views.map(({ partition }) => parts.service.levelOf(partition)));
  if (views.length > 1 && level < Level.SnapshotReads) {
    return aboveLevel(Level.SnapshotReads, level);
  }
  for (let changes = 0; changes < CHANGES_MAX; changes++) {
    const unread = await firstLook(parts, views, rest);
    if (unread !== undefined) return unread;
    if (views.length < 2) return snapshotOf(views, keys.length);
    const answers = await Promise.all(
      views.map((view) => parts.service.unchanged(view.partition, seenBy(view), rest())),
    );
    for (const [i, answer] of answers.entries()) {
      if (!answer.ok) return answer;
      // What has not changed is not read again: the next second look asks about the same moment.
      if (!answer.unchanged) views[i].seen = undefined;
    }
    if (views.every(({ seen }) => seen !== undefined)) return snapshotOf(views, keys.length);
  }
  return undefined;
}

/** Reads what was not read yet, or has changed since. */
async function firstLook(
  { service }: LookParts,
  views: readonly View[],
  rest: () => RequestOptions,
): Promise<Failure | undefined> {
  const read = async (view: View, sizeBytesMax: number) => {
    const query = { keys: [...view.places.keys()], ranges: [], sizeBytesMax };
    // One partition is read as ever: its leader may be of an older program, which knows no bound.
    const bound = views.length === 1 ? { keys: query.keys, ranges: [] } : query;
    const answer = await service.readMany(view.partition, bound, rest());
    if (answer.ok) view.seen = answer;
    return answer;
  };
  const share = Math.floor(READ_SIZE_BYTES_MAX / views.length);
  const unseen = views.filter(({ seen }) => seen === undefined);
  const answers = await Promise.all(unseen.map((view) => read(view, share)));
  for (const [i, answer] of answers.entries()) {
    if (answer.ok) continue;
    if (answer.code !== "read-too-large" || views.length === 1) return answer;
    // More than its share: it may have what the others have left.
    const again = await read(unseen[i], READ_SIZE_BYTES_MAX - sizeOf(views));
    if (!again.ok) return again;
  }
  return undefined;
}

function sizeOf(views: readonly View[]): number {
  let sizeBytes = 0;
  for (const { seen } of views) {
    for (const record of seen?.records ?? []) {
      if (record !== undefined) sizeBytes += record.key.length + storedLength(record.value);
    }
  }
  return sizeBytes;
}

function seenBy({ places, seen }: View) {
  const { appliedIndex, records } = seen!;
  const keys = [...places.keys()].map((key, i) => ({ key, revision: records[i]?.revision ?? 0 }));
  return { appliedIndex, keys };
}

function snapshotOf(views: readonly View[], count: number): SnapshotAnswer {
  const records = new Array<RecordView | undefined>(count);
  for (const { places, seen } of views) {
    let at = 0;
    for (const own of places.values()) {
      for (const place of own) records[place] = seen!.records[at];
      at++;
    }
  }
  const applied = new Map(views.map(({ partition, seen }) => [partition, seen!.appliedIndex]));
  const timeMs = Math.min(...views.map(({ seen }) => seen!.timeMs));
  return { ok: true, records, applied, timeMs };
}
