// Implements `kv restore`: a logical, point-in-time restore into a cluster with any number of nodes
// and partitions.
//
// The whole file is validated before the first write. The restore then writes the dumped records,
// the recorded changes and the large collections, in that order. Every step is idempotent, so an
// interrupted restore can be resumed or repeated.

import { BlockType, type Content, decodeChanges, decodeRecords } from "../../backup/mod.ts";
import { bytesFromLatin1 } from "../../base/bytes.ts";
import type { Kv } from "../../client/mod.ts";
import type { RecordView, WatchEvent } from "../../store/types.ts";
import { isCollectionMarker, plainValue } from "../../store/value.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { formatCount, tryDecodeUtf8 } from "../format.ts";
import { BulkWriter } from "../bulk_writer.ts";
import { CollectionWriter, renderPages } from "../collection_writer.ts";
import { Progress } from "../progress.ts";
import type { DownloadOptions } from "../repository/download.ts";
import { isRepository } from "../repository/location.ts";
import { removeState, stateToResume, writeState } from "../resume_file.ts";
import { raiseRevisionsAbove } from "../revision_floor.ts";
import { noteDamaged } from "./damage.ts";
import { PIPE, readBlocks } from "./file.ts";
import { withBackup } from "./input.ts";
import { type LongValue, replayCollections } from "./collections.ts";
import type { PartitionRestorePoint } from "./restore_point.ts";
import { BackupSource } from "./source.ts";
import {
  formatRestorable,
  formatTime,
  isAtOrBefore,
  isLive,
  isLivePut,
  type TargetState,
} from "./restore_point.ts";
import { computeContent } from "./target_state.ts";

export interface RestoreOptions extends DownloadOptions {
  /** The `--at` argument as typed. A resumed restore must use the same one. */
  readonly atText: string;
  readonly merge?: boolean;
  readonly resume?: boolean;
  readonly check: boolean;
}

type Phase = "records" | "changes" | "long values";

/** Checkpoint stored in `FILE.restored`. Everything before it has been written to the cluster. */
interface RestoreState {
  readonly clusterId: string;
  readonly at: string;
  readonly fileBytes: number;
  readonly wasEmpty: boolean;
  readonly phase: Phase;
  readonly endBytes: number;
  readonly sequence: number;
  readonly count: number;
}

export function restore(context: Context, name: string, options: RestoreOptions): Promise<void> {
  if (options.resume && (name === PIPE || isRepository(name))) {
    throw usage("--resume needs a file: repeat the restore with --merge");
  }
  return withBackup(context, name, options, false, (targetState, origin) => {
    if (origin === undefined) {
      return restoreFile(context, targetState, options, name === PIPE ? "--merge" : undefined);
    }
    // The repository may have a later point by the time that the restore is repeated.
    const { at, manifest } = origin;
    const time = options.at.kind === "end" && at.kind === "time"
      ? ` --at ${formatTime(manifest.restorable.at(-1)!.toMs)}`
      : "";
    const flags = `--merge --from ${manifest.generation}${time}`;
    return restoreFile(context, targetState, { ...options, at }, flags);
  });
}

/** `repeatFlags` are the flags that repeat a restore from a temporary file, which cannot resume. */
async function restoreFile(
  context: Context,
  wanted: TargetState,
  options: RestoreOptions,
  repeatFlags: string | undefined,
): Promise<void> {
  const { path } = wanted;
  if (!wanted.isCommon && (options.at.kind === "end" || options.at.kind === "time")) {
    context.note(
      "kv: the backup has no consistent snapshot at this point: cross-partition transactions may be partly restored",
    );
  }
  if (options.at.kind === "time" && wanted.cutMs !== undefined) {
    context.note(`kv: the last cut at or before that time is from ${formatTime(wanted.cutMs)}`);
  } else if (options.at.kind === "end" && (wanted.state.gaps().length > 0 || !wanted.isCommon)) {
    context.note(`kv: with --at, the backup covers ${formatRestorable(wanted.whole)}`);
  }
  noteDamaged(context, wanted.state);
  const source = new BackupSource(context);
  const { clusterId } = await source.map();
  const stateFile = `${path}.restored`;
  const kv = await context.kv();
  const start = options.resume
    ? resumed(stateToResume(stateFile), { clusterId, wanted, options })
    : await fresh(context, kv, { clusterId, wanted, options });
  // Recorded changes after the restore point count too, because clients have seen their revisions.
  const revision = [...wanted.whole.partitions.values()]
    .reduce((highest, { changesTo }) => Math.max(highest, changesTo.revision), 0);
  await raiseRevisionsAbove(context, { revision, wallMs: wanted.state.header.createdMs });
  const run = new RestoreRun(context, kv, wanted, stateFile, start);
  await run.run().catch((error) => {
    // The full command is given because `kv recover --into` also gets here.
    const at = start.at === "end" ? "" : ` --at ${start.at}`;
    const flags = wanted.whole.trailer === undefined ? `${at} --unfinished` : at;
    const command = `kv restore ${path}${flags} -e ${context.endpoints.join()}`;
    const advice = repeatFlags !== undefined
      ? `repeat it with ${repeatFlags}`
      : `continue with --resume: ${command} --resume`;
    context.note(`kv: restore incomplete; ${advice}`);
    throw error;
  });
  const isExact = start.wasEmpty && options.check;
  const content = computeContent(wanted);
  if (isExact) await checkContent(context, source, content);
  removeState(stateFile);
  report(context, content, isExact);
}

