// Prints the listing of `kv history`. JSON has a row for every version. A table is for reading, so
// it has one row for a mass change, and none for a cleanup or for a key that stays absent.

import { isCollectionMarker } from "../../store/value.ts";
import { formatTime } from "../backup/time_argument.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { formatCount } from "../format.ts";
import { adviseCopy, adviseOnMassChange, type Coverage, isOngoing, KeyAdvice } from "./advice.ts";
import { countItems } from "./large_collection.ts";
import { type Gap, type MassChange, MassChangeDetector } from "./mass_changes.ts";
import { LIMIT_DEFAULT, type Request } from "./options.ts";
import { type Cells, formatTable, toCells, toJsonLine, toMassCells } from "./rows.ts";
import { Scan } from "./scan.ts";
import type { Version } from "./version_queue.ts";
import { VersionReader } from "./version_reader.ts";

/** Number of the latest mass changes that are listed, whatever `--limit` is. */
const LISTED_CHANGES_MAX = 100;
/** Number of the latest mass changes whose commands are printed. */
const ADVISED_CHANGES_MAX = 3;

export async function listVersions(context: Context, request: Request): Promise<void> {
  const { source, selection } = request;
  using scan = new Scan(context, source.recent);
  const listing = new Listing(context, request, () => scan.clear());
  const add = (version: Version, change?: MassChange) => listing.add(version, change);
  const detector = selection.isPrefix ? new MassChangeDetector(selection.text, add) : undefined;
  const reader = new VersionReader(selection, detector ?? { add });
  const isLive = await scan.feed(reader, source.recent);
  if (context.io.out.isClosed) return;
  detector?.flush();
  const { startMs, knownMs } = reader;
  if (!isLive) listing.add(createGap(knownMs, Math.max(Date.now(), knownMs ?? 0)));
  const coverage = { knownMs, isLive, isDamaged: scan.problems.size > 0 || source.hasUnreadable };
  const lines = await listing.finish(scan, coverage);
  scan.clear();
  if (startMs !== undefined && knownMs !== undefined) {
    context.note(`kv: read the backups from ${formatTime(startMs)} to ${formatTime(knownMs)}`);
  }
  for (const line of lines) context.print(line);
  for (const note of listing.listNotes(coverage, detector?.gap)) context.note(`kv: ${note}`);
  if (coverage.isDamaged) {
    throw new Exit(EXIT.error, "The backup is damaged. What it lacks is listed as a gap");
  }
}

function createGap(fromMs: number | undefined, wallMs: number): Version {
  return { type: "gap", key: "", partition: 0, revision: 0, fromMs, wallMs };
}

/** A formatted version, which no longer holds its whole value. */
interface Row {
  /** Position in the listing. */
  readonly number: number;
  readonly isGap: boolean;
  readonly content: string | Cells;
  /** The version, if it is a large collection, whose items are yet to be counted. */
  collection: Version | undefined;
}

/** Keeps the latest rows, and counts all. */
class LatestRows {
  count = 0;
  gapCount = 0;
  #rows: Row[] = [];
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get rows(): Row[] {
    return this.#rows.slice(-this.#limit);
  }

  add(row: Row): void {
    this.count++;
    if (row.isGap) this.gapCount++;
    if (this.#rows.push(row) >= 2 * this.#limit) this.#rows = this.rows;
  }
}

class Listing {
  readonly #context: Context;
  readonly #request: Request;
  readonly #clearProgress: () => void;
  readonly #isJson: boolean;
  readonly #limit: number;
  readonly #rows: LatestRows;
  #rowCount = 0;
  /** The latest mass changes, with their positions and the rows that they stand for. */
  readonly #massChanges = new Map<MassChange, { number: number; members: LatestRows }>();
  /** The mass changes that have been seen, including those that the limit has dropped. */
  readonly #seenChanges = new WeakSet<MassChange>();
  #hiddenMassCount = 0;
  /** A gap that waits for the same gap of other partitions. */
  #gap: Version | undefined;
  /** A key's last state before `--since`, which is listed as its first row. */
  #before: Version | undefined;
  /** Whether the key exists after the rows so far. */
  #exists = false;
  #hasVersions = false;
  #hasHiddenVersions = false;
  #hasUnrestorable = false;
  #hiddenNote: string | undefined;
  readonly #advice = new KeyAdvice();

  constructor(context: Context, request: Request, clearProgress: () => void) {
    this.#context = context;
    this.#request = request;
    this.#clearProgress = clearProgress;
    this.#isJson = context.form() === "json";
    this.#limit = request.options.limit ?? (this.#isJson ? Infinity : LIMIT_DEFAULT);
    this.#rows = new LatestRows(this.#limit);
  }

