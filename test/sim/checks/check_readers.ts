// Checks what read-only clients observed, using responses only:
// - Each scan page is expanded into one read per key in its range, present or absent, and these
//   reads are checked for linearizability (invariant: scan-consistency).
// - A stale read must return a past state that meets its staleness bound and is not older than its
//   session.
// - A watch must deliver every change exactly once and in order (invariant:
//   replicated-watch-history).

import {
  checkWatch,
  type KvInput,
  type KvOperation,
  type KvOutput,
  type WatchedWrite,
} from "../../../checker/mod.ts";
import type { RecordedCall } from "../workloads/clients.ts";
import { PLAIN_PREFIX, type SeenPage, type SeenStale } from "../workloads/readers.ts";
import type { Watcher } from "../workloads/watchers.ts";

/**
 * Tolerance for reported staleness: clocks run up to 10% slow, and ages are integer milliseconds.
 */
const AGE_DRIFT = 1.25;
const AGE_SLACK_MS = 1;

/** Observations of the read-only clients. */
export interface ReaderObservations {
  readonly pages: readonly SeenPage[];
  readonly stale: readonly SeenStale[];
  readonly watchers: readonly Pick<Watcher, "prefix" | "sessions">[];
}

export interface ReaderViolation {
  readonly invariant: string;
  readonly message: string;
}

type Covered = Pick<SeenPage, "reverse" | "behind" | "records" | "isLast">;

function isBehind(key: string, mark: string, reverse: boolean): boolean {
  return reverse ? key >= mark : key <= mark;
}

/** Returns whether `key` is within the range that the page covers. */
function covers({ reverse, behind, records, isLast }: Covered, key: string): boolean {
  if (behind !== undefined && isBehind(key, behind, reverse)) return false;
  const last = records.at(-1)?.key;
  return isLast || (last !== undefined && isBehind(key, last, reverse));
}

function singleCalls(calls: readonly RecordedCall[]): RecordedCall[] {
  return calls.filter(({ history }) => history === "kv");
}

function keyOf({ operation }: RecordedCall): string {
  return String((operation.input as KvInput).key);
}

/** Returns the partition of each key, as reported in responses. */
function collectPartitions(calls: readonly RecordedCall[]): Map<string, number> {
  const partitions = new Map<string, number>();
  for (const call of singleCalls(calls)) {
    if (call.respondedBy !== undefined) partitions.set(keyOf(call), call.respondedBy);
  }
  return partitions;
}

/** Converts scan pages, and stale reads served by a leader, into linearizable reads. */
export function collectReads(
  { pages, stale }: ReaderObservations,
  calls: readonly RecordedCall[],
): KvOperation[] {
  const partitions = collectPartitions(calls);
  const reads: KvOperation[] = [];
  for (const page of pages) {
    for (const [key, partition] of partitions) {
      if (!key.startsWith(PLAIN_PREFIX) || !covers(page, key)) continue;
      const record = page.records.find((one) => one.key === key);
      const applied = page.applied[partition];
      reads.push({
        process: `page ${page.call}, ${key}`,
        call: page.call,
        return: page.return,
        input: { f: "get", key },
        output: record === undefined
          ? { status: 404 }
          : { status: 200, value: record.value, revision: record.revision },
        ...(applied === undefined ? {} : { applied }),
      });
    }
  }
  for (const { call, return: returned, key, record, index, fromLeader } of stale) {
    if (!fromLeader) continue;
    reads.push({
      process: `stale ${call}`,
      call,
      return: returned,
      input: { f: "get", key },
      output: record === undefined
        ? { status: 404 }
        : { status: 200, value: record.value, revision: record.revision },
      applied: index,
    });
  }
  return reads;
}

/** Returns the first violation that the linearizability check does not cover, if there is one. */
export function findReaderViolation(
  observations: ReaderObservations,
  calls: readonly RecordedCall[],
): ReaderViolation | undefined {
  for (const page of observations.pages) {
    const message = checkPage(page);
    if (message !== undefined) return { invariant: "a scan is in order", message };
  }
  const changes = collectChanges(calls);
  for (const read of observations.stale) {
    const violation = checkStaleRead(read, changes);
    if (violation !== undefined) return violation;
  }
  return checkWatchers(observations, calls);
}

// -------------------------------------------------------------------------------------------- scans

/** Checks a page's size, prefix and key order. */
function checkPage({ reverse, limit, behind, records }: SeenPage): string | undefined {
  if (records.length > limit) return `a page with limit ${limit} has ${records.length} keys`;
  let last = behind;
  for (const { key } of records) {
    if (!key.startsWith(PLAIN_PREFIX)) return `a scan of prefix ${PLAIN_PREFIX} returned ${key}`;
    if (last !== undefined && isBehind(key, last, reverse)) {
      return `${reverse ? "descending" : "ascending"} scan returned ${key} after ${last}`;
    }
    last = key;
  }
  return undefined;
}

// -------------------------------------------------------------------------------------- stale reads

/** An acknowledged write that changed its key. */
interface Change {
  readonly partition: number | undefined;
  readonly revision: number;
  readonly returnMs: number;
  /** New value, or undefined for a delete. */
  readonly value: string | undefined;
}

