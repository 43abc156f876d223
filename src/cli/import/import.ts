// Implements `kv import` for files. Later records win over earlier ones. NDJSON is streamed, and an
// invalid line stops the import with its line number. `import/formats.ts` reads the other formats.

import type { TextEncoding } from "../../base/text_encoding.ts";
import { type Kv, PontoonError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { errorMessage, EXIT, Exit, toExitCode, usage } from "../exit.ts";
import { formatSkipped, inflect, keyText } from "../format.ts";
import { bulkCallOptions, BulkWriter, type Change } from "../transfer/bulk_writer.ts";
import { readDocument, sniffNdjson } from "./formats.ts";
import { adviseOnLine } from "./foreign_formats.ts";
import { isSuspectTtl, SUSPECT_TTLS } from "./suspect_ttl.ts";
import { KeyTally, type SavedTally } from "./key_tally.ts";
import type { DocumentOptions, ImportRecord, ValidDocument } from "./records.ts";
import { detectEncoding, HEAD_BYTES, type Line, readLines } from "../input.ts";
import {
  CollectionWriter,
  type ItemsPart,
  PARTIAL_COPIES,
  type PartOutcome,
  probeKey,
  SKIP_WARNINGS,
} from "../transfer/collection_writer.ts";
import {
  assertKnown,
  type JsonStrings,
  type OperationJson,
  parseDocument,
  parseKey,
  parsePart,
  parseTtlMs,
  parseValue,
} from "../ndjson_operation.ts";
import { importDenoKv } from "../commands/deno_kv.ts";
import { Progress } from "../progress.ts";
import { raiseRevisionsAbove, REVISION_GAP } from "../transfer/revision_floor.ts";
import { removeState, stateToResume, writeState } from "../transfer/resume_file.ts";
import { LibraryMerger } from "../transfer/library_merger.ts";

/** Fields allowed in a line. The cluster assigns new revisions, above those in the file. */
const FIELDS = [
  ...["key", "key64", "value", "encoding", "json", "contentType", "ttlMs", "ttl"],
  ...["revision", "createRevision"],
];

/** Fields allowed in a line that holds one part of a large collection. */
const PART_FIELDS = [...FIELDS, "part", "more"];

/** Checkpoint stored in `FILE.imported`. Everything before it has been written to the cluster. */
interface ImportState {
  readonly endBytes: number;
  readonly count: number;
  /** Number of keys since the last end line. Checkpoints of earlier versions omit it. */
  readonly countOfExport?: number;
  /** Whether the last line read was an end line. Checkpoints of earlier versions omit it. */
  readonly ended?: boolean;
  /** Number of lines read. Checkpoints of earlier versions omit it. */
  readonly lines?: number;
  /** Key of a later collection that `--if-absent` has started to create, and so may replace. */
  readonly begun?: string;
  /** Keys of the lines read that the final report names. */
  readonly warnings?: SavedTally;
  readonly problems?: SavedTally;
}

export interface ImportOptions extends DocumentOptions {
  readonly ifAbsent?: boolean;
  readonly resume?: boolean;
  readonly jsonStrings?: JsonStrings;
  readonly denoKv?: string;
  readonly database?: string;
}

interface Source {
  readonly stream: ReadableStream<Uint8Array>;
  /** The text encoding, or undefined to detect it from the first bytes. */
  readonly encoding: TextEncoding | undefined;
}

export async function importKeys(
  context: Context,
  [file]: string[],
  options: ImportOptions,
): Promise<void> {
  if (options.denoKv !== undefined) {
    return await importDenoKv(context, options.denoKv, options.database, options.ifAbsent);
  }
  if (options.database !== undefined) throw usage("--database needs --deno-kv");
  const size = file === "-" ? undefined : sizeOfFile(file);
  const resumable = size !== undefined;
  if (options.resume && !resumable) throw usage("--resume needs a file");
  const stateFile = `${file}.imported`;
  const state = options.resume ? stateToResume<ImportState>(stateFile) : undefined;
  const offset = state?.endBytes ?? 0;
  const { stream: opened, encoding } = file === "-"
    ? { stream: context.io.stdin(), encoding: undefined }
    : openSource(file, offset);
  const { format, keyColumn, valueColumn } = options;
  const hasColumns = (keyColumn ?? valueColumn) !== undefined;
  if (hasColumns && (format ?? "csv") !== "csv") {
    throw usage("--key-column and --value-column apply only to CSV");
  }
  // Only an NDJSON import leaves a checkpoint.
  const { isNdjson, stream } = format === undefined && state === undefined && !hasColumns
    ? await sniffNdjson(opened)
    : { isNdjson: format === "ndjson" || state !== undefined, stream: opened };
  if (!isNdjson) return await importDocument(context, await readDocument(stream, options), options);
  const kv = await context.kv();
  using progress = new Progress(context.io.err, "imported", size);
  const run = new Import(context, kv, options, state);
  let whole: ImportState = state ?? { endBytes: 0, count: 0 };
  const checkpoint = () => {
    if (resumable) writeState(stateFile, { ...whole, begun: run.begun });
  };
  let endBytes = offset;
  let lines = state?.lines ?? 0;
  let isFlushing = false;
  let mayHaveStaleState = resumable && state === undefined;
  const flush = async () => {
    isFlushing = true;
    // An earlier run's checkpoint may cover a collection that this run is about to write again.
    if (mayHaveStaleState) removeState(stateFile);
    mayHaveStaleState = false;
    await run.flush(checkpoint);
    isFlushing = false;
    if (!run.expectsPart) whole = { endBytes, lines, ...run.save() };
    checkpoint();
    progress.update(run.count, resumable ? endBytes : run.count);
  };
  try {
    for await (const line of readLines(stream, encoding, lines)) {
      const isFull = run.take(line);
      endBytes = offset + line.endBytes;
      lines = line.number;
      if (isFull) await flush();
    }
    await flush();
  } catch (error) {
    // Import the lines that precede an invalid line. After a failed write, another flush would
    // move the checkpoint past that write.
    if (!isFlushing && run.hasUnwritten) await flush();
    progress.clear();
    if (resumable && run.count > 0) context.note("kv: import incomplete; continue with --resume");
    throw error;
  }
  if (resumable) removeState(stateFile);
  progress.finish();
  run.report();
}

/**
 * Throws `Exit` if the cluster rejects a record's value as too large. Its limit is configurable, so
 * the value is offered under a condition that no key meets.
 */
async function checkSize(context: Context, { key, value, where }: ImportRecord): Promise<void> {
  const options = { ...bulkCallOptions(context), ifRevision: Number.MAX_SAFE_INTEGER };
  await (await context.kv()).set(key, value, options).catch((cause) => {
    if (!(cause instanceof PontoonError) || cause.retryable) throw cause;
    throw new Exit(toExitCode(cause), `${where}: ${errorMessage(cause)}`);
  });
}

/** Writes the records of a parsed input. After an interruption, the import is simply repeated. */
async function importDocument(
  context: Context,
  { records, count, largest, warnings }: ValidDocument,
  { ifAbsent }: ImportOptions,
): Promise<void> {
  if (largest !== undefined) await checkSize(context, largest);
  const writer = new BulkWriter(await context.kv(), context);
  const libraries = new LibraryMerger(await context.kv(), context);
  using progress = new Progress(context.io.err, "imported", count);
  const suspects = new KeyTally();
  let done = 0;
  for (const { key, value, contentType, ttlMs } of records()) {
    if (isSuspectTtl(ttlMs)) suspects.add(SUSPECT_TTLS, key);
    const ifRevision = ifAbsent ? 0 : undefined;
    const change = { op: "put", key, value, contentType, ttlMs, ifRevision } as const;
    if (!libraries.take(change)) writer.add(change, key.length + value.length);
    if (++done < count && !writer.isFull) continue;
    await writer.flush();
    await libraries.flush();
    progress.update(libraries.takenCount + writer.made + writer.skipped, done);
  }
  progress.finish();
  libraries.report();
  const skipped = writer.skipped + libraries.skippedCount;
  if (skipped > 0) context.note(formatSkipped(skipped));
  for (const warning of [...warnings, ...suspects.lines()]) context.note(warning);
}

/** Returns the size of a regular file, or undefined for a pipe or terminal. */
function sizeOfFile(file: string): number | undefined {
  const { isFile, isDirectory, size } = Deno.statSync(file);
  if (isDirectory) throw usage(`${file} is a directory`);
  return isFile ? size : undefined;
}

function openSource(file: string, offset: number): Source {
  const handle = Deno.openSync(file);
  if (offset === 0) return { stream: handle.readable, encoding: undefined };
  const head = new Uint8Array(HEAD_BYTES);
  const length = handle.readSync(head) ?? 0;
  handle.seekSync(offset, Deno.SeekMode.Start);
  return { stream: handle.readable, encoding: detectEncoding(head.subarray(0, length)) };
}

/** One part of a large collection and its line number. */
interface PendingPart {
  readonly part: ItemsPart;
  readonly number: number;
}

/** Converts the lines of one run into batched writes. */
class Import {
  readonly writer: BulkWriter;
  /** Whether the last line written or skipped is a part of a collection that has more parts. */
  expectsPart = false;
  readonly #context: Context;
  readonly #kv: Kv;
  readonly #options: ImportOptions;
  readonly #parts: CollectionWriter;
  readonly #libraries: LibraryMerger;
  readonly #warnings: KeyTally;
  readonly #problems: KeyTally;
  /** Key of the collection that an earlier run started, until this run reaches it. */
  #leftover: string | undefined;
  /** Key of the collection that this run is creating with `--if-absent`. */
  #creating: string | undefined;
  /** Number of keys that `writer` does not count: those of earlier runs and large collections. */
  #otherCount: number;
  /** Pending part, which must be written after the operations in `writer`. */
  #part: PendingPart | undefined;
  #skippedParts = 0;
  /** Number of keys since the last end line or the start of the input. */
  #countOfExport: number;
  #ended: boolean;
  /** Whether the last line has no revision. */
  #isHandWritten = false;
  /** Number of string values that were read as the JSON text of a number, boolean or null. */
  #guesses = 0;
  #firstGuess = "";
  /** Highest revision in the lines so far, which only an export has. */
  #revision = 0;
  /** Highest source revision that the cluster's revisions are safely above. */
  #coveredRevision = 0;

  constructor(context: Context, kv: Kv, options: ImportOptions, state: ImportState | undefined) {
    this.#context = context;
    this.writer = new BulkWriter(kv, context);
    this.#parts = new CollectionWriter(kv, context);
    this.#libraries = new LibraryMerger(kv, context);
    this.#kv = kv;
    this.#options = options;
    this.#warnings = new KeyTally(state?.warnings);
    this.#problems = new KeyTally(state?.problems);
    this.#leftover = state?.begun;
    this.#otherCount = state?.count ?? 0;
    this.#countOfExport = state?.countOfExport ?? this.#otherCount;
    this.#ended = state?.ended ?? false;
  }

  get hasUnwritten(): boolean {
    return !this.writer.isEmpty || !this.#libraries.isEmpty;
  }

  get count(): number {
    return this.#otherCount + this.#libraries.takenCount + this.writer.made + this.writer.skipped;
  }

  /** Key of the collection that a resumed import must replace in spite of `--if-absent`. */
  get begun(): string | undefined {
    return this.#creating ?? this.#leftover;
  }

  /** Returns the results so far, for a checkpoint. */
  save(): Pick<ImportState, "count" | "countOfExport" | "ended" | "warnings" | "problems"> {
    return {
      count: this.count,
      countOfExport: this.#countOfExport,
      ended: this.#ended,
      warnings: this.#warnings.save(),
      problems: this.#problems.save(),
    };
  }

  /** Parses and queues a line. Returns true if the caller should flush. Throws `Exit`. */
  take({ text, number }: Line): boolean {
    if (text.trim() === "") return false;
    try {
      const document = parseDocument(text);
      if (this.#isEnd(document)) return false;
      const { revision } = document.members;
      this.#isHandWritten = revision === undefined;
      if (Number.isSafeInteger(revision)) {
        this.#revision = Math.max(this.#revision, Number(revision));
      }
      const part = parsePart(document);
      if (part !== undefined) {
        this.#part = { part: this.#parseItems(document, part), number };
        this.#ended = false;
        if (!part.more) this.#countOfExport++;
        return true;
      }
      const change = this.#parseOperation(document, number);
      if (!this.#libraries.take(change)) this.writer.add(change, text.length, number);
    } catch (cause) {
      if (!(cause instanceof TypeError)) throw cause;
      const mayBeObject = number === 1 && cause.message.startsWith("unknown field");
      const hint = mayBeObject ? `. ${adviseOnLine(JSON.parse(text))}` : "";
      throw new Exit(EXIT.error, `Line ${number}: ${cause.message}${hint}`);
    }
    this.#ended = false;
    this.#countOfExport++;
    return this.writer.isFull || this.#libraries.isFull;
  }

  /** Handles the end line of an export, which another export may follow. */
  #isEnd({ members }: OperationJson): boolean {
    const { done, key, key64, count } = members;
    if (done !== true || key !== undefined || key64 !== undefined) return false;
    if (typeof count === "number" && count !== this.#countOfExport) {
      this.#context.note(
        `The export had ${count} ${
          inflect(count, "keys")
        }, but this file has ${this.#countOfExport} of them`,
      );
    }
    this.#ended = true;
    this.#countOfExport = 0;
    return true;
  }

  #parseItems(document: OperationJson, part: Pick<ItemsPart, "part" | "more">): ItemsPart {
    assertKnown(document, PART_FIELDS);
    const { value, contentType } = parseValue(document, "text");
    return {
      ...part,
      key: parseKey(document),
      items: value,
      contentType,
      ttlMs: parseTtlMs(document),
    };
  }

  #parseOperation(document: OperationJson, number: number): Change {
    const { members } = document;
    if ("op" in members) throw new TypeError('unexpected field "op": use kv batch for such lines');
    assertKnown(document, FIELDS);
    const key = parseKey(document);
    const { value, contentType, isGuess } = parseValue(
      document,
      this.#options.jsonStrings ?? "text",
    );
    if (isGuess && this.#guesses++ === 0) this.#firstGuess = `Line ${number}: "value":"${value}"`;
    const ttlMs = parseTtlMs(document);
    // The TTLs of an export are durations.
    if (isSuspectTtl(ttlMs) && !("revision" in members)) this.#warnings.add(SUSPECT_TTLS, key);
    return {
      op: "put",
      key,
      value,
      contentType,
      ttlMs,
      ifRevision: this.#options.ifAbsent ? 0 : undefined,
    };
  }

  /**
   * Writes the queued lines. Throws `Exit` for the first line that failed. `checkpoint` runs when
   * `begun` must become durable, before `--if-absent` creates a collection in parts.
   */
  async flush(checkpoint: () => void): Promise<void> {
    if (this.#revision > this.#coveredRevision) {
      const floor = await raiseRevisionsAbove(this.#context, { revision: this.#revision });
      this.#coveredRevision = (floor ?? Infinity) - REVISION_GAP / 2;
    }
    const next = this.#part;
    this.#part = undefined;
    // Other lines have followed, so an incomplete collection will get no more parts.
    if (next === undefined || next.part.part === 1) {
      await this.#parts.end();
      this.#creating = undefined;
    }
    await this.writer.flush();
    await this.#libraries.flush();
    if (next !== undefined) await this.#addPart(next, checkpoint);
    this.expectsPart = next?.part.more ?? false;
  }

  async #addPart({ part, number }: PendingPart, checkpoint: () => void): Promise<void> {
    const { key, more } = part;
    const outcome = await this.#writePart(part, checkpoint).catch((cause) => {
      throw new Exit(toExitCode(cause), `Line ${number}, ${keyText(key)}: ${errorMessage(cause)}`);
    });
    if (!more || outcome !== "written") this.#creating = undefined;
    if (more) return;
    this.#otherCount++;
    if (outcome !== "written" && outcome !== "expired") this.#skippedParts++;
    if (outcome === "partial") this.#problems.add(PARTIAL_COPIES, key);
    const warning = SKIP_WARNINGS[outcome];
    if (warning !== undefined) this.#warnings.add(warning, key);
  }

  async #writePart(part: ItemsPart, checkpoint: () => void): Promise<PartOutcome> {
    const { ifAbsent = false } = this.#options;
    if (!ifAbsent || part.part !== 1) return await this.#parts.add(part, ifAbsent);
    const name = keyText(part.key);
    if (name === this.#leftover) {
      this.#creating = name;
      this.#leftover = undefined;
      return await this.#parts.add(part, false);
    }
    if (part.more && !await probeKey(this.#kv, part.key, bulkCallOptions(this.#context))) {
      this.#creating = name;
      checkpoint();
    }
    return await this.#parts.add(part, true);
  }

  /** Prints warnings after the last line. Throws `Exit` if a collection may be incomplete. */
  report(): void {
    const context = this.#context;
    this.#libraries.report();
    const skipped = this.#skippedParts + this.writer.skipped + this.#libraries.skippedCount;
    if (skipped > 0) context.note(formatSkipped(skipped));
    if (!this.#ended) this.#reportMissingEnd();
    const problems = this.#problems.lines();
    for (const line of [...this.#warnings.lines(), ...problems]) context.note(line);
    if (problems.length > 0) throw new Exit(EXIT.error, "The import is incomplete");
  }

  #reportMissingEnd(): void {
    const context = this.#context;
    // Every line of an export has a revision, and other files have no end line.
    if (!this.#isHandWritten) {
      context.note("The input has no end line: if it is an export, it is truncated");
    }
    if (this.#guesses === 0) return;
    const more = this.#guesses === 1 ? "" : `, and ${this.#guesses - 1} like it`;
    context.note(
      `${this.#firstGuess}${more} was read as JSON text, as in an export, not as a string: ` +
        "--json-strings value keeps strings",
    );
  }
}
