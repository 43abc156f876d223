// Offloads the commands on contended keys to their leader's node. A follower executes on a state
// that is a round trip old, so it loses every conflict with the leader's own clients. At the
// leader, the commands of all nodes share one queue and do not conflict.
//
// Each connection has one command in flight, and connections proceed in parallel. A command is sent
// once, and runs locally afterwards only if it certainly had no effect (invariant:
// command-forwarded-once). Unlike forwarding for a large collection, offloading is optional, so
// whatever would behave differently on another node stays here.

import type { PartitionId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { REDIS_OFFLOAD_CONFLICTS_MIN } from "../../base/limits.ts";
import type { NodeService } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";
import {
  type Diversion,
  type Divertible,
  type QueuedDivertible,
  RETURNED,
  type SpeculationResult,
} from "./diversion.ts";
import { RecentKeys } from "./recent_keys.ts";

export interface LeaderOffloadOptions {
  readonly clock: Clock;
  readonly service: Pick<NodeService, "leads" | "levelOf">;
  isWorthOffloading(forwardable: object): boolean;
  /** Sends a command in a way that allows the leader to decline it. */
  send(partition: PartitionId, forwardable: object): Promise<SpeculationResult>;
}

/** Failures that concern only the leader's frontend, which may decline or not be running at all. */
const DECLINING_CODES: ReadonlySet<string> = new Set(["unavailable", "overloaded", "stopping"]);

export class LeaderOffload implements Diversion {
  readonly #options: LeaderOffloadOptions;
  readonly #contended: RecentKeys<true>;
  /** Commands that the leader has declined, and that therefore stay on this node. */
  readonly #declined = new WeakSet<object>();

  constructor(options: LeaderOffloadOptions) {
    this.#options = options;
    this.#contended = new RecentKeys(options.clock);
  }

  noteConflict(
    _: PartitionId,
    batch: readonly Divertible[],
    count: number,
    changed: readonly Key[],
  ): void {
    if (count < REDIS_OFFLOAD_CONFLICTS_MIN) return;
    const declared = new Set(batch.flatMap(({ keys }) => keys));
    const contended = changed.filter((key) => declared.has(key));
    // A script need not declare the contended key, and is then recognized by its other keys.
    for (const key of contended.length > 0 ? contended : declared) this.#contended.set(key, true);
  }

  accepts(partition: PartitionId, command: QueuedDivertible): boolean {
    return !this.#contended.isEmpty && command.keys.some((key) => this.#contended.get(key)) &&
      this.canSend(partition, command);
  }

  /** Returns whether another node leads the partition and can execute the command now. */
  canSend(partition: PartitionId, { forwardable, offload }: Divertible): boolean {
    const { service } = this.#options;
    // Below this level, the leader may run a release that lacks some commands and does not confine
    // a forwarded script to its token's keys.
    if (service.leads(partition) || service.levelOf(partition) < Level.Owners) return false;
    return forwardable !== undefined && !this.#declined.has(forwardable) &&
      offload?.isAllowed() === true &&
      this.#options.isWorthOffloading(forwardable);
  }

  async execute(
    partition: PartitionId,
    commands: readonly QueuedDivertible[],
  ): Promise<readonly SpeculationResult[]> {
    const [{ forwardable, offload, keys }] = commands;
    const result = await this.#options.send(partition, forwardable!);
    if (result.ok) offload!.onReply?.(result.reply);
    else if (result.outcome === "none" && DECLINING_CODES.has(result.code)) {
      // The later commands return too, so that they run as one batch.
      for (const { forwardable } of commands) {
        if (forwardable !== undefined) this.#declined.add(forwardable);
      }
      return commands.map(() => RETURNED);
    } else for (const key of keys) this.#contended.delete(key);
    return [result];
  }
}
