// Change feed of all keys in the cluster, for keyspace notifications and client tracking. It tails
// the watch history with one reader per partition, shared by all listeners on this node.

import { registerGauges } from "../../base/gauges.ts";
import { isLibraryKey } from "../../base/library_keys.ts";
import type { PartitionId } from "../../base/ids.ts";
import { sleep } from "../../base/sleep.ts";
import type { NodeService } from "../../node/service.ts";
import type { WatchEvent } from "../../store/types.ts";
import { HistoryTailer, type HistoryTailerOptions } from "./history_tailer.ts";

const ALL_KEYS = { kind: "prefix", prefix: "" } as const;
/** Pause between waits for the first cluster map, which return immediately on a stopping node. */
const MAP_RETRY_MS = 100;

export interface ChangeFeedOptions extends HistoryTailerOptions {
  readonly service: Pick<
    NodeService,
    "hasMap" | "awaitMap" | "dataPartitions" | "readMany" | "events"
  >;
}

/**
 * Once {@linkcode ChangeFeed.follow} has resolved, a listener receives every change, or a call to
 * `missed`.
 */
export interface ChangeListener {
  changed(event: WatchEvent): void;
  /** Reports lost changes: the bounded history has dropped them, or the feed has started late. */
  missed(): void;
}

export class ChangeFeed {
  readonly #options: ChangeFeedOptions;
  readonly #listeners = new Set<ChangeListener>();
  readonly #tailers = new Map<PartitionId, HistoryTailer>();
  /** The start of the feed. Undefined while there is no listener. */
  #started: PromiseWithResolvers<void> | undefined;

  constructor(options: ChangeFeedOptions) {
    this.#options = options;
    registerGauges(options.clock, {
      "listeners for changes": () => this.#listeners.size,
      "tailed histories": () => this.#tailers.size,
    });
  }

  /**
   * Subscribes a listener to all keys until `forget` is called. Waits one request timeout for the
   * first cluster map, and one for an unreachable partition.
   */
  follow(listener: ChangeListener): Promise<void> {
    this.#listeners.add(listener);
    if (this.#started === undefined) void this.#start(this.#started = Promise.withResolvers());
    return this.#started.promise;
  }

  forget(listener: ChangeListener): void {
    this.#listeners.delete(listener);
    if (this.#listeners.size > 0) return;
    for (const tailer of this.#tailers.values()) tailer.end();
    this.#tailers.clear();
    this.#started?.resolve();
    this.#started = undefined;
  }

  /** Returns the log index up to which no further change of the partition will be reported. */
  getReached(partition: PartitionId): number {
    return this.#tailers.get(partition)?.reached ?? 0;
  }

  async #start(started: PromiseWithResolvers<void>): Promise<void> {
    const { service, clock, requestTimeoutMs } = this.#options;
    const isCurrent = () => this.#started === started;
    let isLate = false;
    // Without a map, the list of partitions is empty (invariant: wait-for-first-map).
    while (isCurrent() && !service.hasMap && !await service.awaitMap(requestTimeoutMs)) {
      isLate = true;
      started.resolve();
      await sleep(clock, MAP_RETRY_MS);
    }
    if (!isCurrent()) return;
    await Promise.all(service.dataPartitions().map((partition) => this.#tail(partition)));
    started.resolve();
    if (isLate) this.#reportMissed();
  }

  /** Starts a partition's reader. Resolves once it is running, or has failed for the first time. */
  #tail(partition: PartitionId): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    let hasStarted = false;
    const start = () => {
      hasStarted = true;
      resolve();
    };
    const tailer = new HistoryTailer(this.#options, {
      partition,
      filter: ALL_KEYS,
      keys: [],
      began: () => hasStarted ? this.#reportMissed() : start(),
      // An unreachable partition must not block the clients of the others.
      failed: start,
      changed: (events) => {
        for (const event of events) {
          if (isLibraryKey(event.key)) continue;
          for (const listener of this.#listeners) listener.changed(event);
        }
      },
    });
    this.#tailers.set(partition, tailer);
    return promise;
  }

  #reportMissed(): void {
    for (const listener of this.#listeners) listener.missed();
  }
}
