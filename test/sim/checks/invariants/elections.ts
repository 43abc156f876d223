// Checks Raft's election and durability invariants. A replica votes once per term, campaigns only
// when allowed, and retains its term, vote and acknowledged entries across restarts. Messages are
// observed at the receiver, because only a delivered message binds its sender.

import type { LogIndex, ReplicaId } from "../../../../src/base/ids.ts";
import { CONTEXT_TRANSFER, type Message, MessageType, Role } from "../../../../src/raft/mod.ts";
import { ELECTION_TICKS } from "../../../../src/replica/create_raw_node.ts";
import { formatFolder } from "../../../../src/values/format.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { checkAcknowledged, getCommitments, recordCommittedAck } from "./logs.ts";
import { Violation } from "./violation.ts";

/** Lower bound on the leader lease. Ticks are 50 ms apart, and clocks drift by up to 10%. */
const LEASE_MS = ELECTION_TICKS * 50 * 0.8;

/** Intercepts every message that reaches the replica's core, including its own acknowledgements. */
export function tapMessages(watched: Watched): void {
  const { core } = watched.replica;
  const step = core.step.bind(core);
  core.step = (message) => {
    const isCampaign = message.type === MessageType.Vote;
    const before = isCampaign && hasLivingLeader(watched) ? core.term : Infinity;
    const match = isStaleAcknowledgement(watched, message) ? matchOf(watched, message.from) : -1;
    const error = step(message);
    try {
      if (match >= 0) checkStale(watched, message, match);
      take(watched, message, before);
    } catch (cause) {
      if (!(cause instanceof Violation)) throw cause;
      watched.report(cause);
    }
    return error;
  };
}

function take(watched: Watched, message: Message, ledTerm: number): void {
  const { core } = watched.replica;
  switch (message.type) {
    case MessageType.Append:
    case MessageType.Heartbeat:
    case MessageType.Snapshot:
      if (message.term === core.term) watched.heardLeaderMs = nowMs(watched.node);
      return;
    case MessageType.AppendResponse:
      if (!message.reject && message.term === core.term) takeAcknowledgement(watched, message);
      return;
    case MessageType.VoteResponse:
      if (!message.reject) takeVote(watched, message);
      return;
    case MessageType.PreVoteResponse:
      if (!message.reject) watched.preVotes.add(message.from);
      return;
    case MessageType.TimeoutNow:
      watched.transferTerm = core.term;
      return;
    case MessageType.Vote:
      if (
        message.context !== CONTEXT_TRANSFER && core.term === message.term && core.term > ledTerm
      ) {
        throw new Violation(
          "followers of a live leader ignore campaigns",
          `${
            describeReplica(watched)
          } moved to term ${core.term} on a vote request from ${message.from}`,
        );
      }
  }
}

function nowMs(node: SimNode): number {
  return node.process?.clock.monotonicMs() ?? Infinity;
}

function hasLivingLeader({ node, replica, heardLeaderMs }: Watched): boolean {
  const { core } = replica;
  return core.role === Role.Follower && core.leader !== 0 && !core.quiescent &&
    nowMs(node) - heardLeaderMs < LEASE_MS;
}

/** Returns whether a leader is receiving an acknowledgement from an earlier term. */
function isStaleAcknowledgement({ replica: { core } }: Watched, message: Message): boolean {
  return message.type === MessageType.AppendResponse && message.term !== 0 &&
    message.term < core.term && core.role === Role.Leader;
}

/** Returns the leader's match index for replica `id`. */
function matchOf({ replica: { core } }: Watched, id: ReplicaId): LogIndex {
  return core.status().progress.find((progress) => progress.id === id)?.match ?? 0;
}

function checkStale(watched: Watched, { from, term, index }: Message, before: LogIndex): void {
  if (matchOf(watched, from) === before) return;
  throw new Violation(
    "an acknowledgement counts in its term only",
    `${
      describeReplica(watched)
    } counted index ${index} of term ${term} from ${from} in term ${watched.replica.core.term}`,
  );
}

function takeAcknowledgement(watched: Watched, { from, index }: Message): void {
  const { core } = watched.replica;
  if (core.role !== Role.Leader) return;
  if (watched.acknowledgedTerm !== core.term) {
    watched.acknowledged.clear();
    watched.acknowledgedTerm = core.term;
  }
  if (index <= (watched.acknowledged.get(from) ?? 0)) return;
  watched.acknowledged.set(from, index);
  const promises = getCommitments(watched.facts, from);
  promises.term = Math.max(promises.term, core.term);
  if (core.term >= promises.acknowledgedTerm) {
    const before = core.term > promises.acknowledgedTerm ? 0 : promises.acknowledgedIndex;
    promises.acknowledgedTerm = core.term;
    promises.acknowledgedIndex = Math.max(before, index);
  }
  checkStable(watched, from, index);
  recordCommittedAck(watched, from, index);
}