interface KeyChanges {
  /** Acknowledged changes, in ascending revision order. */
  readonly decided: Change[];
  /** Whether a write with an unknown outcome may have changed the key at any time. */
  hasUnknown: boolean;
}

function collectChanges(calls: readonly RecordedCall[]): Map<string, KeyChanges> {
  const byKey = new Map<string, KeyChanges>();
  for (const call of singleCalls(calls)) {
    const { input, output } = call.operation as KvOperation;
    if (input.f === "get") continue;
    const key = keyOf(call);
    let changes = byKey.get(key);
    if (changes === undefined) byKey.set(key, changes = { decided: [], hasUnknown: false });
    if (call.returnMs === undefined) changes.hasUnknown = true;
    const { status, revision } = (output ?? {}) as KvOutput;
    if (call.returnMs === undefined || revision === undefined) continue;
    if (status !== 200 && status !== 201) continue;
    const value = input.f === "delete" ? undefined : String(input.value);
    changes.decided.push({ partition: call.respondedBy, revision, returnMs: call.returnMs, value });
  }
  for (const { decided } of byKey.values()) decided.sort((a, b) => a.revision - b.revision);
  return byKey;
}

function checkStaleRead(
  read: SeenStale,
  changes: ReadonlyMap<string, KeyChanges>,
): ReaderViolation | undefined {
  const { key, partition, record, index, ageMs, maxStalenessMs, minApplied, callMs } = read;
  const reported = `${key} was read at ${callMs.toFixed(0)} ms as of index ${index}`;
  if (minApplied !== undefined && index < minApplied) {
    const message = `${reported}, though its session had seen ${minApplied}`;
    return { invariant: "sessions never run backwards", message };
  }
  if (maxStalenessMs !== undefined && !(ageMs !== undefined && ageMs <= maxStalenessMs)) {
    const message = `${reported} with staleness ${
      ageMs ?? "unknown"
    } ms, but the bound is ${maxStalenessMs} ms`;
    return { invariant: "no older than promised", message };
  }
  if (ageMs !== undefined) {
    const sinceMs = callMs - ageMs * AGE_DRIFT - AGE_SLACK_MS;
    for (const [written, { decided }] of changes) {
      const missed = decided.find((change) =>
        change.partition === partition && change.returnMs < sinceMs && change.revision > index
      );
      if (missed === undefined) continue;
      const message =
        `${reported} with staleness ${ageMs} ms, but missed revision ${missed.revision} ` +
        `of ${written}, acknowledged at ${missed.returnMs.toFixed(0)} ms`;
      return { invariant: "no older than promised", message };
    }
  }
  const ofKey = changes.get(key);
  const last = ofKey?.decided.findLast(({ revision }) => revision <= index);
  if (last === undefined) return undefined;
  const isOther = record === undefined
    ? last.value !== undefined && !ofKey!.hasUnknown
    : record.revision < last.revision ||
      (record.revision === last.revision && record.value !== last.value);
  if (!isOther) return undefined;
  const message = `${reported} and returned ${JSON.stringify(record)}, expected ${
    JSON.stringify(last)
  }`;
  return { invariant: "a stale read returns a past state", message };
}

// ------------------------------------------------------------------------------------------ watches

/**
 * Returns the writes that a watch of `partition` may deliver, including any of unknown partition.
 */
function collectWrites(
  calls: readonly RecordedCall[],
  partitions: ReadonlyMap<string, number>,
  partition: number,
  prefix: string,
): WatchedWrite[] {
  return singleCalls(calls).flatMap((call) => {
    const { input, output } = call.operation as KvOperation;
    const key = keyOf(call);
    if (input.f === "get" || !key.startsWith(prefix)) return [];
    const place = partitions.get(key);
    if (place !== undefined && place !== partition) return [];
    const write: WatchedWrite = input.f === "delete"
      ? { kind: "delete", key }
      : { kind: "put", key, value: input.value! };
    if (call.returnMs === undefined) return [write];
    const { status, revision } = output as KvOutput;
    if (status !== 200 && status !== 201) return [];
    return place === undefined || revision === undefined ? [write] : [{ ...write, revision }];
  });
}

function checkWatchers(
  { watchers }: ReaderObservations,
  calls: readonly RecordedCall[],
): ReaderViolation | undefined {
  const partitions = collectPartitions(calls);
  for (const { prefix, sessions } of watchers) {
    for (const [partition, reported] of sessions) {
      const writes = collectWrites(calls, partitions, partition, prefix);
      const [violation] = checkWatch(reported, writes, { expires: prefix !== PLAIN_PREFIX });
      if (violation === undefined) continue;
      const message = `partition ${partition}, ${violation.kind}: ${violation.message}`;
      return { invariant: "a watch tells of every change once", message };
    }
  }
  return undefined;
}

/** Returns the revision that a watcher of `prefix` must eventually reach, by partition. */
export function lastRevisions(
  calls: readonly RecordedCall[],
  prefix: string,
): Map<number, number> {
  const last = new Map<number, number>();
  for (const [key, { decided }] of collectChanges(calls)) {
    if (!key.startsWith(prefix)) continue;
    for (const { partition, revision } of decided) {
      if (partition !== undefined) {
        last.set(partition, Math.max(revision, last.get(partition) ?? 0));
      }
    }
  }
  return last;
}