interface RestoreInput {
  readonly clusterId: string;
  readonly wanted: TargetState;
  readonly options: RestoreOptions;
}

function resumed(state: RestoreState, { clusterId, wanted, options }: RestoreInput): RestoreState {
  if (state.clusterId !== clusterId) {
    throw new Exit(
      EXIT.conflict,
      `Cannot resume: the restore was started on another cluster, ${state.clusterId}`,
    );
  }
  if (state.at !== options.atText || state.fileBytes !== wanted.endBytes) {
    throw new Exit(
      EXIT.conflict,
      `Cannot resume: the restore was started with another file or restore point (--at ${state.at})`,
    );
  }
  return state;
}

async function fresh(
  context: Context,
  kv: Kv,
  { clusterId, wanted, options }: RestoreInput,
): Promise<RestoreState> {
  const count = await kv.count({}, { signal: context.interrupted });
  if (count > 0 && !options.merge) {
    throw new Exit(
      EXIT.conflict,
      `The cluster holds ${
        formatCount(count)
      } keys; use --merge to restore into a non-empty cluster`,
    );
  }
  return {
    clusterId,
    at: options.atText,
    fileBytes: wanted.endBytes,
    wasEmpty: count === 0,
    phase: "records",
    endBytes: 0,
    sequence: 0,
    count: 0,
  };
}

/**
 * Compares the cluster with the backup. Keys without a TTL must match exactly. Keys with a TTL may
 * have expired, so only their count is bounded.
 */
async function checkContent(
  context: Context,
  source: BackupSource,
  { lasting, expiring }: Content,
): Promise<void> {
  const progress = new Progress(context.io.err, "compared", lasting.count + expiring.count);
  const found = await source.content((keys) => progress.update(keys));
  progress.finish();
  const isSame = found.lasting.hash === lasting.hash && found.lasting.count === lasting.count &&
    found.expiring.count <= expiring.count;
  if (isSame) return;
  context.note(`kv: backup ${JSON.stringify({ lasting, expiring })}`);
  context.note(`kv: cluster ${JSON.stringify(found)}`);
  throw new Exit(
    EXIT.error,
    "The cluster does not match the backup: either another client is writing to it, or the restore is faulty",
  );
}

function report(context: Context, content: Content, isExact: boolean): void {
  const { lasting, expiring } = content;
  context.printResult(
    { content, checked: isExact },
    `restored ${formatCount(lasting.count + expiring.count)} keys` +
      (isExact ? `; the cluster's content hash ${lasting.hash} matches the backup` : ""),
  );
}

class RestoreRun {
  readonly #context: Context;
  readonly #kv: Kv;
  readonly #targetState: TargetState;
  readonly #stateFile: string;
  readonly #progress: Progress;
  #state: RestoreState;
  readonly #writer: BulkWriter;
  /** The batch in flight. The next batch is accumulated concurrently. */
  #inFlight: Promise<void> | undefined;

  constructor(
    context: Context,
    kv: Kv,
    targetState: TargetState,
    stateFile: string,
    start: RestoreState,
  ) {
    this.#context = context;
    this.#kv = kv;
    this.#writer = new BulkWriter(kv, context);
    this.#targetState = targetState;
    this.#stateFile = stateFile;
    this.#state = start;
    this.#progress = new Progress(context.io.err, "restored", targetState.endBytes);
  }

