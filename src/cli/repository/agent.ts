// Implements `kv backup` into a repository: a supervisor that keeps one generation recording.
//
// It starts a generation at each `--base-every`, and after a failure. The previous generation keeps
// recording until the new one is restorable, so a new base leaves no gap. The agent has no local
// state: after a restart, it simply starts a generation.

import { REPOSITORY_INTERVALS_MAX } from "../../base/limits.ts";
import { setLongTimer } from "../../client/calls/long_timer.ts";
import { type BackupOptions, formatCounts } from "../backup/backup.ts";
import { noteDamaged, requireUndamaged } from "../backup/damage.ts";
import { formatIntervals, formatTime } from "../backup/restore_point.ts";
import type { Context } from "../context.ts";
import { errorMessage, EXIT, Exit, toExitCode, usage } from "../exit.ts";
import { durationText, formatCounted, sizeText } from "../format.ts";
import { describeGeneration } from "./listing.ts";
import { rejectFlags } from "./location.ts";
import { findLastRestorableMs } from "./manifest.ts";
import { type MetricValues, serveMetrics } from "./metrics.ts";
import { Recording } from "./recording.ts";
import { type Generation, Repository } from "./repository.ts";
import { findDoubt, findExpired, mayMakeRoom, type RetentionOptions } from "./retention.ts";
import { isStoreError } from "./store.ts";

/** Durations are in milliseconds. */
export interface AgentOptions extends BackupOptions, RetentionOptions {
  readonly continuous?: boolean;
  readonly baseEvery?: number;
  readonly keyFile?: string;
  readonly metrics?: string;
}

const BASE_EVERY_MS_DEFAULT = 24 * 3_600_000;
const BASE_EVERY_MS_MIN = 1000;
/** Interval between uploads of changes. It determines the age of the last restorable point. */
const UPLOAD_INTERVAL_MS = 8000;
/** Time that the last uploads may take after a signal. */
const SHUTDOWN_MS_MAX = 20_000;
const CHECK_INTERVAL_MS = 100;
/**
 * Pauses before a failed generation is replaced. They are longer while another one is recording.
 */
const PAUSE_MS_MIN = 500;
const PAUSE_MS_MAX = 15_000;
const PAUSE_MS_MAX_COVERED = 300_000;
/** Bounds of the interval between retention passes, which is a tenth of `--keep`. */
const RETENTION_INTERVAL_MS_MIN = 1000;
const RETENTION_INTERVAL_MS_MAX = 3_600_000;

export async function backUpToRepository(
  context: Context,
  url: string,
  options: AgentOptions,
): Promise<void> {
  const { resume, force, follow, changes, continuous, baseEvery, keyFile, metrics } = options;
  rejectFlags({ "--follow": follow }, "needs a file: use --continuous with a repository");
  rejectFlags(
    { "--resume": resume, "--force": force, "--no-changes": !changes },
    "needs a file: each backup to a repository is a new generation",
  );
  if (!continuous) {
    rejectFlags({ "--base-every": baseEvery, "--metrics": metrics }, "needs --continuous");
  }
  if ((baseEvery ?? Infinity) < BASE_EVERY_MS_MIN) throw usage("--base-every must be at least 1s");
  const doubt = findDoubt(options);
  if (doubt !== undefined) context.note(`kv: ${doubt}`);
  const deadline = new AbortController();
  let stopTimer = () => {};
  context.onSignal(["SIGTERM"], () => context.interrupt());
  context.interrupted.addEventListener("abort", () => {
    stopTimer = setLongTimer(() => deadline.abort(new Error("interrupted")), SHUTDOWN_MS_MAX);
  });
  try {
    using repository = new Repository(context, url, { keyFile, signal: deadline.signal });
    const agent = new Agent(context, repository, options);
    await using _server = metrics === undefined
      ? undefined
      : serveMetrics(metrics, repository.url, () => agent.readMetrics());
    await (continuous ? agent.runContinuously() : agent.runOnce());
  } finally {
    stopTimer();
  }
}

class Agent {
  readonly #context: Context;
  readonly #repository: Repository;
  readonly #options: AgentOptions;
  readonly #baseEveryMs: number;
  /** The recordings that have not ended. There are at most two. */
  readonly #active = new Set<Recording>();
  /** The latest recording that has become restorable. */
  #current: Recording | undefined;
  readonly #counts = { generations: 0, failures: 0, gaps: 0, retentionFailures: 0 };
  /** The recording whose gaps are reported. When it finishes, its successor takes over. */
  #followed: Recording | undefined;
  /** The last restorable time up to which gaps have been reported. */
  #coveredMs: number | undefined;
  /** The deletion that the uploads to a full repository wait for. */
  #makingRoom: Promise<boolean> | undefined;
  /** The generation that was last deleted for room. If it is still listed, deleting frees none. */
  #lastFreed: string | undefined;

