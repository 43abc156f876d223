// Implements `kv backup`: an online backup that consists of a dump and a change log per partition.
//
// 1. Dump each partition at one applied index. A broken stream resumes after its last key, or
//    restarts under a new run number if the node no longer has the frozen state.
// 2. Concurrently, poll each partition's watch history and append the changes since its dump.
// 3. Once all dumps are complete, request a consistent cut, append the changes up to it, and then
//    append the cut itself (invariant: consistent-cut). With `--follow` this repeats.
// 4. Write the trailer. A file that lacks a partition never gets one, and can be resumed.

import {
  BlockType,
  type Changes,
  type CopyBegin,
  type CutRecord,
  decodeBegin,
  encodeMetadata,
  lastWholeRevision,
  writeChanges,
} from "../../backup/mod.ts";
import { BytesWriter, CodecError } from "../../base/codec.ts";
import {
  BACKUP_CONTINUATIONS_MAX,
  BACKUP_FAILURES_MAX,
  BACKUP_FOLLOWER_PAUSES_MAX,
  BACKUP_POLL_CONCURRENCY,
} from "../../base/limits.ts";
import type { Context } from "../context.ts";
import { errorMessage, EXIT, Exit } from "../exit.ts";
import { formatCount, sizeText } from "../format.ts";
import { Progress } from "../progress.ts";
import { BackupWriter, fileSize, scanBackup } from "./file.ts";
import { BackupSource, GoneError, isTransient, type SourceMap } from "./source.ts";
import type { PartitionState } from "./state.ts";
import { computeContent, openTargetState } from "./target_state.ts";

export interface BackupOptions {
  readonly resume?: boolean;
  readonly force?: boolean;
  readonly changes: boolean;
  /** How long to keep recording changes, in milliseconds, or true to record until interrupted. */
  readonly follow?: number | true;
  readonly parallel: number;
}

/** Interval between polls for changes. The watch history retains far more than one interval. */
const POLL_INTERVAL_MS = 250;
/** Minimum interval between consistent cuts. Each cut pauses writes for a few milliseconds. */
const CUT_INTERVAL_MS = 1000;
/** Time allowed for recording the final cut after Ctrl-C. */
const FINAL_CUT_MS_MAX = 5000;
/** Wait before polling again when a follower has not yet applied the cut's index. */
const FOLLOWER_PAUSE_MS = 20;
const PAUSE_MS_MIN = 200;
const PAUSE_MS_MAX = 5000;

/** Creates the backup file, or reopens it after its last valid block. Throws `Exit`. */
function openWriter(context: Context, path: string, options: BackupOptions): BackupWriter {
  if (!options.resume) return BackupWriter.create(path, options.force ?? false);
  const size = fileSize(path);
  if (size === undefined) {
    throw new Exit(EXIT.error, `Cannot resume: ${path} does not exist`);
  }
  const scan = scanBackup(path);
  if (scan.state.trailer !== undefined) {
    throw new Exit(EXIT.conflict, `Cannot resume: ${path} is already complete`);
  }
  if (scan.damage !== undefined) {
    context.note(
      `kv: ${scan.damage}; discarding the last ${sizeText(size - scan.endBytes)} and copying again`,
    );
  }
  return BackupWriter.resume(path, scan);
}

export async function backup(
  context: Context,
  path: string,
  options: BackupOptions,
): Promise<void> {
  const source = new BackupSource(context);
  const map = await source.map();
  using writer = openWriter(context, path, options);
  begin(writer, map);
  const run = new BackupRun(context, source, writer, options, map.keys);
  try {
    await run.run();
  } catch (error) {
    writer.sync();
    const reason = context.interrupted.aborted ? "interrupted" : errorMessage(error);
    const code = error instanceof Exit ? error.code : EXIT.unavailable;
    throw new Exit(
      context.interrupted.aborted ? EXIT.error : code,
      `${reason}\nThe backup is incomplete; continue with --resume`,
    );
  }
  report(context, path, writer);
}

