// The resources that the value files of all replicas on a node share.

import { VALUE_READS_IN_FLIGHT_MAX, VALUE_REPAIRS_IN_FLIGHT_MAX } from "../base/limits.ts";
import type { ColdValue } from "../store/cold/value_log.ts";
import { FetchBudget } from "./fetch_budget.ts";
import { OpenFiles } from "./open_files.ts";
import { PrioritySlots } from "./priority_slots.ts";
import { type ReadPriority, ValueCounters, type ValueStoreOptions } from "./types.ts";
import { Writer } from "./writer.ts";

/** Receives the outcome of each value of a fetch. */
export interface ValueSink {
  /** Whether the outcomes are no longer wanted, so that queued reads are skipped. */
  readonly isCancelled: boolean;
  accept(value: ColdValue, outcome: Uint8Array | Error): void;
}

/** One replica's values, as a scope uses them. */
export interface ValueSource {
  /** Returns whether a value is in a write buffer. */
  isBuffered(value: ColdValue): boolean;
  /** Returns the verified bytes of a value if it is in a write buffer. */
  readBuffered(value: ColdValue): Uint8Array | undefined;
  /** Reads a value on the event loop. Throws `ValueReadError`. */
  readBlocking(value: ColdValue): Uint8Array;
  /** Pins the files of `values` immediately, and reads the values when `admitted` resolves. */
  load(
    values: readonly ColdValue[],
    priority: ReadPriority,
    sink: ValueSink,
    admitted?: Promise<void>,
  ): Promise<void>;
}

/** The scope whose `run` or `trial` is on the call stack. */
export interface ActiveScope {
  resolve(source: ValueSource, value: ColdValue): Uint8Array | undefined;
}

export class Resources {
  readonly options: ValueStoreOptions;
  readonly counters: ValueCounters = new ValueCounters();
  readonly openFiles: OpenFiles;
  readonly writer: Writer;
  readonly readSlots: PrioritySlots = new PrioritySlots(VALUE_READS_IN_FLIGHT_MAX);
  readonly repairSlots: PrioritySlots = new PrioritySlots(VALUE_REPAIRS_IN_FLIGHT_MAX);
  /** One budget for each priority, so that a slow backup or client cannot delay apply. */
  readonly budgets: Readonly<Record<ReadPriority, FetchBudget>> = {
    apply: new FetchBudget(),
    request: new FetchBudget(),
    background: new FetchBudget(),
  };
  activeScope: ActiveScope | undefined;
  /** Monotonic time until which scrubbing has used up its rate. */
  scrubbedUntilMs = -Infinity;
  isClosed = false;
  #changed: PromiseWithResolvers<void> | undefined;
  /** Functions that end the current calls of `sleep`. */
  readonly #sleepers = new Set<() => void>();

  constructor(options: ValueStoreOptions) {
    this.options = options;
    this.openFiles = new OpenFiles(options.disk);
    this.writer = new Writer(options, this.openFiles, this.counters, () => this.notifyChange());
  }

  /** Resolves when the room in the write buffers may have changed, or the store closes. */
  whenChanged(): Promise<void> {
    return (this.#changed ??= Promise.withResolvers()).promise;
  }

  notifyChange(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }

  /** Resolves after `delayMs`, or when the store closes. Zero yields for one event loop turn. */
  sleep(delayMs: number): Promise<void> {
    if (this.isClosed) return Promise.resolve();
    const { clock } = this.options;
    return new Promise((resolve) => {
      const wake = () => {
        timer.cancel();
        this.#sleepers.delete(wake);
        resolve();
      };
      const timer = delayMs > 0 ? clock.setTimer(delayMs, wake) : clock.defer(wake);
      this.#sleepers.add(wake);
    });
  }

  close(): void {
    this.isClosed = true;
    this.writer.close();
    this.openFiles.close();
    for (const wake of this.#sleepers) wake();
    this.notifyChange();
  }
}
