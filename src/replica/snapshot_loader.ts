// Loads snapshot files into the state machine one at a time, with pauses that leave most of the
// event loop to other groups. The replica applies no entry during a load.

import { sleep } from "../base/sleep.ts";
import { measureWorkMs } from "../base/work_time.ts";
import type { Clock } from "../platform/ports.ts";
import type { ColdTier } from "./cold_tier.ts";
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
  readonly #tier: ColdTier | undefined;
  #pending = 0;
  #chain: Promise<void> = Promise.resolve();
  #stopped = false;

  /** Creates a loader. `onFatal` terminates the process if a load fails. */
  constructor(
    machine: StateMachine<unknown>,
    snapshots: GroupSnapshots,
    clock: Clock,
    onFatal: (reason: string, cause: unknown) => never,
    tier?: ColdTier,
  ) {
    this.#machine = machine;
    this.#snapshots = snapshots;
    this.#clock = clock;
    this.#onFatal = onFatal;
    this.#tier = tier;
  }

  /** Whether a load is queued or running. */
  get isLoading(): boolean {
    return this.#pending > 0;
  }

  /**
   * Loads `file` once `named` has resolved, which means that the log durably names it, and then
   * calls `loaded`. If `isLast` is true, no other load is pending.
   */
  load(file: SnapshotFile, loaded: (isLast: boolean) => void, named?: Promise<void>): void {
    this.#pending++;
    this.#chain = this.#chain.then(async () => {
      if (named !== undefined) await named;
      // Skip this file if a newer file is already queued.
      if (this.#pending === 1 && !this.#stopped) await this.#read(file);
      this.#pending--;
      if (!this.#stopped) loaded(this.#pending === 0);
    }).catch((cause) => {
      // A removed replica loses its files.
      if (!this.#stopped) this.#onFatal(`cannot load snapshot ${file.point.index}`, cause);
    });
  }

  /** Cancels the load in progress without calling its callback. */
  stop(): void {
    this.#stopped = true;
  }

  async #read(file: SnapshotFile): Promise<void> {
    this.#tier?.dropState();
    const source = { machine: this.#machine, snapshots: this.#snapshots, tier: this.#tier };
    let workedMs = 0;
    await loadSnapshot(source, file, async (push) => {
      if (this.#stopped) return false;
      const startedMs = this.#clock.monotonicMs();
      push();
      workedMs += measureWorkMs(startedMs, this.#clock.monotonicMs());
      if (workedMs >= SLICE_MS) {
        const pauseMs = PAUSE_RATIO * workedMs;
        await sleep(this.#clock, pauseMs);
        workedMs = 0;
      }
      return !this.#stopped;
    });
  }
}

interface LoadSource {
  readonly machine: StateMachine<unknown>;
  readonly snapshots: GroupSnapshots;
  readonly tier: ColdTier | undefined;
}

/**
 * Replaces the machine's state with that of `file`. `pace` runs the loading of each chunk, and
 * abandons the load by resolving to false. A load that fails or is abandoned leaves nothing behind.
 */
export async function loadSnapshot(
  { machine, snapshots, tier }: LoadSource,
  file: SnapshotFile,
  pace?: (push: () => void) => Promise<boolean>,
): Promise<void> {
  const loader = machine.beginLoad(file.sizeBytes, file.kind);
  let isFinished = false;
  try {
    for await (const chunk of snapshots.read(file)) {
      if (pace === undefined) loader.push(chunk);
      else if (!await pace(() => loader.push(chunk))) return;
      const room = tier?.loading(loader.sizeBytes ?? 0);
      if (room !== undefined) await room;
    }
    if (pace !== undefined && !await pace(() => {})) return;
    loader.finish();
    isFinished = true;
  } finally {
    if (!isFinished) loader.abort?.();
    tier?.loadEnded();
  }
}
