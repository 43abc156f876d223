// Disk corruption that recovery must detect: bit rot and misdirected writes in the WAL before its
// durable mark, and bit rot in snapshot files. Damage after the mark is indistinguishable from a
// torn tail, so detecting it is not guaranteed (invariant: torn-tail-or-corrupt).

import { readMark } from "../../../src/wal/durable_mark.ts";
import { segmentName, segmentSequence } from "../../../src/wal/format.ts";
import type { SimDisk } from "./disk.ts";

const LOG_FOLDER = "wal";
const SNAPSHOT_FOLDER = "snapshots";

/** A WAL write that landed at the wrong offset. */
export interface Misdirected {
  readonly segment: number;
  /** Exclusive end offset of the intended write. */
  readonly end: number;
}

interface Span {
  readonly path: string;
  readonly bytes: number;
}

/** Returns the WAL ranges that precede the durable mark. */
function durableSpans(disk: SimDisk): Span[] {
  const reading = readMark(disk, LOG_FOLDER);
  if (reading.kind !== "ok") return [];
  const { mark } = reading;
  const spans: Span[] = [];
  for (const name of disk.list(LOG_FOLDER)) {
    const segment = segmentSequence(name);
    if (segment === undefined || segment > mark.segment) continue;
    const path = `${LOG_FOLDER}/${name}`;
    const bytes = segment < mark.segment ? disk.open(path).sizeSync() : mark.offset;
    if (bytes > 0) spans.push({ path, bytes });
  }
  return spans;
}

/** Flips a bit at each relative position (0 to 1) in the durable WAL. Returns the locations. */
export function rotLog(disk: SimDisk, places: readonly number[]): string[] {
  return rotSpans(disk, durableSpans(disk), places);
}

/** Flips a bit at each relative position (0 to 1) in the snapshot files. Returns the locations. */
export function rotSnapshots(disk: SimDisk, places: readonly number[]): string[] {
  const spans = disk.list(SNAPSHOT_FOLDER).filter((name) => name.endsWith(".snap"))
    .map((name) => `${SNAPSHOT_FOLDER}/${name}`)
    .map((path) => ({ path, bytes: disk.open(path).sizeSync() }));
  return rotSpans(disk, spans, places);
}

function rotSpans(disk: SimDisk, spans: readonly Span[], places: readonly number[]): string[] {
  const total = spans.reduce((sum, { bytes }) => sum + bytes, 0);
  const flipped: string[] = [];
  for (const place of places) {
    let at = Math.floor(place * total);
    for (const { path, bytes } of spans) {
      if (at < bytes) {
        disk.rot(path, at, 1 << Math.floor(place * 1e6) % 8);
        flipped.push(`${path}@${at}`);
        break;
      }
      at -= bytes;
    }
  }
  return flipped;
}

/**
 * Redirects the next WAL write to a relative position (0 to 1) in its segment, and calls `onDone`.
 */
export function misdirectLogWrite(
  disk: SimDisk,
  place: number,
  onDone: (misdirected: Misdirected, landing: number) => void,
): void {
  disk.misdirectNextWrite = (path, offset, lengthBytes) => {
    const segment = segmentSequence(path.slice(LOG_FOLDER.length + 1));
    if (segment === undefined || offset === 0) return undefined;
    const sizeBytes = disk.open(path).sizeSync();
    const landing = Math.floor(place * (sizeBytes - lengthBytes) / 512) * 512;
    // Skip offsets close to the intended one, where the misdirection might be undetectable.
    if (landing < 0 || Math.abs(landing - offset) < lengthBytes + 4096) return undefined;
    onDone({ segment, end: offset + lengthBytes }, landing);
    return landing;
  };
}

/**
 * Returns whether the durable mark has passed the misdirected write, so recovery must detect it.
 */
export function isProvenDurable(disk: SimDisk, { segment, end }: Misdirected): boolean {
  const reading = readMark(disk, LOG_FOLDER);
  if (reading.kind !== "ok") return false;
  const { mark } = reading;
  return mark.segment > segment || (mark.segment === segment && mark.offset >= end) ||
    !disk.exists(`${LOG_FOLDER}/${segmentName(segment)}`);
}
