// Prints the listing of `kv history`, and the command that would undo a key's last change.

import { bytesFromLatin1, utf8TextOrUndefined } from "../../base/bytes.ts";
import { isCollectionMarker, plainValue } from "../../store/value.ts";
import { formatTime } from "../backup/restore_point.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import {
  base64Url,
  decodeLatin1,
  entryDocument,
  formatCount,
  formatKey,
  jsonLine,
  keyDocument,
  printable,
  tableLines,
  truncate,
  valueText,
} from "../format.ts";
import type { HistoryOptions } from "./options.ts";
import { findRefusal } from "./revert.ts";
import { Scan } from "./scan.ts";
import type { Selection } from "./selection.ts";
import type { Source } from "./source.ts";
import type { Version } from "./version_queue.ts";
import { VersionReader } from "./version_reader.ts";

/** Number of versions in a table, unless `--limit` sets another. */
const LIMIT_DEFAULT = 100;
const VALUE_COLUMNS_MAX = 100;

interface Request {
  /** The backup's location, as the user typed it. */
  readonly name: string;
  readonly source: Source;
  readonly selection: Selection;
  readonly sinceMs: number;
  readonly options: HistoryOptions;
}

export async function listVersions(context: Context, request: Request): Promise<void> {
  const { source, selection, sinceMs } = request;
  using scan = new Scan(context, source.recent);
  const listing = new Listing(context, request, () => scan.clear());
  const reader = new VersionReader(selection, (version) => {
    addLeadingGap();
    listing.add(version);
  });
  let lacksLeadingGap = selection.isPrefix;
  // A key's first row is its value before the backups, but a prefix has only changes.
  const addLeadingGap = () => {
    const { startMs = sinceMs } = reader;
    if (lacksLeadingGap && startMs > sinceMs) listing.add(createGap(sinceMs, startMs));
    lacksLeadingGap = false;
  };
  let isLive = false;
  for (const backup of source.recent) {
    let isWhole = true;
    for await (const block of scan.read(backup)) {
      if (!("problem" in block)) reader.take(block, backup.restores);
      else {
        isWhole = false;
        reader.skipDamage();
      }
      if (context.io.out.isClosed) return;
    }
    if (isWhole && backup.endMs !== undefined) reader.extendTo(backup.endMs);
    isLive ||= isWhole && backup.isLive;
  }
  reader.finish();
  addLeadingGap();
  const { startMs, knownMs } = reader;
  if (!isLive) listing.add(createGap(knownMs, Math.max(Date.now(), knownMs ?? 0)));
  scan.clear();
  if (startMs !== undefined && knownMs !== undefined) {
    context.note(`kv: read the backups from ${formatTime(startMs)} to ${formatTime(knownMs)}`);
  }
  listing.finish();
  if (scan.problems.size > 0 || source.hasUnreadable) {
    throw new Exit(EXIT.error, "The backup is damaged. What it lacks is listed as a gap");
  }
}

function createGap(fromMs: number | undefined, wallMs: number): Version {
  return { type: "gap", key: "", partition: 0, revision: 0, fromMs, wallMs };
}

/** A formatted version, which no longer holds its whole value. */
type Row = string | Readonly<Record<string, unknown>>;

class Listing {
  readonly #context: Context;
  readonly #request: Request;
  readonly #clearProgress: () => void;
  readonly #isJson: boolean;
  readonly #limit: number;
  /** The latest rows. It is trimmed to the limit whenever it has twice as many. */
  #rows: Row[] = [];
  #rowCount = 0;
  /** Number of gaps that the limit has dropped. */
  #gapCount = 0;
  /** The indexes of the gaps in `#rows`. */
  #gapIndexes: number[] = [];
  /** A gap that waits for the same gap of other partitions. */
  #gap: Version | undefined;
  /** A key's last state before `--since`, which is listed as its first row. */
  #before: Version | undefined;
  #hasHiddenVersions = false;
  #hasUnrestorable = false;
  /** A key's last state, and its last value before that state. */
  #current: Version | undefined;
  #previous: Version | undefined;

