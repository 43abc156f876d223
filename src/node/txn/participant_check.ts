// Keeps two-phase commit from starting while a participant is known to have no leader (invariant:
// no-prepare-without-leaders). The other participants would prepare, and their keys would stay
// locked for as long as that partition cannot vote.
//
// A partition is in doubt if this node knows no leader of it, if a majority of its voters is out of
// reach, or if it has not answered the last prepare. A linearizable read then decides, so a false
// suspicion costs one round trip, and a partition that is not in doubt costs nothing.

import type { PartitionId } from "../../base/ids.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Failure, RequestOptions } from "../api/api_types.ts";
import { failure } from "../api/errors.ts";
import { RECORD } from "../routing/read_kinds.ts";
import type { Router } from "../routing/router.ts";

export interface ParticipantCheckDeps {
  readonly clock: Clock;
  readonly router: Pick<Router, "read">;
  /** Returns whether the partition seems to lack a leader, or its leader a majority. */
  seemsLeaderless?(partition: PartitionId): boolean;
}

/** Time that an attempt waits for a participant in doubt. Its caller may then wait for longer. */
const PROBE_MS = 500;
/** Time for which a leader's response outweighs what this node knows of leaders and links. */
const CONFIRMED_MS = 100;

const NO_LEADER = failure(
  "no-leader",
  "none",
  "a partition of the transaction has no leader; nothing was sent",
);

export class ParticipantCheck {
  readonly #deps: ParticipantCheckDeps;
  /** The partitions that have not answered a prepare, nor a read since. */
  readonly #silent = new Set<PartitionId>();
  readonly #confirmedUntilMs = new Map<PartitionId, number>();

  constructor(deps: ParticipantCheckDeps) {
    this.#deps = deps;
  }

  /** Records that a prepare has found no leader, or has got no response. */
  suspect(partition: PartitionId): void {
    this.#silent.add(partition);
  }

  /**
   * Returns undefined if an attempt may start at once. Otherwise it resolves when the attempt may
   * start, or with the reason why it must not.
   */
  check(
    partitions: readonly PartitionId[],
    deadlineMs: number,
  ): Promise<Failure | undefined> | undefined {
    const doubted = partitions.filter((partition) => this.#isInDoubt(partition));
    if (doubted.length === 0) return undefined;
    const leftMs = deadlineMs - this.#deps.clock.monotonicMs();
    // A prepare that is sent shortly before the deadline would end with an unknown outcome.
    return this.awaitLeaders(doubted, Math.min(PROBE_MS, leftMs / 2))
      .then((missed) => missed && (missed.isCutOff ? missed : NO_LEADER));
  }

  #isInDoubt(partition: PartitionId): boolean {
    if (this.#silent.has(partition)) return true;
    return this.#deps.seemsLeaderless?.(partition) === true &&
      this.#deps.clock.monotonicMs() >= (this.#confirmedUntilMs.get(partition) ?? -Infinity);
  }

  /** Waits until the leader of each partition has responded. Returns a failure that ends a wait. */
  async awaitLeaders(
    partitions: readonly PartitionId[],
    timeoutMs: number,
    client?: RequestOptions["client"],
  ): Promise<Failure | undefined> {
    const { clock, router } = this.#deps;
    const options = { forward: "forward", timeoutMs: Math.max(1, timeoutMs), client } as const;
    // No record has the empty key, so a read costs only its round trip.
    const responses = await Promise.all(
      partitions.map((partition) => router.read(RECORD, partition, "", options)),
    );
    for (const partition of partitions.filter((_, i) => responses[i].ok)) {
      this.#silent.delete(partition);
      this.#confirmedUntilMs.set(partition, clock.monotonicMs() + CONFIRMED_MS);
    }
    return responses.find((response) => !response.ok);
  }
}
