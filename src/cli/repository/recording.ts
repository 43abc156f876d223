// Records one generation: a backup run writes blocks to a spool, while a loop uploads them and
// then advances the manifest.

import {
  REPOSITORY_CONCURRENCY,
  REPOSITORY_DUMP_SPOOL_BYTES_MAX,
  REPOSITORY_SPOOL_BYTES_MAX,
} from "../../base/limits.ts";
import { type BackupOptions, BackupRun, type Destination } from "../backup/backup.ts";
import { BackupWriter } from "../backup/file.ts";
import { BackupSource, GoneError, isTransient } from "../backup/source.ts";
import type { BackupState } from "../backup/state.ts";
import { Context } from "../context.ts";
import { errorMessage, EXIT, Exit, toExitCode } from "../exit.ts";
import { createGenerationId, type Manifest } from "./manifest.ts";
import { type Generation, mapAll, type Repository, type RetryPolicy } from "./repository.ts";
import { Spool } from "./spool.ts";
import { isStoreError } from "./store.ts";
import { Timeline } from "./timeline.ts";

/** Interval at which the upload loop looks for work. */
const CHECK_INTERVAL_MS = 50;
/** Time for which a stopped recording retries a rejected upload. Its successor waits for it. */
const STOPPED_REJECTED_MS_MAX = 20_000;

export interface RecordingOptions extends Pick<BackupOptions, "parallel" | "skipDamaged"> {
  /** Whether to record until `stop`, and to retry uploads without a time limit. */
  readonly isContinuous: boolean;
  /** Longest time for which recorded changes wait for their upload to start. */
  readonly uploadIntervalMs: number;
  /** Returns the spooled size of all recordings of this process, which share one bound. */
  countSpooledBytes(): number;
  /** Reports that the repository holds a new manifest. */
  onPublished(): void;
}

export class Recording {
  /** Promise that resolves when the recording and its uploads have finished. It never rejects. */
  readonly ended: Promise<void>;
  isOver = false;
  /** The reason why the generation ended without its final cut, if it did. */
  failure: unknown;
  /** The manifest that the repository holds. */
  published: Generation | undefined;
  /** The state of all blocks that have been written. */
  state: BackupState | undefined;
  /** A separate context, so that `stop` ends only this recording. */
  readonly #context: Context;
  readonly #repository: Repository;
  readonly #options: RecordingOptions;
  readonly #timeline = new Timeline();
  readonly #spool = new Spool(() => this.#summarize());
  #isWriting = true;
  #isFull = false;

