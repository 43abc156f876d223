// Loads snapshot files into the state machine one at a time, with pauses that leave most of the
// event loop to other groups. Apply requests are buffered during a load, so that no entry is
// applied before the state that precedes it.

import { assert } from "../base/assert.ts";
import type { Clock } from "../platform/ports.ts";
import type { Message } from "../raft/mod.ts";
import type { GroupSnapshots, SnapshotFile } from "./storage_interfaces.ts";
import type { StateMachine } from "./state_machine.ts";

/** Loading time after which the loader pauses. */
const SLICE_MS = 1;
/** Pause duration as a multiple of the preceding loading time. */
const PAUSE_RATIO = 2;

export class SnapshotLoader {
  readonly #clock: Clock;
  readonly #machine: StateMachine<unknown>;
  readonly #snapshots: GroupSnapshots;
  readonly #onFatal: (reason: string, cause: unknown) => never;
  /** Buffered apply requests, or undefined while the state machine is usable. */
  #held: Message[] | undefined;
  #pending = 0;
  #chain: Promise<void> = Promise.resolve();
  #stopped = false;

  /**
   * Creates a loader. `onFatal` terminates the process if a load fails. If `damaged` is true, the
   * machine has no state yet, and apply requests are buffered until a snapshot is loaded.
   */
  constructor(
    machine: StateMachine<unknown>,
    snapshots: GroupSnapshots,
    clock: Clock,
    onFatal: (reason: string, cause: unknown) => never,
    damaged: boolean,
  ) {
    this.#machine = machine;
    this.#snapshots = snapshots;
    this.#clock = clock;
    this.#onFatal = onFatal;
    if (damaged) this.#held = [];
  }

  /** Whether apply requests must be buffered. */
  get holds(): boolean {
    return this.#held !== undefined;
  }

  hold(order: Message): void {
    assert(
      this.#held !== undefined,
      "apply requests may be buffered only while a snapshot is pending",
    );
    this.#held.push(order);
  }

  /**
   * Loads `file` and then calls `loaded`. If `isLast` is true, no other load is pending and the
   * callback must call `release`.
   */
  load(file: SnapshotFile, loaded: (isLast: boolean) => void): void {
    this.#held ??= [];
    this.#pending++;
    this.#chain = this.#chain.then(async () => {
      // Skip this file if a newer file is already queued.
      if (this.#pending === 1 && !this.#stopped) await this.#read(file);
      this.#pending--;
      if (!this.#stopped) loaded(this.#pending === 0);
    }).catch((cause) => this.#onFatal(`cannot load snapshot ${file.point.index}`, cause));
  }

  /** Stops buffering and returns the buffered apply requests in order. */
  release(): readonly Message[] {
    assert(
      this.#held !== undefined && this.#pending === 0,
      "release() requires all loads to be complete",
    );
    const released = this.#held;
    this.#held = undefined;
    return released;
  }

  /** Cancels the load in progress without calling its callback. */
  stop(): void {
    this.#stopped = true;
  }

  async #read(file: SnapshotFile): Promise<void> {
    const loader = this.#machine.beginLoad(file.sizeBytes);
    let workedMs = 0;
    for await (const chunk of this.#snapshots.read(file)) {
      if (this.#stopped) return;
      const startedMs = this.#clock.monotonicMs();
      loader.push(chunk);
      workedMs += this.#clock.monotonicMs() - startedMs;
      if (workedMs < SLICE_MS) continue;
      const pauseMs = PAUSE_RATIO * workedMs;
      await new Promise<void>((resolve) => this.#clock.setTimer(pauseMs, resolve));
      workedMs = 0;
    }
    if (!this.#stopped) loader.finish();
  }
}
