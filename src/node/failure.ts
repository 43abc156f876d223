// The failures that parts of a node answer with, made in one place. What they mean to a client stands in service.ts.

import type { PartitionId } from "../base/ids.ts";
import type { ProposalOutcome, ProposalRefusal } from "../replica/proposals.ts";
import type { Key } from "../store/types.ts";
import type { ReadOutcome } from "../replica/reads.ts";
import type { Failure } from "./api_types.ts";

/** Refusals after which the same request may be sent elsewhere: it had no effect here. */
export const NOT_LEADER: Failure = {
  ok: false,
  code: "not-leader",
  outcome: "none",
  detail: "this node does not lead the key's partition",
};

export function failure(
  code: Failure["code"],
  outcome: Failure["outcome"],
  detail: string,
): Failure {
  return { ok: false, code, outcome, detail };
}

/** For what meets keys that a transaction over several partitions has locked. */
export function busy(keys: readonly Key[]): Failure {
  const detail = `a transaction over several partitions has locked ${
    keys.length === 1 ? "the key" : `${keys.length} of the keys`
  }`;
  return { ...failure("busy", "none", detail), keys };
}

/** For a command that some member may not know. Final: clients would repeat a 503 for ever. */
export function aboveLevel(needed: number, level: number): Failure {
  return failure(
    "feature-level",
    "none",
    `the command needs feature level ${needed}, the cluster is at ${level}: not every node runs a ` +
      "program that knows it, or the cluster has not been raised yet (see /cluster)",
  );
}

/** For a change whose answer from another node can't be read. */
export function unreadable(): Failure {
  return failure("timeout", "unknown", "the answer of the node that was asked can't be read");
}

export function unknownMember(name: string): Failure {
  return failure("unknown-member", "none", `there is no member ${name}`);
}

export function unknownPartition(partition: PartitionId): Failure {
  return failure("unknown-partition", "none", `there is no partition ${partition}`);
}

/** Of changes and reads, by reason. */
const REFUSALS: Readonly<Record<ProposalRefusal | Exclude<ReadOutcome, "ready">, Failure>> = {
  "not-leader": NOT_LEADER,
  overloaded: failure("overloaded", "none", "the partition's leader has too much in flight"),
  stopping: failure("stopping", "none", "this node is stopping"),
  timeout: failure("unavailable", "none", "withdrawn from the queue at its deadline"),
  superseded: failure("unavailable", "none", "another leader's entry took its place in the log"),
};
const UNCONFIRMED = failure("no-leader", "none", "no quorum confirmed the leader in time");

/** For a change that was not applied, or may have been. */
export function proposalFailure(outcome: ProposalOutcome<unknown>): Failure {
  if (outcome.kind === "unknown") return failure("timeout", "unknown", outcome.reason);
  if (outcome.kind === "none") return REFUSALS[outcome.reason];
  return failure("internal", "unknown", "the entry was applied without a result");
}

/** For a read that its leader could not serve. */
export function readFailure(outcome: Exclude<ReadOutcome, "ready">): Failure {
  return outcome === "timeout" ? UNCONFIRMED : REFUSALS[outcome];
}
