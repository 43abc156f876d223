// Cooperative time slicing of one atomic request (invariant: request-budget). The first attempt
// gets a single slice. If that is not enough, the request is long: it runs again, alone, and yields
// to the event loop after every slice (`long_request.ts`).
//
// A slice ends by the clock or after a number of steps, because the simulator's clock is frozen
// while code runs. A step is a command, a part of a bulk command, or a portion of Lua's fuel.

import {
  REDIS_LONG_MS_MAX,
  REDIS_LONG_SLICE_MS,
  REDIS_REPLY_PIECE_SIZE_BYTES,
  REDIS_SLICE_STEPS_MAX,
  REDIS_TRY_MS_MAX,
} from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import { checkReplySize, checkReplySizeInSteps, withStepBudget } from "../../redis_data/budget.ts";
import { ErrorReply, type Reply, type RespVersion } from "../../redis_data/resp/reply.ts";
import { measureReply } from "../../redis_data/resp/reply_encoder.ts";
import { finish, isSteps, type MaybeSteps, type Steps } from "../../redis_data/steps.ts";
import type { Key } from "../../store/types.ts";
import { CpuStopwatch } from "./cpu_stopwatch.ts";
import { MissingKeys } from "./read_tracker.ts";
import { Reroute, SpeculationError } from "./speculation_error.ts";

export interface Slices {
  /** Whether this is a long request. Only then does `run` return promises. */
  readonly mayYield: boolean;
  /** Counts steps, and returns whether `rest` is due. Throws {@linkcode Reroute}. */
  count(steps: number): boolean;
  /** Yields to the event loop. Rejects with {@linkcode SpeculationError} at a limit. */
  rest(): Promise<void>;
  /**
   * Runs one command. A long request fetches missing records and starts the command again, so the
   * command must read its keys before it changes anything.
   */
  run<T>(command: () => MaybeSteps<T>): T | Promise<T>;
  /** Like `run`, but it never waits. It throws `MissingKeys` instead. */
  runAtOnce<T>(command: () => MaybeSteps<T>): T;
  /** Starts a read and awaits it. Throws {@linkcode Reroute} in a first attempt. */
  wait<T>(read: () => Promise<T>): Promise<T>;
}

/** Number of steps between two readings of the clock in a first attempt. Most have fewer. */
const STEPS_PER_CLOCK_READING = 8;

/** The single slice of a first attempt, whose caller holds the work budget. */
export class FirstSlice implements Slices {
  readonly mayYield = false;
  readonly #clock: Clock;
  #steps = 0;
  #nextReading = STEPS_PER_CLOCK_READING;
  #stopwatch: CpuStopwatch | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts the slice of the next request in a batch. */
  restart(): void {
    this.#steps = 0;
    this.#nextReading = STEPS_PER_CLOCK_READING;
    this.#stopwatch = undefined;
  }

