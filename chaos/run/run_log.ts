// The log of a run in progress. The phases append what they observe to it as it happens, so that a
// phase which fails or is abandoned still leaves its evidence for the verdict.

import type { LeaderObserver } from "../base/leader_observer.ts";
import { LineWriter } from "../base/lines.ts";
import { CheckThread } from "../check/check_thread.ts";
import type { Phase } from "../check/run_record.ts";
import { runName, type RunOptions } from "../options.ts";
import type { Fault, HostLoss, Hosts } from "../types.ts";
import type { Provenance } from "../workloads/module/provenance.ts";
import { Recorder } from "../workloads/recorder.ts";
import type { RecordedCall, RecordedRun } from "../workloads/types.ts";

/** Read-only view of a run in progress. */
export interface RunView {
  readonly name: string;
  readonly options: RunOptions;
  readonly phase: string;
  /** Time since the clients started, or 0 before that. */
  readonly elapsedMs: number;
  readonly counts: Recorder["counts"];
  readonly calls: readonly RecordedCall[];
  readonly faults: readonly Fault[];
  readonly leader: string | undefined;
  readonly term: number;
  readonly elections: number;
}

/** Returns a lost host as a fault, because the checks must not take its time for a healthy one. */
function listLossFaults(loss: HostLoss | undefined): Fault[] {
  if (loss === undefined) return [];
  const { node, atMs, reason: detail } = loss;
  return [{ kind: "lost-host", targets: [node], atMs, untilMs: Infinity, bit: true, detail }];
}

export class RunLog implements RunView {
  readonly name: string;
  readonly startedAt: string;
  readonly history: LineWriter;
  readonly checkThread: CheckThread = new CheckThread();
  readonly recorder: Recorder;
  /** The faults so far, with times on the clock `performance.now()`. */
  readonly faults: Fault[] = [];
  readonly versions: Record<string, string> = {};
  /** Returns whether the user or the series has ended the run, and so waits for its report. */
  readonly cancelled: () => boolean;
  /** Returns whether the user, the series or the loss of a host has ended the run. */
  readonly interrupted: () => boolean;
  /** The run's options. Feature detection may replace the workload and the rate. */
  options: RunOptions;
  /** The settings that depend on the seed, in words. */
  choices: readonly string[] = [];
  /** The code of the user's workloads. */
  provenance: readonly Provenance[] = [];
  /** The phases since the clients started. */
  readonly phases: Phase[] = [];
  /** Time at which the clients stopped, before the final reads. */
  drivenMs: number | undefined;
  /** Position in the history at which the final reads start. */
  finalFrom = Infinity;
  hosts: Hosts | undefined;
  #phase = "starting the system";
  #originMs = performance.now();
  #observer: LeaderObserver | undefined;

  constructor(
    options: RunOptions,
    out: string,
    signal: AbortSignal | undefined,
    startedAt: string = new Date().toISOString(),
  ) {
    this.startedAt = startedAt;
    this.options = options;
    this.name = runName(options);
    this.cancelled = () => signal?.aborted === true;
    this.interrupted = () => this.cancelled() || this.hosts?.findLoss() !== undefined;
    this.history = new LineWriter(`${out}/history.ndjson`);
    this.recorder = new Recorder(this.now, (line) => this.history.write(line));
  }

  /** Returns the time on the run's clock, which the history uses. */
  readonly now = (): number => performance.now() - this.#originMs;

  /** Sets the run's clock to zero, just before the clients start. */
  begin(observer: LeaderObserver): void {
    this.#originMs = performance.now();
    this.#observer = observer;
  }

  get phase(): string {
    return this.#phase;
  }

  set phase(name: string) {
    this.#phase = name;
    if (this.#observer !== undefined) this.phases.push({ name, atMs: this.now() });
  }

  /** The value of `performance.now()` at which the run's clock is zero. */
  get originMs(): number {
    return this.#originMs;
  }

  get observer(): LeaderObserver | undefined {
    return this.#observer;
  }

  get elapsedMs(): number {
    return this.#observer === undefined ? 0 : this.now();
  }

  get counts(): Recorder["counts"] {
    return this.recorder.counts;
  }

  get calls(): readonly RecordedCall[] {
    return this.recorder.calls;
  }

  get leader(): string | undefined {
    return this.#observer?.leader?.name;
  }

  get term(): number {
    return this.#observer?.term ?? 0;
  }

  get elections(): number {
    return this.#observer?.elections.length ?? 0;
  }

  /** Returns the calls, faults and elections so far, with all times on the run's clock. */
  snapshot(): RecordedRun {
    return {
      calls: this.calls,
      faults: [...this.faults, ...listLossFaults(this.hosts?.findLoss())].map((fault) => ({
        ...fault,
        atMs: fault.atMs - this.#originMs,
        untilMs: fault.untilMs - this.#originMs,
      })),
      elections: this.#observer?.allElections ?? [],
      finalFrom: this.finalFrom,
    };
  }
}