  add(version: Version, change?: MassChange): void {
    const { selection: { isPrefix }, sinceMs, options } = this.#request;
    const isGap = version.type === "gap";
    if (!isPrefix) this.#advice.add(version);
    // Without --since, a key's listing has whatever the generations that were read have.
    if (version.wallMs < sinceMs && (isPrefix || options.since !== undefined)) {
      if (isPrefix || isGap) return;
      this.#hasHiddenVersions ||= this.#before !== undefined;
      this.#before = version;
      return;
    }
    if (this.#before !== undefined) this.#append(this.#before);
    this.#before = undefined;
    if (!this.#isJson && version.type === "absent" && !this.#exists) return;
    const gap = this.#gap;
    if (isGap && gap !== undefined && (version.fromMs ?? 0) <= gap.wallMs) {
      const fromMs = gap.fromMs && version.fromMs && Math.min(gap.fromMs, version.fromMs);
      this.#gap = createGap(fromMs, Math.max(gap.wallMs, version.wallMs));
      return;
    }
    if (gap !== undefined) this.#append(gap);
    this.#gap = isGap ? version : undefined;
    if (!isGap) this.#append(version, change);
  }

  #append(version: Version, change?: MassChange): void {
    const { type, value, isCleanup } = version;
    const isGap = type === "gap";
    if (!isGap) this.#exists = type === "put" || type === "damaged";
    this.#hasVersions ||= !isGap && type !== "absent";
    if (change !== undefined) this.#noteMassChange(change);
    if (isCleanup && !this.#isJson && this.#mergeCleanup(version)) return;
    const content = this.#isJson ? toJsonLine(version) : toCells(version);
    const number = this.#rowCount++;
    if (this.#limit === Infinity) {
      this.#clearProgress();
      return this.#context.print(content as string);
    }
    const collection = isCollectionMarker(value) && !this.#isJson ? version : undefined;
    const rows = change === undefined || this.#isJson
      ? this.#rows
      : this.#massChanges.get(change)?.members;
    rows?.add({ number, isGap, content, collection });
  }

  #noteMassChange(change: MassChange): void {
    if (this.#seenChanges.has(change)) return;
    this.#seenChanges.add(change);
    this.#massChanges.set(change, {
      number: this.#rowCount++,
      members: new LatestRows(this.#limit),
    });
    if (this.#massChanges.size <= LISTED_CHANGES_MAX) return;
    this.#massChanges.delete(this.#massChanges.keys().next().value!);
    this.#hiddenMassCount++;
  }

  /** Lets a cleanup update the row of the command that caused it. Returns false if it needs a row. */
  #mergeCleanup(cleanup: Version): boolean {
    const row = this.#rows.rows.findLast(({ collection }) => collection?.key === cleanup.key);
    if (row === undefined) return this.#request.selection.isPrefix;
    const { wallMs, isRestorable } = row.collection!.isRestorable ? row.collection! : cleanup;
    row.collection = { ...cleanup, wallMs, isRestorable };
    return true;
  }

  /** Returns the lines that have not been printed yet. */
  async finish(scan: Scan, coverage: Coverage): Promise<string[]> {
    const { selection, source } = this.#request;
    for (const version of [this.#before, this.#gap]) if (version) this.#append(version);
    const all = this.#isJson ? [] : [...this.#massChanges];
    // A change without an end may be lasting traffic, so it keeps its rows.
    const { ongoing = [], ended = [] } = Object.groupBy(
      all,
      ([change]) => isOngoing(change, coverage) ? "ongoing" : "ended",
    );
    const parts = [this.#rows, ...ongoing.map(([, { members }]) => members)];
    const byNumber = (a: { number: number }, b: { number: number }) => a.number - b.number;
    const rows = parts.flatMap(({ rows }) => rows).sort(byNumber).slice(-this.#limit);
    const hiddenCount = parts.reduce((sum, { count }) => sum + count, 0) - rows.length;
    const gapCount = this.#rows.gapCount - rows.filter(({ isGap }) => isGap).length;
    if (hiddenCount > 0) {
      const gaps = gapCount === 0 ? "" : ` (gaps among them: ${formatCount(gapCount)})`;
      this.#hiddenNote = `--limit hides ${formatCount(hiddenCount)} earlier rows${gaps}`;
    }
    if (this.#isJson) return rows.map(({ content }) => content as string);
    const collections = rows.flatMap(({ collection }) => collection ?? []);
    const counts = await countItems(scan, source.recent, collections);
    const table = [
      ...rows.map(({ number, content, collection }) => ({
        number,
        cells: collection ? toCells(collection, counts.get(collection)) : content as Cells,
      })),
      ...ended.map(([change, { number }]) => ({ number, cells: toMassCells(change) })),
    ].sort(byNumber).map(({ cells }) => cells);
    this.#hasUnrestorable = table.some(({ time }) => time!.includes("~"));
    return table.length === 0 ? [] : formatTable(table, selection.isPrefix);
  }

  *listNotes(coverage: Coverage, gap: Gap | undefined): Generator<string> {
    const { selection, source } = this.#request;
    if (!this.#hasVersions) {
      yield selection.isPrefix ? "no change is recorded" : "no version of this key is recorded";
    }
    if (this.#hiddenNote !== undefined) yield this.#hiddenNote;
    if (source.older.length > 0) {
      yield `older generations may have earlier versions: read them with an earlier --since`;
    } else if (this.#hasHiddenVersions) yield "--since hides earlier versions";
    if (this.#hasUnrestorable) {
      yield "~ marks a version that no restorable time holds. --revision has its value";
    }
    yield* this.#advice.listNotes(this.#context, this.#request);
    const massChanges = [...this.#massChanges.keys()];
    const earlierCount = this.#hiddenMassCount + massChanges.length - ADVISED_CHANGES_MAX;
    if (earlierCount > 0) {
      yield `to undo one of the ${
        formatCount(earlierCount)
      } earlier mass changes, add --undo with its time`;
    }
    for (const change of massChanges.slice(-ADVISED_CHANGES_MAX)) {
      yield* adviseOnMassChange(this.#context, this.#request, change, coverage);
    }
    if (!selection.isPrefix || massChanges.length > 0) return;
    if (this.#hasVersions) {
      yield "to undo a change, list the history of its key in place of --prefix";
    }
    if (gap?.beforeMs === undefined || gap.toMs < this.#request.sinceMs) return;
    yield `a change in the gap that ends at ${formatTime(gap.toMs)} has no safe undo, and a ` +
      `deletion there is not listed. ${
        adviseCopy(this.#context, this.#request, { beforeMs: gap.beforeMs, prefix: selection.text })
      }`;
  }
}
