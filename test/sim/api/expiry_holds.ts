// Records the deadlines that leaders postpone for long Redis requests (invariant: expiry-holds), so
// that the model accepts a later deadline for exactly these keys.

import type { Replica } from "../../../src/replica/replica.ts";
import { decodeEnvelope, isBatchedEntry } from "../../../src/store/mod.ts";
import type { Deadline } from "../../../src/store/types.ts";

/** Adds each deadline that the replica proposes to `holds`. */
export function recordExpiryHolds(replica: Replica, holds: Deadline[]): void {
  const propose = replica.propose.bind(replica);
  replica.propose = (data, ...rest) => {
    const command = isBatchedEntry(data) ? undefined : decodeEnvelope(data).command;
    if (command?.kind === "postpone") holds.push(...command.deadlines);
    return propose(data, ...rest);
  };
}