/** Writes the header of a new file, or checks that a resumed file belongs to this cluster. */
function begin(writer: BackupWriter, map: SourceMap): void {
  if (!writer.state.isEmpty) {
    const { clusterId } = writer.state.header;
    if (clusterId === map.clusterId) return;
    throw new Exit(
      EXIT.conflict,
      `Cannot resume: the backup is from cluster ${clusterId}, not ${map.clusterId}`,
    );
  }
  writer.begin(map, map.partitions);
}

function report(context: Context, path: string, { state, sizeBytes }: BackupWriter): void {
  const { trailer } = state;
  if (trailer === undefined) return;
  const changes = [...state.partitions.values()].reduce((sum, one) => sum + one.changes, 0);
  // The trailer covers the dumps only. Report what a restore yields, which takes a scan of the file.
  const content = changes === 0 && trailer.content.expiring.count === 0
    ? trailer.content
    : computeContent(openTargetState(path, { kind: "end" }, false));
  if (context.form() === "json") {
    const { partitions, sha256 } = trailer;
    return context.printJson({ file: path, sizeBytes, partitions, content, sha256 });
  }
  const { lasting, expiring } = content;
  context.print(
    `${path}: ${
      formatCount(lasting.count + expiring.count)
    } keys in ${trailer.partitions.length} ` +
      `partitions, ${formatCount(changes)} later changes, ${sizeText(sizeBytes)}`,
  );
  context.print(`content ${lasting.hash}, ${formatCount(expiring.count)} keys with a TTL`);
}

class BackupRun {
  readonly #context: Context;
  readonly #source: BackupSource;
  readonly #writer: BackupWriter;
  readonly #options: BackupOptions;
  readonly #progress: Progress;
  /** Controller that stops the change polling loop. */
  readonly #stopping = new AbortController();
  #keys: number;
  /** Applied index of each partition at the last consistent cut. */
  #upTo: ReadonlyMap<number, number> = new Map();
  /** Whether changes have arrived since the last cut. */
  #hasNewChanges = true;
  #nextMomentMs = 0;
  #hasWarned = false;

  constructor(
    context: Context,
    source: BackupSource,
    writer: BackupWriter,
    options: BackupOptions,
    keys: number | undefined,
  ) {
    this.#context = context;
    this.#source = source;
    this.#writer = writer;
    this.#options = options;
    this.#keys = writer.state.keyCount();
    this.#progress = new Progress(context.io.err, "backed up", keys);
  }

  async run(): Promise<void> {
    const { follow, changes } = this.#options;
    const following = changes ? this.#poll() : Promise.resolve();
    // Avoid an unhandled rejection before the promise is awaited below.
    following.catch(() => {});
    try {
      await this.#copyAll();
      this.#writer.sync();
      if (follow !== undefined && changes) await this.#follow(follow);
      this.#stopping.abort();
      await following;
      if (changes) await this.#recordFinalCut();
      this.#progress.finish();
      this.#writer.finish(Date.now());
    } finally {
      this.#stopping.abort();
      this.#progress.clear();
      await following.catch(() => {});
    }
  }

