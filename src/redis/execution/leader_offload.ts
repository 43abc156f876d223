// Offloads a contended partition's commands to its leader's node. A follower executes on a state
// that is a round trip old, so it loses every conflict with the leader's own clients. At the leader,
// the commands of all nodes share one queue and do not conflict.
//
// Each connection has one command in flight, and connections proceed in parallel. A command is sent
// once, and runs locally afterwards only if it certainly had no effect (invariant:
// command-forwarded-once). Unlike forwarding for a large collection, offloading is optional, so
// whatever would behave differently on another node stays here.

import type { PartitionId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { REDIS_CONTENDED_MS, REDIS_OFFLOAD_CONFLICTS_MIN } from "../../base/limits.ts";
import type { NodeService } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import {
  type Diversion,
  type Divertible,
  type QueuedDivertible,
  RETURNED,
  type SpeculationResult,
} from "./diversion.ts";

export interface LeaderOffloadOptions {
  readonly clock: Clock;
  readonly service: Pick<NodeService, "leads" | "levelOf">;
  isWorthOffloading(errand: object): boolean;
  /** Sends a command in a way that allows the leader to decline it. */
  send(partition: PartitionId, errand: object): Promise<SpeculationResult>;
}

/** Failures that concern only the leader's frontend, which may decline or not be running at all. */
const DECLINING_CODES: ReadonlySet<string> = new Set(["unavailable", "overloaded", "stopping"]);

export class LeaderOffload implements Diversion {
  readonly #options: LeaderOffloadOptions;
  readonly #contendedUntilMs = new Map<PartitionId, number>();
  /** Commands that the leader has declined, and that therefore stay on this node. */
  readonly #declined = new WeakSet<object>();

  constructor(options: LeaderOffloadOptions) {
    this.#options = options;
  }

  noteConflict(partition: PartitionId, _: unknown, count: number): void {
    if (count < REDIS_OFFLOAD_CONFLICTS_MIN) return;
    this.#contendedUntilMs.set(partition, this.#options.clock.monotonicMs() + REDIS_CONTENDED_MS);
  }

  accepts(partition: PartitionId, command: QueuedDivertible): boolean {
    const untilMs = this.#contendedUntilMs.get(partition);
    if (untilMs === undefined) return false;
    if (this.#options.clock.monotonicMs() < untilMs) return this.canSend(partition, command);
    this.#contendedUntilMs.delete(partition);
    return false;
  }

  /** Returns whether another node leads the partition and can execute the command now. */
  canSend(partition: PartitionId, { errand, offload }: Divertible): boolean {
    const { service } = this.#options;
    // Below this level, the leader may run a release that lacks some commands and does not confine
    // a forwarded script to its token's keys.
    if (service.leads(partition) || service.levelOf(partition) < Level.Owners) return false;
    return errand !== undefined && !this.#declined.has(errand) && offload?.isAllowed() === true &&
      this.#options.isWorthOffloading(errand);
  }

  async execute(
    partition: PartitionId,
    commands: readonly QueuedDivertible[],
  ): Promise<readonly SpeculationResult[]> {
    const [{ errand, offload }] = commands;
    const result = await this.#options.send(partition, errand!);
    if (result.ok) offload!.onReply?.(result.reply);
    else if (result.outcome === "none" && DECLINING_CODES.has(result.code)) {
      // The later commands return too, so that they run as one batch.
      for (const { errand } of commands) if (errand !== undefined) this.#declined.add(errand);
      return commands.map(() => RETURNED);
    } else this.#contendedUntilMs.delete(partition);
    return [result];
  }
}
