// Records the deadlines that leaders postpone for long Redis requests (invariant: expiry-holds), so
// that the model accepts a later deadline for exactly these keys. It checks each of them first.

import { EXPIRY_HOLD_MS, RESERVATION_MS_MAX } from "../../../../src/base/limits.ts";
import type { DataPartition } from "../../../../src/node/serving/data_partition.ts";
import { decodeEnvelope, isBatchedEntry } from "../../../../src/store/mod.ts";
import type { Deadline } from "../../../../src/store/types.ts";

export class ExpiryHoldRecorder {
  readonly holds: Deadline[] = [];
  /** The deadline before any hold, by revision and key. */
  readonly #originalsMs = new Map<string, number>();
  readonly #onViolation: (message: string) => void;

  constructor(onViolation: (message: string) => void) {
    this.#onViolation = onViolation;
  }

  /** Observes the proposals of a replica. */
  tap(partition: DataPartition): void {
    const { replica } = partition;
    const propose = replica.propose.bind(replica);
    replica.propose = (data, ...rest) => {
      const command = isBatchedEntry(data) ? undefined : decodeEnvelope(data).command;
      for (const deadline of command?.kind === "postpone" ? command.deadlines : []) {
        const fault = this.#findFault(partition, deadline);
        if (fault === undefined) this.holds.push(deadline);
        else this.#onViolation(`the deadline of ${deadline.key} was ${fault}`);
      }
      return propose(data, ...rest);
    };
  }

  #findFault({ store, reservations }: DataPartition, deadline: Deadline): string | undefined {
    const { key, revision, expiresAtMs } = deadline;
    const record = store.metadata(key);
    // Such an entry has no effect.
    if (record?.revision !== revision || record.expiresAtMs === undefined) return undefined;
    const id = `${revision} ${key}`;
    const originalMs = this.#originalsMs.get(id) ?? record.expiresAtMs;
    this.#originalsMs.set(id, originalMs);
    if (expiresAtMs < originalMs) return "brought forward";
    if (expiresAtMs > originalMs + RESERVATION_MS_MAX + EXPIRY_HOLD_MS) {
      return `postponed by ${expiresAtMs - originalMs} ms`;
    }
    const isPostponed = expiresAtMs > record.expiresAtMs;
    return isPostponed && !reservations.isReserved(key)
      ? "postponed without a reservation"
      : undefined;
  }
}