  async run(): Promise<void> {
    writeState(this.#stateFile, this.#state);
    try {
      if (this.#state.phase === "records") {
        await this.#pass("records");
        this.#state = { ...this.#state, phase: "changes", endBytes: 0, sequence: 0 };
      }
      if (this.#state.phase === "changes") {
        if (this.#targetState.hasChanges) await this.#pass("changes");
        this.#state = { ...this.#state, phase: "long values" };
        writeState(this.#stateFile, this.#state);
      }
      for (const value of replayCollections(this.#targetState)) await this.#putLong(value);
      this.#progress.finish();
    } catch (error) {
      this.#progress.clear();
      throw error;
    }
  }

  /** Runs one phase, from the checkpoint to the end of the file. */
  async #pass(phase: Phase): Promise<void> {
    const { state, restorePoints, path, endBytes: fileBytes } = this.#targetState;
    const { endBytes: start, sequence } = this.#state;
    for (const { block, endBytes } of readBlocks(path, start, sequence)) {
      if (state.isCurrent(block)) {
        const restorePoint = restorePoints.get(block.partition)!;
        if (phase === "records" && block.type === BlockType.Records) {
          for (const record of decodeRecords(block.payload)) this.#addRecord(record, restorePoint);
        } else if (phase === "changes" && block.type === BlockType.Changes) {
          for (const event of decodeChanges(block.payload).events) {
            this.#addChange(event, restorePoint);
          }
        }
      }
      const isLast = endBytes >= fileBytes;
      if (this.#writer.isFull || isLast) await this.#flush(endBytes, block.sequence + 1);
      if (isLast) break;
    }
    await this.#inFlight;
  }

  #addRecord(record: RecordView, restorePoint: PartitionRestorePoint): void {
    if (isLive(record, restorePoint.timeMs)) this.#put(record, restorePoint);
  }

  #addChange(event: WatchEvent, restorePoint: PartitionRestorePoint): void {
    if (!isAtOrBefore(event, restorePoint)) return;
    const { key, value = "", contentType = "", expiresAtMs } = event;
    if (isLivePut(event, restorePoint.timeMs)) {
      return this.#put({ key, value, contentType, expiresAtMs }, restorePoint);
    }
    this.#delete(key);
  }

  #delete(key: string): void {
    this.#writer.add({ op: "delete", key: bytesFromLatin1(key) }, key.length);
  }

  /** Writes a large collection page by page, replacing any partial copy from an earlier run. */
  async #putLong({ key: name, contentType, ttlMs, lists }: LongValue): Promise<void> {
    const key = bytesFromLatin1(name);
    const writer = new CollectionWriter(this.#kv, this.#context);
    let part = 0;
    for (const page of renderPages(contentType, lists)) {
      await writer.add({ ...page, key, contentType, part: ++part, ttlMs }, false);
    }
    this.#state = { ...this.#state, count: this.#state.count + 1 };
    this.#progress.update(this.#state.count, this.#targetState.endBytes);
  }

  #put(
    { key, value, contentType, expiresAtMs }: Omit<RecordView, "revision" | "createRevision">,
    { timeMs }: PartitionRestorePoint,
  ): void {
    // Large collections are written in the last phase, in their final state.
    if (isCollectionMarker(value)) return this.#delete(key);
    const bytes = bytesFromLatin1(plainValue(value));
    this.#writer.add({
      op: "put",
      key: bytesFromLatin1(key),
      // Send UTF-8 as a string, because base64 is a third larger.
      value: tryDecodeUtf8(bytes) ?? bytes,
      contentType,
      ttlMs: expiresAtMs === undefined ? undefined : expiresAtMs - timeMs,
    }, key.length + bytes.length);
  }

  /** Waits for the batch in flight, then starts sending the accumulated batch. */
  async #flush(endBytes: number, sequence: number): Promise<void> {
    await this.#inFlight;
    this.#inFlight = this.#set(endBytes, sequence);
    // The next `await` of this promise reports the error.
    this.#inFlight.catch(() => {});
  }

  /** Sends the accumulated batch and advances the checkpoint to `endBytes`. */
  async #set(endBytes: number, sequence: number): Promise<void> {
    const before = this.#writer.made;
    await this.#writer.flush();
    this.#context.interrupted.throwIfAborted();
    const count = this.#state.count + this.#writer.made - before;
    this.#state = { ...this.#state, endBytes, sequence, count };
    writeState(this.#stateFile, this.#state);
    this.#progress.update(count, endBytes);
  }
}
