// Leadership transfer on an operator's request. The request is forwarded to the partition's leader,
// which rejects a target that could not take over, because the partition would otherwise have no
// leader until the next election.

import { META_PARTITION, type NodeId, type PartitionId } from "../../../base/ids.ts";
import type { PartitionEntry } from "../../../partition/mod.ts";
import { isRecentlyActive } from "../../../replica/followers.ts";
import {
  failure,
  NOT_LEADER,
  unknownMember,
  unknownPartition,
  unreadable,
} from "../../api/errors.ts";
import { RequestOutcome } from "../../api/request_outcome.ts";
import { decodeJsonResponse, encodeTransferRequest, tryDecode } from "../../peer/peer_codec.ts";
import type { Failure } from "../../api/api_types.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";

/** Delay between attempts to reach the partition's leader. */
const RETRY_PAUSE_MS = 50;
/**
 * Time for which a rejected target is tried again. Every follower seems silent from Raft's quorum
 * check until the next heartbeat.
 */
const SILENT_MS_MAX = 200;

export class LeaderTransfers {
  readonly #deps: NodeDeps;

  constructor(deps: NodeDeps) {
    this.#deps = deps;
  }

  /** Asks the partition's leader to transfer leadership to a member, given by name or node ID. */
  async transfer(
    partition: PartitionId,
    to: string,
    timeoutMs: number,
  ): Promise<{ ok: true } | Failure> {
    const { clock, nodeId, topology, leaders } = this.#deps;
    const entry = topology.map.partitions[partition];
    if (entry === undefined) return unknownPartition(partition);
    const member = topology.findMember(to);
    if (member === undefined) return unknownMember(to);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const silentUntilMs = clock.monotonicMs() + SILENT_MS_MAX;
    const outcome = new RequestOutcome();
    let last: Failure = failure("no-leader", "none", `partition ${partition} has no leader`);
    for (;;) {
      const nowMs = clock.monotonicMs();
      if (nowMs >= deadlineMs) return outcome.report(last);
      const leader = partition === META_PARTITION
        ? leaders.metaLeader()
        : leaders.leaderOf(partition);
      const response = leader === undefined
        ? undefined
        : leader === nodeId
        ? this.transferHere(partition, member.nodeId)
        : await this.#transferAt(leader, partition, member.nodeId, deadlineMs - nowMs);
      if (response?.ok) return response;
      if (response !== undefined) {
        outcome.recordFailure(response);
        // A transfer is idempotent, so it is repeated after a lost response.
        const mayRespond = response.code === "conflict" && nowMs < silentUntilMs;
        if (response.code !== "not-leader" && response.code !== "timeout" && !mayRespond) {
          return outcome.report(response);
        }
        last = response;
      }
      await leaders.nextChange(Math.min(deadlineMs, clock.monotonicMs() + RETRY_PAUSE_MS));
    }
  }

  async #transferAt(
    leader: NodeId,
    partition: PartitionId,
    to: NodeId,
    budgetMs: number,
  ): Promise<{ ok: true } | Failure | undefined> {
    const body = encodeTransferRequest(partition, to);
    const result = await this.#deps.transport.request(leader, body, budgetMs);
    if (result.kind === "not-sent") return undefined;
    if (result.kind === "unknown") return failure("timeout", "unknown", result.reason);
    return tryDecode(decodeJsonResponse<{ ok: true } | Failure>, result.body) ?? unreadable();
  }

  /** Starts the transfer if this node leads the partition. Also handles forwarded requests. */
  transferHere(partition: PartitionId, to: NodeId): { ok: true } | Failure {
    const { hosting, topology } = this.#deps;
    const hosted = hosting.get(partition);
    if (hosted === undefined || hosted.kind === "damaged" || !hosted.replica.isLeader) {
      return { ...NOT_LEADER, detail: "this node does not lead the partition" };
    }
    const target = voterOn(topology.map.partitions[partition], to);
    const { replica } = hosted;
    const name = topology.member(to)?.name ?? to;
    if (target === undefined || !replica.configuration.confState.voters.includes(target)) {
      return failure("conflict", "none", `${name} has no voting replica of partition ${partition}`);
    }
    if (target !== replica.id && !isRecentlyActive(replica.core, target)) {
      return failure(
        "conflict",
        "none",
        `${name} is not responding to the leader of partition ${partition}`,
      );
    }
    replica.transferLeadership(target);
    return { ok: true };
  }
}

function voterOn(entry: PartitionEntry | undefined, nodeId: NodeId): number | undefined {
  const refs = [...entry?.replicas ?? [], ...entry?.move?.adding ?? []];
  return refs.findLast((ref) => ref.nodeId === nodeId)?.replicaId;
}