  constructor(parent: Context, repository: Repository, options: RecordingOptions) {
    this.#context = new Context(parent.io, parent.options, parent);
    this.#repository = repository;
    this.#options = options;
    this.ended = this.#run().catch((error) => void (this.failure ??= error))
      .then(() => this.#context[Symbol.asyncDispose]()).then(() => void (this.isOver = true));
  }

  get isRestorable(): boolean {
    return (this.published?.manifest.restorable.length ?? 0) > 0;
  }

  get spooledBytes(): number {
    return this.#spool.sizeBytes;
  }

  /** Records a final cut if all partitions are copied, and ends. */
  stop(): void {
    this.#context.interrupt();
  }

  async #run(): Promise<void> {
    const source = new BackupSource(this.#context);
    source.waitsForToken = this.#options.isContinuous;
    const map = await source.map();
    await this.#publish({
      ...createGenerationId(map.clusterId),
      state: "open",
      updatedMs: Date.now(),
      objects: 0,
      sizeBytes: 0,
      ...this.#summarize(),
    });
    using writer = BackupWriter.into(this.#repository.url, (block) => this.#spool.write(block));
    this.state = writer.state;
    const uploading = this.#upload().catch((error) => {
      this.failure = error;
      this.stop();
    }).finally(() => this.#spool[Symbol.dispose]());
    try {
      writer.begin(map, map.partitions, await source.tryReadCacheRules());
      const follow = this.#options.isContinuous || undefined;
      const options = { ...this.#options, changes: true, follow, destination: this.#destination() };
      await new BackupRun(this.#context, source, writer, options, map.keys).run();
      this.#timeline.finish();
    } catch (error) {
      const mayPass = isTransient(error) || error instanceof GoneError;
      this.failure ??= this.#context.interrupted.aborted && !(error instanceof Exit)
        ? new Exit(EXIT.error, "interrupted")
        : new Exit(mayPass ? EXIT.unavailable : toExitCode(error), errorMessage(error));
    }
    this.#isWriting = false;
    await uploading;
    await this.#cleanUp().catch((error) => this.#context.note(`kv: ${errorMessage(error)}`));
  }

  /** Deletes a generation that can restore nothing, or the uploads that followed its deletion. */
  async #cleanUp(): Promise<void> {
    const own = this.published!;
    if (!isStoreError(this.failure, "conflict")) {
      if (this.#timeline.intervals.length === 0) await this.#repository.delete(own);
      return;
    }
    if (!await this.#repository.hasExpired(own.manifest)) return;
    this.published = { ...own, manifest: { ...own.manifest, state: "expired", restorable: [] } };
    await this.#repository.delete(this.published);
  }

  #summarize(): Pick<Manifest, "restorable" | "damagedKeys"> {
    const dumps = [...this.state?.partitions.values() ?? []];
    const damagedKeys = dumps.reduce((sum, { damaged }) => sum + damaged.size, 0);
    return { damagedKeys, restorable: this.#timeline.intervals };
  }

  #destination(): Destination {
    const { countSpooledBytes } = this.#options;
    return {
      onCut: (cut) => this.#timeline.add(cut),
      hasRoomForDump: () => countSpooledBytes() < REPOSITORY_DUMP_SPOOL_BYTES_MAX,
      hasRoomForChanges: () => {
        const sizeBytes = countSpooledBytes();
        const isFull = sizeBytes >= REPOSITORY_SPOOL_BYTES_MAX;
        if (isFull && !this.#isFull) {
          this.#context.note("kv: the spool is full; recording pauses until uploads catch up");
        }
        this.#isFull = isFull || this.#isFull && sizeBytes > 0;
        return !isFull;
      },
    };
  }

  /** A continuous recording outlasts an outage, and waits for an operator to lift a rejection. */
  #retryPolicy(): RetryPolicy | undefined {
    if (!this.#options.isContinuous) return undefined;
    const { interrupted } = this.#context;
    return ({ kind }, elapsedMs) =>
      kind === "transient" ||
      (kind === "rejected" || kind === "full") &&
        (!interrupted.aborted || elapsedMs < STOPPED_REJECTED_MS_MAX);
  }

  async #publish(manifest: Manifest): Promise<void> {
    const previous = this.published?.version;
    // A wrong configuration must show at the first request.
    const policy = previous && this.#retryPolicy();
    const version = await this.#repository.writeManifest(manifest, previous, policy);
    this.published = { manifest, version };
    this.#options.onPublished();
  }

  async #upload(): Promise<void> {
    const { uploadIntervalMs } = this.#options;
    const spool = this.#spool;
    const { signal: never } = new AbortController();
    let { manifest } = this.published!;
    let dueMs = performance.now() + uploadIntervalMs;
    while (this.#isWriting || this.#timeline.intervals.length > 0) {
      const isFirstCut = !this.isRestorable && this.#timeline.intervals.length > 0;
      const isDue = isFirstCut || !this.#isWriting || performance.now() >= dueMs;
      if (!isDue && !spool.hasFullObject) {
        await this.#context.pause(CHECK_INTERVAL_MS, never);
        continue;
      }
      const isLast = !this.#isWriting && !spool.hasFullObject;
      // The interval restarts only once the uploads have caught up.
      if (isDue && !spool.hasFullObject) dueMs = performance.now() + uploadIntervalMs;
      const taken = [spool.take()];
      while (spool.hasFullObject && taken.length < REPOSITORY_CONCURRENCY) taken.push(spool.take());
      const objects = taken.map(({ bytes }) => bytes).filter(({ length }) => length > 0);
      const sizesBytes = await mapAll([...objects.entries()], ([i, bytes]) => {
        const number = manifest.objects + i + 1;
        return this.#repository.writeObject(manifest, number, bytes, this.#retryPolicy());
      });
      manifest = {
        ...manifest,
        objects: manifest.objects + objects.length,
        sizeBytes: sizesBytes.reduce((sum, added) => sum + added, manifest.sizeBytes),
        ...taken.at(-1)!.summary,
        state: isLast ? "closed" : "open",
        updatedMs: Date.now(),
      };
      if (isDue) await this.#publish(manifest);
      if (isLast) return;
    }
  }
}
