// Group commit for contended cross-partition commands. Each connection normally commits such
// commands by itself, so connections that use the same key abort each other. After a conflict, the
// node's connections send the commands on those keys through one lane, which executes them in order
// and commits them as one transaction. If a lane keeps conflicting with other nodes, its commands
// are offloaded to the leader of the key that changed, where those of all nodes meet in one lane.
//
// Sharing must not spread a failure (invariant: lane-isolation):
//
// - Commands on unrelated keys use different lanes, or none.
// - A lane that fails or stalls closes. It returns every command that is not part of a commit in
//   flight to its connection's own queue.
// - The partitions of returned commands are then suspect. No lane accepts a command on a suspect
//   partition until that partition has responded to a probe.

import type { PartitionId } from "../../base/ids.ts";
import { REDIS_LANE_RETURNS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";
import {
  collectResults,
  type Diversion,
  type Divertible,
  type QueuedDivertible,
  RETURNED,
  type SpeculationResult,
} from "./diversion.ts";
import type { Keyspace } from "./keyspace.ts";
import type { LeaderOffload } from "./leader_offload.ts";
import { RecentKeys } from "./recent_keys.ts";

/** A queue of cross-partition commands that several connections share. */
export interface Lane {
  /** Whether the lane has failed or stalled, and takes no more commands. */
  readonly isClosed: boolean;
  /** Whether any command is queued or in flight. */
  readonly isBusy: boolean;
  add(command: QueuedDivertible): void;
}

export interface LaneObserver {
  /**
   * Reports an aborted batch, with the keys that others changed after its previous attempt. Returns
   * whether the lane retries the batch or closes.
   */
  onConflict(batch: readonly Divertible[], changed: readonly Key[]): "retry" | "close";
}

export interface SharedLanesOptions {
  readonly clock: Clock;
  readonly keyspace: Pick<Keyspace, "homeOf" | "confirm">;
  readonly offload: Pick<LeaderOffload, "canSend" | "execute">;
  openLane(observer: LaneObserver): Lane;
}

export class SharedLanes implements Diversion, LaneObserver {
  readonly #options: SharedLanesOptions;
  readonly #lanes: RecentKeys<Lane>;
  /** Partitions of the keys for which this node's lanes compete with other nodes. */
  readonly #offloaded: RecentKeys<PartitionId>;
  readonly #suspects = new Set<PartitionId>();
  readonly #probing = new Set<PartitionId>();

  constructor(options: SharedLanesOptions) {
    this.#options = options;
    this.#lanes = new RecentKeys(options.clock);
    this.#offloaded = new RecentKeys(options.clock);
  }

  noteConflict(_: PartitionId, batch: readonly Divertible[]): void {
    this.#join(batch);
  }

  onConflict(batch: readonly Divertible[], changed: readonly Key[]): "retry" | "close" {
    this.#join(batch);
    // Every node chooses the first key, so that their commands meet.
    const [key] = changed.toSorted();
    if (key !== undefined) this.#offloaded.set(key, this.#options.keyspace.homeOf(key));
    return batch.some((command) => this.#chooseLeader(command) !== undefined) ? "close" : "retry";
  }

  /** Returns the partition to whose leader the command should be offloaded, if there is one. */
  #chooseLeader(command: Divertible): PartitionId | undefined {
    const [key] = command.keys.filter((key) => this.#offloaded.get(key) !== undefined).sort();
    const partition = key === undefined ? undefined : this.#offloaded.get(key);
    return partition !== undefined && this.#options.offload.canSend(partition, command)
      ? partition
      : undefined;
  }

  /** Assigns all keys of a batch to one lane, which also merges lanes that conflict. */
  #join(batch: readonly Divertible[]): void {
    // Sorting makes batches with the same contended keys choose the same lane.
    const keys = batch.flatMap(({ keys }) => keys).sort();
    const lane = this.#findLane(keys) ?? this.#options.openLane(this);
    for (const key of keys) this.#lanes.set(key, lane);
  }

  #findLane(keys: readonly Key[]): Lane | undefined {
    for (const key of keys) {
      const lane = this.#lanes.get(key);
      if (lane?.isClosed === false) return lane;
    }
    return undefined;
  }

  /**
   * Returns the lane that the command may use now, and probes a suspect partition that it needs.
   */
  #chooseLane({ keys, returnCount = 0 }: QueuedDivertible): Lane | undefined {
    const lane = returnCount < REDIS_LANE_RETURNS_MAX ? this.#findLane(keys) : undefined;
    if (lane === undefined || this.#suspects.size === 0) return lane;
    const suspect = this.#findPartitions(keys).find((partition) => this.#suspects.has(partition));
    if (suspect === undefined) return lane;
    void this.#probe(suspect);
    return undefined;
  }

  accepts(_: PartitionId, command: QueuedDivertible): boolean {
    return this.#chooseLeader(command) !== undefined || this.#chooseLane(command) !== undefined;
  }

  async execute(
    _: PartitionId,
    commands: readonly QueuedDivertible[],
  ): Promise<readonly SpeculationResult[]> {
    const remote = this.#chooseLeader(commands[0]);
    if (remote !== undefined) return await this.#options.offload.execute(remote, commands);
    // The assignment can expire between `accepts` and this call.
    const lane = this.#chooseLane(commands[0]);
    if (lane === undefined) return [RETURNED];
    const end = commands.findIndex((command, i) => i > 0 && this.#chooseLane(command) !== lane);
    const joining = end < 0 ? commands : commands.slice(0, end);
    // A busy lane has prevented a conflict, so the keys are still contended.
    if (lane.isBusy) {
      for (const key of joining[0].keys) {
        if (this.#lanes.get(key) !== undefined) this.#lanes.set(key, lane);
      }
    }
    const results = await collectResults(joining, (command) => lane.add(command));
    const returned = joining.filter((_, i) => results[i] === RETURNED);
    for (const partition of this.#findPartitions(returned.flatMap(({ keys }) => keys))) {
      this.#suspects.add(partition);
      void this.#probe(partition);
    }
    return results;
  }

  #findPartitions(keys: readonly Key[]): PartitionId[] {
    return [...new Set(keys.map((key) => this.#options.keyspace.homeOf(key)))];
  }

  async #probe(partition: PartitionId): Promise<void> {
    if (this.#probing.has(partition)) return;
    this.#probing.add(partition);
    const response = await this.#options.keyspace.confirm(partition);
    this.#probing.delete(partition);
    if (response.ok) this.#suspects.delete(partition);
  }
}
