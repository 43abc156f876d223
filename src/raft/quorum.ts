// Quorum arithmetic: computes the commit index and vote result for majority and joint
// configurations. All functions are pure. An empty majority agrees to everything.
//
// Source: Raft dissertation §4.3 (joint consensus).

import type { LogIndex, ReplicaId } from "../base/ids.ts";

/** Voter IDs of one majority, sorted and unique. */
export type MajorityConfig = readonly ReplicaId[];

/** Two majorities that must both agree. `outgoing` is empty unless the configuration is joint. */
export interface JointConfig {
  readonly incoming: MajorityConfig;
  readonly outgoing: MajorityConfig;
}

export enum VoteResult {
  /** Neither won nor lost yet. */
  Pending = 1,
  Lost = 2,
  Won = 3,
}

/** Returns the quorum size for `n` voters. */
function majoritySize(n: number): number {
  return (n >> 1) + 1;
}

/**
 * Returns the highest index that a majority has reached, given each voter's index (0 if unknown).
 * Sorts `indexes[0, count)` in place. Returns `Infinity` for an empty majority.
 */
export function majorityIndex(indexes: LogIndex[], count: number): LogIndex {
  if (count === 0) return Infinity;
  // Groups have 3, 5 or 7 voters, and insertion sort avoids allocations and comparator calls.
  for (let i = 1; i < count; i++) {
    const value = indexes[i];
    let j = i - 1;
    while (j >= 0 && indexes[j] > value) {
      indexes[j + 1] = indexes[j];
      j--;
    }
    indexes[j + 1] = value;
  }
  return indexes[count - majoritySize(count)];
}

/** Returns the vote result for one majority. IDs missing from `votes` have not voted yet. */
export function majorityVoteResult(
  config: MajorityConfig,
  votes: ReadonlyMap<ReplicaId, boolean>,
): VoteResult {
  if (config.length === 0) return VoteResult.Won;
  let granted = 0;
  let missing = 0;
  for (const id of config) {
    const vote = votes.get(id);
    if (vote === undefined) missing++;
    else if (vote) granted++;
  }
  const needed = majoritySize(config.length);
  if (granted >= needed) return VoteResult.Won;
  return granted + missing >= needed ? VoteResult.Pending : VoteResult.Lost;
}

/** Returns the result of a vote that both majorities must grant. */
export function jointVoteResult(
  config: JointConfig,
  votes: ReadonlyMap<ReplicaId, boolean>,
): VoteResult {
  const incoming = majorityVoteResult(config.incoming, votes);
  const outgoing = majorityVoteResult(config.outgoing, votes);
  if (incoming === outgoing) return incoming;
  if (incoming === VoteResult.Lost || outgoing === VoteResult.Lost) return VoteResult.Lost;
  return VoteResult.Pending;
}

/** Returns the voter IDs of both majorities, sorted and unique. */
export function jointIds(config: JointConfig): ReplicaId[] {
  const ids = new Set<ReplicaId>([...config.incoming, ...config.outgoing]);
  return [...ids].sort((a, b) => a - b);
}