  constructor(context: Context, request: Request, clearProgress: () => void) {
    this.#context = context;
    this.#request = request;
    this.#clearProgress = clearProgress;
    this.#isJson = context.form() === "json";
    this.#limit = request.options.limit ?? (this.#isJson ? Infinity : LIMIT_DEFAULT);
  }

  add(version: Version): void {
    const { selection: { isPrefix }, sinceMs, options } = this.#request;
    const isGap = version.type === "gap";
    if (!isGap && !isPrefix) {
      if (this.#current?.type === "put") this.#previous = this.#current;
      this.#current = version;
    }
    // Without --since, a key's listing has whatever the generations that were read have.
    if (version.wallMs < sinceMs && (isPrefix || options.since !== undefined)) {
      if (isPrefix || isGap) return;
      this.#hasHiddenVersions ||= this.#before !== undefined;
      this.#before = version;
      return;
    }
    if (this.#before !== undefined) this.#append(this.#before);
    this.#before = undefined;
    const gap = this.#gap;
    if (isGap && gap !== undefined && (version.fromMs ?? 0) <= gap.wallMs) {
      const fromMs = gap.fromMs && version.fromMs && Math.min(gap.fromMs, version.fromMs);
      this.#gap = createGap(fromMs, Math.max(gap.wallMs, version.wallMs));
      return;
    }
    if (gap !== undefined) this.#append(gap);
    this.#gap = isGap ? version : undefined;
    if (!isGap) this.#append(version);
  }

  finish(): void {
    for (const version of [this.#before, this.#gap]) if (version) this.#append(version);
    this.#trim();
    const lines = this.#isJson ? this.#rows : tableLines(this.#rows as Exclude<Row, string>[]);
    if (this.#rows.length > 0) { for (const line of lines) this.#context.print(line as string); }
    for (const note of this.#listNotes()) this.#context.note(`kv: ${note}`);
  }

  #append(version: Version): void {
    const { isPrefix } = this.#request.selection;
    this.#hasUnrestorable ||= version.type !== "gap" && !version.isRestorable;
    const row = this.#isJson ? jsonLine(toDocument(version)) : toTableRow(version, isPrefix);
    this.#rowCount++;
    if (this.#limit === Infinity) {
      this.#clearProgress();
      return this.#context.print(row as string);
    }
    if (version.type === "gap") this.#gapIndexes.push(this.#rows.length);
    if (this.#rows.push(row) >= 2 * this.#limit) this.#trim();
  }

  /** Drops the rows beyond the limit, and counts the gaps among them. */
  #trim(): void {
    const count = Math.max(0, this.#rows.length - this.#limit);
    this.#rows = this.#rows.slice(count);
    this.#gapCount += this.#gapIndexes.filter((index) => index < count).length;
    this.#gapIndexes = this.#gapIndexes.map((index) => index - count).filter((index) => index >= 0);
  }

  *#listNotes(): Generator<string> {
    const { selection, source } = this.#request;
    if (this.#rowCount === 0) yield "nothing has changed";
    if (this.#rowCount > this.#limit) {
      const gaps = this.#gapCount === 0 ? "" : ` (gaps among them: ${formatCount(this.#gapCount)})`;
      yield `--limit hides ${formatCount(this.#rowCount - this.#limit)} earlier rows${gaps}`;
    }
    if (source.older.length > 0) {
      yield `older generations may have earlier versions: read them with an earlier --since`;
    } else if (this.#hasHiddenVersions) yield "--since hides earlier versions";
    if (this.#hasUnrestorable && !this.#isJson) {
      yield "~ marks a version that no restorable time holds. --revision has its value";
    }
    const [current, previous] = [this.#current, this.#previous];
    if (selection.isPrefix || !current || !previous || current.type === "damaged") return;
    if (findRefusal(previous) !== undefined) return;
    yield `to put back revision ${previous.revision}, unless the key has changed again:\n  ${
      formatRevertCommand(this.#context, this.#request, previous, current)
    }`;
  }
}

function toDocument(version: Version): Record<string, unknown> {
  const { type, key, revision, wallMs, fromMs, value, contentType } = version;
  if (type === "gap") return { type, fromMs, wallMs };
  const { isCopied, isRestorable = false, expiresAtMs, isLeased } = version;
  const entry = !hasRevision(version) ? keyDocument(decodeLatin1(key)) : entryDocument({
    key: decodeLatin1(key),
    value: value === undefined || isCollectionMarker(value)
      ? undefined
      : decodeLatin1(plainValue(value)),
    revision,
    contentType,
  });
  const long = isCollectionMarker(value) || undefined;
  return { type, ...entry, long, wallMs, isCopied, isRestorable, expiresAtMs, isLeased };
}

function hasRevision({ type }: Version): boolean {
  return type === "put" || type === "delete" || type === "expire";
}

function toTableRow(version: Version, hasKey: boolean): Row {
  const { type, key, revision, wallMs, isCopied, isRestorable, expiresAtMs, isLeased } = version;
  const mark = type === "gap" || isRestorable ? "" : "~";
  return {
    time: `${isCopied ? "before " : ""}${mark}${formatTime(wallMs)}`,
    ...hasKey && { key: type === "gap" ? undefined : formatKey(key) },
    revision: hasRevision(version) ? revision : undefined,
    change: type,
    expires: isLeased ? "lease" : expiresAtMs && formatTime(expiresAtMs),
    value: describeValue(version),
  };
}

function describeValue({ type, value, fromMs }: Version): string {
  if (type === "gap") return `(not recorded${fromMs ? ` since ${formatTime(fromMs)}` : ""})`;
  if (value === undefined) return "";
  if (isCollectionMarker(value)) return "(a large collection)";
  const text = valueText(decodeLatin1(plainValue(value)));
  // The copy keeps a slice from retaining the whole value.
  return truncate([...text.slice(0, 4 * VALUE_COLUMNS_MAX)].join(""), VALUE_COLUMNS_MAX);
}

function formatRevertCommand(
  { options: global }: Context,
  { name, selection, options }: Request,
  wanted: Version,
  current: Version,
): string {
  const bytes = bytesFromLatin1(selection.text);
  const text = utf8TextOrUndefined(bytes);
  // A terminal would not show every character of the key.
  const isPlain = text !== undefined && printable(text) === text;
  const key = isPlain ? text : base64Url(bytes);
  const option = (flag: string, value: string | undefined) =>
    value === undefined ? [] : [flag, value];
  const flags = [
    ...option("-e", global.endpoints),
    ...option("--token-file", global.tokenFile),
    ...option("--ca", global.ca),
    ...(options.keyFile ?? []).flatMap((path) => ["--key-file", path]),
    ...option("--from", options.from),
    ...option("--since", options.from === undefined ? options.since : undefined),
    ...isPlain ? [] : ["--key64"],
    ...["--revision", String(wanted.revision), "--revert"],
    ...["--if-revision", String(current.type === "put" ? current.revision : 0)],
    ...suggestTtlFlags(wanted, current),
  ];
  const words = key.startsWith("-") ? [...flags, "--", name, key] : [name, key, ...flags];
  return ["kv", "history", ...words].map(quote).join(" ");
}

/** Returns the flags that bring back a version's own expiry, if the revert needs them. */
function suggestTtlFlags({ expiresAtMs, wallMs }: Version, current: Version): string[] {
  const expiresNow = current.expiresAtMs !== undefined || current.isLeased === true;
  if (expiresAtMs === undefined) return expiresNow ? ["--no-ttl"] : [];
  return expiresNow ? [] : ["--ttl", `${Math.max(1, Math.ceil((expiresAtMs - wallMs) / 1000))}s`];
}

/** Quotes a word for a POSIX shell. */
function quote(word: string): string {
  return /^[\w./:=,@+-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