/** Checks that the sender of an acknowledgement has synced its log up to `index`. */
function checkStable(watched: Watched, from: ReplicaId, index: LogIndex): void {
  const other = watched.facts.living.get(from);
  if (other === undefined || other === watched) return;
  const { core } = other.replica;
  if (core.term !== watched.replica.core.term || core.stableIndex >= index) return;
  const message = `${
    describeReplica(other)
  } acknowledged ${index}, but has synced only ${core.stableIndex}`;
  throw new Violation("acknowledged entries are durable", message);
}

function takeVote(watched: Watched, { from, term }: Message): void {
  const { id } = watched.replica;
  const promises = getCommitments(watched.facts, from);
  const voted = promises.votes.get(term);
  if (voted !== undefined && voted !== id) {
    const message = `replica ${from} voted for ${voted} and ${id} in term ${term}`;
    throw new Violation("one vote a term", `partition ${watched.replica.group}: ${message}`);
  }
  promises.votes.set(term, id);
  promises.term = Math.max(promises.term, term);
}

/** Returns whether a fault damaged the node's log or snapshots, or a value file of this replica. */
function mayBeDamaged({ node, replica }: Watched): boolean {
  // The replay of the log may need a damaged value that the peers have since overwritten.
  const folder = `${formatFolder(replica.group, replica.id)}/`;
  return node.mayBeDamaged || node.undamagedFiles.keys().some((path) => path.startsWith(folder));
}

/** Checks that a restarted replica retains the term, vote and entries that it reported before. */
export function checkRestart(watched: Watched): void {
  if (watched.replica.awaitingSnapshot && !mayBeDamaged(watched)) {
    throw new Violation("no state is lost without damage", describeReplica(watched));
  }
  const { core, id } = watched.replica;
  const { facts } = watched;
  const promises = facts.promises.get(id);
  if (promises === undefined) return;
  const { term, votes, committedIndex } = promises;
  const say = (what: string) =>
    new Violation("promises survive a restart", `${describeReplica(watched)} ${what}`);
  if (core.term < term) {
    throw say(`restarted in term ${core.term}, but had sent messages in term ${term}`);
  }
  const voted = votes.get(core.term);
  if (voted !== undefined && core.vote !== voted) {
    throw say(`restarted with vote ${core.vote} in term ${core.term}, but had voted for ${voted}`);
  }
  checkAcknowledged(watched, core.lastIndex);
  if (committedIndex < core.firstIndex) return;
  const found = core.termAt(committedIndex);
  const wanted = facts.committedTerms[committedIndex];
  if (wanted === undefined || found === wanted) return;
  throw say(`has term ${found} at ${committedIndex}, but had acknowledged term ${wanted}`);
}

/** Checks that a new leader has received durable votes from a quorum that includes itself. */
export function checkVotes(watched: Watched): void {
  const { core, id } = watched.replica;
  const hasVoted = (voter: ReplicaId) =>
    watched.facts.promises.get(voter)?.votes.get(core.term) === id;
  for (const voters of [core.configuration.incoming, core.configuration.outgoing]) {
    const granted = voters.filter(hasVoted);
    const isMissingOwn = voters.includes(id) && !granted.includes(id);
    if (voters.length === 0 || granted.length * 2 > voters.length && !isMissingOwn) continue;
    throw new Violation(
      "a leader has a quorum's votes",
      `${describeReplica(watched)} leads term ${core.term} with votes from ${granted} of ${voters}`,
    );
  }
}

/** Checks that a replica whose role or term has changed was allowed to campaign. */
export function checkCampaign(watched: Watched, before: { role: number; term: number }): void {
  const { core, serving, ended } = watched.replica;
  const { role, term } = core;
  if (role === Role.Follower) return;
  // A candidate may lose a value while the votes arrive. Like any leader, it then hands over.
  const hasWon = role === Role.Leader && term === before.term;
  if (!serving && !ended && role !== before.role && !hasWon) {
    throw new Violation("no campaign without the state", describeReplica(watched));
  }
  // A pre-candidate has not incremented its term yet.
  if (role === Role.PreCandidate || term === before.term || watched.transferTerm === term) {
    return;
  }
  const { incoming, outgoing } = core.configuration;
  const granted = [...watched.preVotes];
  watched.preVotes.clear();
  for (const voters of [incoming, outgoing]) {
    const count = voters.filter((id) => granted.includes(id)).length;
    if (voters.length === 0 || count * 2 > voters.length) continue;
    throw new Violation(
      "no campaign without a quorum's pre-votes",
      `${
        describeReplica(watched)
      } entered term ${term} with pre-votes from ${granted} of ${voters}`,
    );
  }
}
