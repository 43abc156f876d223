// Runs a command on a large collection of which this node has no replica, and of which excerpts
// have not sufficed. The leader executes the command as a *dry run*: it returns the reply and the
// transaction, and commits nothing. This node then commits under its own session. Both steps can
// be repeated after a failover, so the client gets its reply (invariant: dry-runs-have-no-effect).
//
// The two steps leave other writers a round trip in which to change the keys. A command that keeps
// conflicting is therefore left to the leader to commit, like any contended command. So is one that
// the leader declines, because it lists keys or its transaction does not fit in a response.

import { assert } from "../../base/assert.ts";
import type { PartitionId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { REDIS_RESERVE_CONFLICTS_MIN } from "../../base/limits.ts";
import { decodeEnvelope } from "../../store/mod.ts";
import type { ForwardableCommand } from "../pipeline/command_speculation.ts";
import type { SpeculationResult } from "../speculation/speculative_command.ts";
import { COMMIT_DIVERGED } from "./batch_commit.ts";
import {
  acceptResponse,
  type CommandForwarder,
  forwardCommand,
  RETURNED,
  sendCommand,
} from "./forwarding.ts";

/** Runs a command at the partition's leader. Never rejects. */
export async function runAtReplica(
  forwarder: CommandForwarder,
  partition: PartitionId,
  forwarded: ForwardableCommand,
  timeoutMs: number,
  onContention: () => void,
): Promise<SpeculationResult> {
  const { client, context } = forwarded.call;
  const commitAtLeader = () => forwardCommand(forwarder, partition, forwarded, timeoutMs);
  // An older leader would ignore the request for a dry run, and commit.
  if (context.service.levelOf(partition) < Level.Progress) return await commitAtLeader();
  for (let conflicts = 0; conflicts < REDIS_RESERVE_CONFLICTS_MIN; conflicts++) {
    const sent = await sendCommand(forwarder, partition, forwarded, timeoutMs, { isDryRun: true });
    if (!sent.ok) return { ...sent, outcome: "none" };
    const { failure, commit } = sent.head;
    if (failure?.code === RETURNED.code) return await commitAtLeader();
    if (failure !== undefined) return { ...failure, outcome: "none" };
    if (commit === undefined) return acceptResponse(sent, forwarded);
    const { command } = decodeEnvelope(sent.entry);
    assert(command.kind === "txn", "a dry run must return a transaction");
    const submission = { operations: command.then, compares: command.compares };
    const outcome = await context.submit(client, commit.partition, submission);
    if (!outcome.ok) return outcome;
    if (outcome.results.some(({ kind }) => kind === "failed")) return COMMIT_DIVERGED;
    if (!outcome.succeeded) continue;
    for (const key of commit.untidy) context.collectGarbage(key);
    return acceptResponse(sent, forwarded);
  }
  onContention();
  return await commitAtLeader();
}