  /** Waits for `follow` milliseconds or until the user interrupts. */
  async #follow(follow: number | true): Promise<void> {
    this.#progress.clear();
    this.#context.note(
      "kv: all partitions are copied; recording changes. Press Ctrl-C to finish the backup",
    );
    await this.#context.pause(follow === true ? Infinity : follow);
  }

  // Partition dumps.

  async #copyAll(): Promise<void> {
    const waiting = this.#writer.state.missing();
    const work = async () => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
        await this.#copy(next);
      }
    };
    const workers = Array.from({ length: this.#options.parallel }, work);
    try {
      await Promise.all(workers);
    } catch (error) {
      waiting.length = 0;
      await Promise.allSettled(workers);
      throw error;
    }
  }

  #isComplete(partition: number): boolean {
    return this.#writer.state.partitions.get(partition)?.end !== undefined;
  }

  /** Dumps a partition, retrying with backoff for as long as attempts make progress. */
  async #copy(partition: number): Promise<void> {
    let mayContinue = true;
    for (let failures = 0; !this.#isComplete(partition);) {
      const before = this.#writer.sizeBytes;
      try {
        await this.#attempt(partition, mayContinue);
        mayContinue = true;
      } catch (error) {
        if (this.#context.interrupted.aborted) throw error;
        const startedAgain = error instanceof GoneError || error instanceof CodecError;
        if (!startedAgain && !isTransient(error)) throw error;
        // Only the original node can resume a dump, so restart if that node keeps failing.
        mayContinue = !startedAgain && failures < BACKUP_CONTINUATIONS_MAX;
        failures = this.#writer.sizeBytes > before ? 0 : failures + 1;
        if (failures >= BACKUP_FAILURES_MAX) throw error;
        this.#progress.clear();
        this.#context.note(`kv: partition ${partition}: ${errorMessage(error)}; retrying`);
        await this.#context.pause(Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** failures));
        await this.#source.map().catch(() => {});
      }
    }
    this.#writer.sync();
  }

  /** Reads one dump stream, which either resumes the current run or starts a new one. */
  async #attempt(partition: number, mayContinue: boolean): Promise<void> {
    const { partitions } = this.#writer.state;
    const old = mayContinue ? partitions.get(partition) : undefined;
    const from = old && { url: old.begin.url, copy: old.begin.copy, after: old.lastKey };
    const run = old?.run ?? (partitions.get(partition)?.run ?? 0) + 1;
    for await (const { block, url } of this.#source.copy(partition, { want: "records", from })) {
      if (block.type === BlockType.Begin) {
        const begin = decodeBegin(block.payload);
        if (old !== undefined) checkContinued(old, begin);
        else {
          const own: CopyBegin = { ...begin, wallMs: Date.now(), url };
          this.#keys -= partitions.get(partition)?.records ?? 0;
          this.#writer.append(BlockType.Begin, partition, run, encodeMetadata(own));
        }
        continue;
      }
      const records = () => partitions.get(partition)?.records ?? 0;
      const before = records();
      this.#writer.append(block.type, partition, run, block.payload);
      this.#keys += records() - before;
      this.#progress.update(this.#keys);
    }
  }

  // Change recording.

  async #poll(): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      try {
        await this.#readAll();
        const isDue = this.#hasNewChanges && Date.now() >= this.#nextMomentMs;
        if (isDue && !this.#stopping.signal.aborted && this.#writer.state.missing().length === 0) {
          await this.#recordCut();
        }
      } catch (error) {
        // The next poll catches up, provided that the history still retains the changes.
        if (!isTransient(error)) throw error;
      }
      await this.#context.pause(POLL_INTERVAL_MS, this.#stopping.signal);
    }
  }

  /** Records a final consistent cut, at which all partitions can be restored together. */
  async #recordFinalCut(): Promise<void> {
    // After Ctrl-C, make one time-limited attempt so that the latest changes are kept.
    const isOver = this.#context.interrupted.aborted;
    if (isOver) this.#source.signal = AbortSignal.timeout(FINAL_CUT_MS_MAX);
    for (let failures = 0;; failures++) {
      try {
        return await this.#recordCut();
      } catch (error) {
        if (isOver) return;
        if (failures + 1 >= BACKUP_FAILURES_MAX || this.#context.interrupted.aborted) throw error;
        await this.#context.pause(PAUSE_MS_MIN * 2 ** failures);
        await this.#source.map().catch(() => {});
      }
    }
  }

  /**
   * Requests a consistent cut, records all changes up to it, and then records the cut. No cut is
   * recorded if the cluster cannot provide one or if a partition's changes have a gap.
   */
  async #recordCut(): Promise<void> {
    const moment = await this.#findCut();
    this.#upTo = new Map(moment?.partitions.map(({ partition, applied }) => [partition, applied]));
    this.#hasNewChanges = false;
    try {
      await this.#readAll(this.#upTo);
    } catch (error) {
      this.#hasNewChanges = true;
      throw error;
    }
    this.#nextMomentMs = Date.now() + CUT_INTERVAL_MS;
    const { partitions } = this.#writer.state;
    if (moment === undefined || partitions.values().some(({ gone }) => gone !== undefined)) return;
    this.#writer.append(BlockType.Moment, 0, 0, encodeMetadata(moment));
  }

  async #findCut(): Promise<CutRecord | undefined> {
    try {
      return { ...await this.#source.moment(), wallMs: Date.now() };
    } catch (error) {
      if (!(error instanceof Exit) || isTransient(error)) throw error;
      if (!this.#hasWarned) {
        this.#progress.clear();
        this.#context.note(
          `kv: the backup will not be consistent across partitions: ${errorMessage(error)}`,
        );
      }
      this.#hasWarned = true;
      return undefined;
    }
  }

  /**
   * Polls all partitions. With `upTo`, reads at least to those indexes and records the position
   * even if there are no changes.
   */
  async #readAll(upTo?: ReadonlyMap<number, number>): Promise<void> {
    const waiting = [...this.#writer.state.partitions.keys()];
    const work = async () => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
        await this.#read(next, upTo && (upTo.get(next) ?? 0));
      }
    };
    await Promise.all(Array.from({ length: BACKUP_POLL_CONCURRENCY }, work));
  }

  /** Records a partition's changes until it has caught up, or has reached `upTo`. */
  async #read(partition: number, upTo: number | undefined): Promise<void> {
    const { partitions } = this.#writer.state;
    for (let pauses = 0;;) {
      const state = partitions.get(partition);
      if (state === undefined || state.gone !== undefined) return;
      let changes: Changes;
      try {
        changes = await this.#source.changes(partition, state.changesTo);
      } catch (error) {
        if (!(error instanceof GoneError)) throw error;
        if (partitions.get(partition) === state) this.#endChanges(state, error.message);
        return;
      }
      // The dump may have restarted during the request, which makes these changes obsolete.
      if (partitions.get(partition) !== state) return;
      const isUpdates = changes.events.length > 0;
      if (isUpdates || upTo !== undefined) this.#appendChanges(state, changes);
      const revision = lastWholeRevision(state.changesTo);
      if (isUpdates ? upTo && revision >= upTo : revision >= (upTo ?? 0)) return;
      if (isUpdates) continue;
      if (++pauses > BACKUP_FOLLOWER_PAUSES_MAX) {
        throw new Exit(
          EXIT.unavailable,
          `Cannot read the latest changes of partition ${partition}: its replicas are lagging`,
        );
      }
      // Use the source's signal, which stays live while the final cut is recorded after Ctrl-C.
      await this.#context.pause(FOLLOWER_PAUSE_MS, this.#source.signal);
    }
  }

  #appendChanges({ begin: { partition }, run }: PartitionState, changes: Changes): void {
    const writer = new BytesWriter(64 * 1024);
    writeChanges(writer, { ...changes, wallMs: Date.now() });
    const last = changes.events.at(-1)?.revision ?? 0;
    if (last > (this.#upTo.get(partition) ?? 0)) this.#hasNewChanges = true;
    this.#writer.append(BlockType.Changes, partition, run, writer.take());
  }

  #endChanges({ begin: { partition }, run }: PartitionState, reason: string): void {
    this.#writer.append(BlockType.ChangesGone, partition, run, encodeMetadata({ reason }));
    this.#progress.clear();
    this.#context.note(
      `kv: partition ${partition} changed faster than its changes could be recorded; its copy is ` +
        "complete, but later changes are missing",
    );
  }
}

function checkContinued(old: PartitionState, begin: CopyBegin): void {
  const { applied, copy } = old.begin;
  if (begin.applied === applied && begin.copy === copy) return;
  throw new GoneError(
    `Cannot resume the copy: it is now at index ${begin.applied}, not ${applied}`,
  );
}