  count(steps: number): false {
    if ((this.#steps += steps) > REDIS_SLICE_STEPS_MAX) this.rest();
    if (this.#steps < this.#nextReading) return false;
    this.#nextReading = this.#steps + STEPS_PER_CLOCK_READING;
    if (this.#stopwatch === undefined) this.#stopwatch = new CpuStopwatch(this.#clock);
    else if (this.#stopwatch.read() > REDIS_TRY_MS_MAX) this.rest();
    return false;
  }

  rest(): never {
    throw new Reroute("long");
  }

  runAtOnce<T>(command: () => MaybeSteps<T>): T {
    return this.run(command);
  }

  wait(): never {
    return this.rest();
  }

  run<T>(command: () => MaybeSteps<T>): T {
    this.count(1);
    const work = command();
    if (!isSteps(work)) return work;
    for (let step = work.next();; step = work.next()) {
      if (step.done) return step.value;
      // A part of a bulk command takes milliseconds, so the clock is read after each.
      this.#nextReading = 0;
      this.count(1);
    }
  }
}

/** The error of a long request that has used up its running time. */
export class OutOfTime extends ErrorReply {
  constructor() {
    super(`ERR the request exceeded the time limit of ${REDIS_LONG_MS_MAX} ms; nothing was done`);
  }
}

/** Least time that a step is charged, so that an endless script also ends in the simulator. */
const STEP_MS_MIN = 0.001;

export interface LongSlicesOptions {
  readonly clock: Clock;
  /** Resolves when the request may run its next slice. A rejection aborts the request. */
  awaitTurn(): Promise<void>;
  /** Fetches records. A rejection aborts the request. */
  fetch(keys: readonly Key[]): Promise<void>;
}

/** The slices of one attempt of a long request. Each step has a separate work budget. */
export class LongSlices implements Slices {
  readonly mayYield = true;
  readonly #options: LongSlicesOptions;
  #startMs: number;
  #steps = 0;
  /** Running time of the earlier slices. */
  #usedMs = 0;

  constructor(options: LongSlicesOptions) {
    this.#options = options;
    this.#startMs = options.clock.monotonicMs();
  }

  count(steps: number): boolean {
    return (this.#steps += steps) > REDIS_SLICE_STEPS_MAX ||
      this.#options.clock.monotonicMs() - this.#startMs >= REDIS_LONG_SLICE_MS;
  }

  async rest(): Promise<void> {
    const { clock, awaitTurn } = this.#options;
    this.#usedMs += Math.max(this.#steps * STEP_MS_MIN, clock.monotonicMs() - this.#startMs);
    if (this.#usedMs > REDIS_LONG_MS_MAX) throw new SpeculationError(new OutOfTime());
    await awaitTurn();
    this.#startMs = clock.monotonicMs();
    this.#steps = 0;
  }

  /** Awaits a read. Its duration ends the slice, but does not count as running time. */
  async wait<T>(read: () => Promise<T>): Promise<T> {
    const { clock } = this.#options;
    const beforeMs = clock.monotonicMs();
    try {
      return await read();
    } finally {
      this.#usedMs -= clock.monotonicMs() - beforeMs;
    }
  }

  run<T>(command: () => MaybeSteps<T>): T | Promise<T> {
    if (!this.count(1)) return this.#advance(command, undefined, { bytes: 0 });
    return this.rest().then(() => this.#advance(command, undefined, { bytes: 0 }));
  }

  runAtOnce<T>(command: () => MaybeSteps<T>): T {
    this.count(1);
    return withStepBudget(() => finish(command()));
  }

  /** Starts or continues a command, until it ends or has to wait. */
  #advance<T>(
    command: () => MaybeSteps<T>,
    steps: Steps<T> | undefined,
    copied: { bytes: number },
  ): T | Promise<T> {
    try {
      const work = steps ?? withStepBudget(command, copied);
      if (!isSteps(work)) return work;
      do {
        const step = withStepBudget(() => work.next(), copied);
        if (step.done) return step.value;
      } while (!this.count(1));
      return this.rest().then(() => this.#advance(command, work, copied));
    } catch (error) {
      if (!(error instanceof MissingKeys)) throw error;
      return this.wait(() => this.#options.fetch(error.keys)).then(() => this.run(command));
    }
  }
}

/** Works like `checkReplySize`, but a long request yields while it measures a large reply. */
export function checkReplySizeInSlices(
  slices: Slices,
  reply: Reply,
  resp: RespVersion = 2,
): number | Promise<number> {
  const pieceBytes = REDIS_REPLY_PIECE_SIZE_BYTES;
  return slices.mayYield && measureReply(reply, 2, pieceBytes) > pieceBytes
    ? slices.run(() => checkReplySizeInSteps(reply, resp))
    : checkReplySize(reply);
}

/** Passes a value to `next`, synchronously unless it is a promise. */
export function andThen<T, U>(
  value: T | Promise<T>,
  next: (value: T) => U | Promise<U>,
): U | Promise<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}