  constructor(context: Context, repository: Repository, options: AgentOptions) {
    this.#context = context;
    this.#repository = repository;
    this.#options = options;
    this.#baseEveryMs = options.baseEvery ?? BASE_EVERY_MS_DEFAULT;
    repository.makeRoom = (clusterId) =>
      this.#makingRoom ??= this.#makeRoom(clusterId).finally(() => this.#makingRoom = undefined);
    context.interrupted.addEventListener(
      "abort",
      () => this.#active.forEach((recording) => recording.stop()),
    );
  }

  async runOnce(): Promise<void> {
    const context = this.#context;
    const recording = this.#current = this.#start();
    await recording.ended;
    if (recording.failure !== undefined) throw this.#explain(recording);
    const generation = recording.published!;
    const { manifest } = generation;
    context.printResult(
      {
        repository: this.#repository.url,
        ...describeGeneration(generation),
        encrypted: !!this.#options.keyFile,
      },
      `${this.#repository.describe(manifest)}: ${
        formatCounted(recording.state!.keyCount(), "keys")
      }, ${sizeText(manifest.sizeBytes)}\nrestorable: ${formatIntervals(manifest.restorable)}`,
    );
    await this.#deleteExpired().catch((error) => {
      throw new Exit(
        EXIT.error,
        `The backup is complete, but --keep failed: ${errorMessage(error)}`,
      );
    });
    requireUndamaged(context, recording.state!);
  }

  async runContinuously(): Promise<void> {
    const retaining = this.#retain();
    try {
      await this.#supervise();
    } finally {
      this.#context.interrupt();
      await Promise.all([retaining, ...[...this.#active].map(({ ended }) => ended)]);
    }
    const last = this.#current;
    if (last === undefined) {
      throw new Exit(EXIT.error, "interrupted before the first base was stored");
    }
    if (last.failure !== undefined) throw this.#explain(last);
    this.#context.note(`kv: the last generation has ${formatCounts(last.state!)}`);
    this.#context.note(`kv: stopped; restorable up to ${formatTime(this.#readLastRestorableMs())}`);
  }

  readMetrics(): MetricValues {
    return {
      pontoon_backup_last_restorable_timestamp_seconds: this.#readLastRestorableMs() / 1000,
      pontoon_backup_spool_bytes: this.#countSpooledBytes(),
      pontoon_backup_generations_total: this.#counts.generations,
      pontoon_backup_generation_failures_total: this.#counts.failures,
      pontoon_backup_gaps_total: this.#counts.gaps,
      pontoon_backup_request_failures_total: this.#repository.failureCount,
      pontoon_backup_retention_failures_total: this.#counts.retentionFailures,
      pontoon_backup_damaged_keys: this.#current?.published?.manifest.damagedKeys ?? 0,
    };
  }

  #readLastRestorableMs(): number {
    const published = this.#current?.published;
    return published === undefined ? 0 : findLastRestorableMs(published.manifest);
  }

  /** Logs and counts the gaps that have ended since the last call. */
  #reportGaps(): void {
    for (const { fromMs, toMs } of this.#followed?.published?.manifest.restorable ?? []) {
      const coveredMs = this.#coveredMs ?? fromMs;
      this.#coveredMs = Math.max(coveredMs, toMs);
      if (fromMs <= coveredMs + 1) continue;
      this.#counts.gaps++;
      this.#context.note(
        `kv: a gap of ${durationText(fromMs - coveredMs)} cannot be restored: between ${
          formatTime(coveredMs)
        } and ${formatTime(fromMs)}`,
      );
    }
  }

  #countSpooledBytes(): number {
    return this.#active.values().reduce((sum, { spooledBytes }) => sum + spooledBytes, 0);
  }

  #explain({ failure }: Recording): Exit {
    const lastMs = this.#readLastRestorableMs();
    const rest = lastMs === 0 ? "" : `; it is restorable up to ${formatTime(lastMs)}`;
    return new Exit(
      toExitCode(failure),
      `${errorMessage(failure)}\nThe backup is incomplete${rest}`,
    );
  }

  #start(): Recording {
    const recording = new Recording(this.#context, this.#repository, {
      ...this.#options,
      isContinuous: this.#options.continuous ?? false,
      uploadIntervalMs: Math.min(UPLOAD_INTERVAL_MS, this.#baseEveryMs / 4),
      countSpooledBytes: () => this.#countSpooledBytes(),
      onPublished: () => this.#reportGaps(),
    });
    this.#active.add(recording);
    if (this.#context.interrupted.aborted) recording.stop();
    recording.ended.then(() => {
      this.#active.delete(recording);
      if (recording.failure === undefined || this.#context.interrupted.aborted) return;
      this.#counts.failures++;
      if (!this.#options.continuous || this.#isFatal(recording)) return;
      this.#context.note(`kv: a generation has failed: ${errorMessage(recording.failure)}`);
    });
    return recording;
  }

  /** Distinguishes a misconfiguration, which shows at startup, from a transient failure. */
  #isFatal({ failure, isRestorable }: Recording): boolean {
    if (isStoreError(failure, "expired")) return true;
    return failure !== undefined && this.#current === undefined && !isRestorable &&
      toExitCode(failure) !== EXIT.unavailable && !isStoreError(failure, "conflict");
  }

  /** Waits for a condition, for `durationMs`, or until the user interrupts. */
  async #waitFor(isMet: () => boolean, durationMs = Infinity): Promise<void> {
    const untilMs = performance.now() + durationMs;
    while (!isMet() && performance.now() < untilMs && !this.#context.interrupted.aborted) {
      await this.#context.pause(CHECK_INTERVAL_MS);
    }
  }

  async #supervise(): Promise<void> {
    const { interrupted } = this.#context;
    for (let failures = 0; !interrupted.aborted;) {
      const startedMs = performance.now();
      const next = this.#start();
      await this.#waitFor(() => next.isRestorable || next.isOver);
      if (interrupted.aborted) await next.ended;
      const previous = this.#current;
      if (next.isRestorable) {
        this.#current = next;
        this.#counts.generations++;
        failures = 0;
        const { manifest } = next.published!;
        this.#context.note(
          `kv: ${this.#repository.describe(manifest)} is restorable from ${
            formatTime(manifest.restorable[0].fromMs)
          }`,
        );
        noteDamaged(this.#context, next.state!);
        previous?.stop();
        await previous?.ended;
        this.#followed = next;
        this.#reportGaps();
        await this.#waitFor(
          () =>
            next.isOver || next.published!.manifest.restorable.length >= REPOSITORY_INTERVALS_MAX,
          startedMs + this.#baseEveryMs - performance.now(),
        );
      }
      if (!next.isOver || interrupted.aborted) continue;
      if (this.#isFatal(next)) throw this.#explain(next);
      const isCovered = previous?.isOver === false;
      const pauseMs = Math.min(
        PAUSE_MS_MIN * 2 ** failures++,
        isCovered ? PAUSE_MS_MAX_COVERED : PAUSE_MS_MAX,
      );
      this.#context.note(`kv: starting a new generation in ${durationText(pauseMs)}`);
      await this.#waitFor(() => isCovered && previous.isOver, pauseMs);
    }
  }

  /** Returns the cluster of this process's generations, once it has started one. */
  #findClusterId(): string | undefined {
    return [this.#current, ...this.#active].find((one) => one?.published)?.published?.manifest
      .clusterId;
  }

  /**
   * Deletes expired generations periodically, once this process has stored a restorable one. A
   * failed request starts it earlier, because not every server says that it is full.
   */
  async #retain(): Promise<void> {
    const { keep } = this.#options;
    if (keep === undefined) return;
    const intervalMs = findDoubt(this.#options) ? RETENTION_INTERVAL_MS_MAX : Math.min(
      Math.max(keep.durationMs / 10, RETENTION_INTERVAL_MS_MIN),
      RETENTION_INTERVAL_MS_MAX,
    );
    await this.#waitFor(() =>
      this.#current !== undefined || this.#repository.failureCount > 0 && !!this.#findClusterId()
    );
    while (!this.#context.interrupted.aborted) {
      await this.#deleteExpired().catch((error) => {
        this.#counts.retentionFailures++;
        this.#context.note(`kv: expired generations remain: ${errorMessage(error)}`);
      });
      await this.#context.pause(intervalMs);
    }
  }

  /** Returns the expired generations of a cluster, except those of this process. */
  async #findExpired(clusterId: string): Promise<Generation[]> {
    const { keep } = this.#options;
    if (keep === undefined) return [];
    const expired = await findExpired(this.#repository, keep.durationMs, clusterId);
    const inUse = [this.#current, ...this.#active].map((one) =>
      one?.published?.manifest.generation
    );
    return expired.filter(({ manifest }) => !inUse.includes(manifest.generation));
  }

  async #delete(generation: Generation): Promise<void> {
    if (!await this.#repository.delete(generation)) return;
    const name = this.#repository.describe(generation.manifest);
    this.#context.note(`kv: deleted the expired generation ${name}`);
  }

  async #deleteExpired(): Promise<void> {
    const [doubt, clusterId] = [findDoubt(this.#options), this.#findClusterId()];
    for (const expired of clusterId === undefined ? [] : await this.#findExpired(clusterId)) {
      if (doubt !== undefined) throw usage(doubt);
      await this.#delete(expired);
      if (this.#context.interrupted.aborted) return;
    }
  }

  /** Deletes the oldest expired generation of a full repository, and returns whether it did. */
  async #makeRoom(clusterId: string): Promise<boolean> {
    const [oldest] = await this.#findExpired(clusterId);
    if (oldest === undefined || oldest.manifest.generation === this.#lastFreed) return false;
    if (!mayMakeRoom(this.#options, oldest.manifest)) return false;
    await this.#delete(oldest);
    this.#lastFreed = oldest.manifest.generation;
    return true;
  }
}
