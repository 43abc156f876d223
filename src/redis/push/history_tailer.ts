// Tails a partition's watch history by long polling, starting at its current applied index.

import type { PartitionId } from "../../base/ids.ts";
import { sleep } from "../../base/sleep.ts";
import type { NodeService, PendingEvents } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import { type WatchPosition, WHOLE_REVISION } from "../../store/mod.ts";
import type { Key, RecordView, WatchEvent, WatchFilter } from "../../store/types.ts";

/** Delay before a failed read or poll is retried. */
const RETRY_MS = 100;

export interface HistoryTailerOptions {
  readonly service: Pick<NodeService, "readMany" | "events">;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

export interface TailTarget {
  readonly partition: PartitionId;
  readonly filter: WatchFilter;
  /** Keys whose metadata is read at the starting position and passed to `began`. */
  readonly keys: readonly Key[];
  /**
   * Receives the records of `keys` at the starting position. Called again whenever the reader
   * restarts because the bounded history has dropped events.
   */
  began(records: readonly (RecordView | undefined)[]): void;
  changed(events: readonly WatchEvent[]): void;
  /** Reports that the starting position could not be read. The reader keeps trying. */
  failed?(): void;
}

export class HistoryTailer {
  readonly #options: HistoryTailerOptions;
  readonly #followed: TailTarget;
  #pending: PendingEvents | undefined;
  #isStopped = false;
  /** Log index up to which changes have been reported, or skipped by a start. */
  reached: number = 0;

  constructor(options: HistoryTailerOptions, followed: TailTarget) {
    this.#options = options;
    this.#followed = followed;
    void this.#read();
  }

  /** Stops the reader. No callback is invoked afterwards. */
  end(): void {
    this.#isStopped = true;
    // A cancelled poll may never resolve.
    this.#pending?.cancel();
  }

  /** Runs the polling loop. Never rejects. */
  async #read(): Promise<void> {
    const { service, requestTimeoutMs: timeoutMs } = this.#options;
    const { partition, filter, keys } = this.#followed;
    let position: WatchPosition | undefined;
    while (!this.#isStopped) {
      if (position === undefined) {
        const options = { forward: "forward", timeoutMs } as const;
        const query = { keys, ranges: [], ignoresValues: true };
        const result = await service.readMany(partition, query, options);
        if (this.#isStopped) return;
        if (result.ok) {
          const revision: number = this.reached = result.appliedIndex;
          position = { revision, subIndex: WHOLE_REVISION };
          this.#followed.began(result.records);
          continue;
        }
        this.#followed.failed?.();
      } else {
        this.#pending = service.events(partition, position, filter, true);
        const result = await this.#pending.result;
        if (this.#isStopped) return;
        if (result.ok) {
          this.#followed.changed(result.events);
          position = result.position;
          this.reached = position.revision;
          continue;
        }
        if (result.code === "history-gone") position = undefined;
      }
      await sleep(this.#options.clock, RETRY_MS);
    }
  }
}
