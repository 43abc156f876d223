// Progress tracker: the active Raft configuration and the progress of each member.
//
// Members are stored in arrays so that the per-message quorum computations (commit index and read
// confirmation) do not allocate. `changer.ts` computes new configurations.

import { assert } from "../base/assert.ts";
import type { LogIndex, ReplicaId } from "../base/ids.ts";
import { Inflights } from "./inflights.ts";
import { Progress } from "./progress.ts";
import { type JointConfig, jointVoteResult, majorityIndex, VoteResult } from "./quorum.ts";
import type { ConfState } from "./types.ts";

/**
 * A Raft configuration. All ID lists are sorted and unique.
 *
 * *Invariant:* learners and voters are disjoint, and `learnersNext` is a subset of `outgoing`. If
 * `outgoing` is empty, `autoLeave` is false.
 */
export interface Config extends JointConfig {
  readonly learners: readonly ReplicaId[];
  readonly learnersNext: readonly ReplicaId[];
  readonly autoLeave: boolean;
}

export const EMPTY_CONFIG: Config = Object.freeze({
  incoming: [],
  outgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
});

/** Converts a configuration to the form stored in snapshots. */
export function toConfState(config: Config): ConfState {
  return {
    voters: config.incoming,
    votersOutgoing: config.outgoing,
    learners: config.learners,
    learnersNext: config.learnersNext,
    autoLeave: config.autoLeave,
  };
}

/** Votes counted so far in one campaign. */
interface Tally {
  readonly granted: number;
  readonly rejected: number;
  readonly result: VoteResult;
}

export class Tracker {
  readonly #maxInflightMessages: number;
  readonly #maxInflightBytes: number;
  #config: Config = EMPTY_CONFIG;
  /** Progress of every member, sorted by ID. */
  #members: readonly Progress[] = [];
  readonly #byId = new Map<ReplicaId, Progress>();
  #incoming: Progress[] = [];
  #outgoing: Progress[] = [];
  readonly #votes = new Map<ReplicaId, boolean>();
  readonly #scratch: number[] = [];

  constructor(maxInflightMessages: number, maxInflightBytes: number) {
    this.#maxInflightMessages = maxInflightMessages;
    this.#maxInflightBytes = maxInflightBytes;
  }

  get config(): Config {
    return this.#config;
  }

  /** Progress of every member, sorted by ID. */
  get members(): readonly Progress[] {
    return this.#members;
  }

  progress(id: ReplicaId): Progress | undefined {
    return this.#byId.get(id);
  }

  newInflights(): Inflights {
    return new Inflights(this.#maxInflightMessages, this.#maxInflightBytes);
  }

  /** Activates a configuration and member progress computed by a `Changer`. */
  install(config: Config, members: readonly Progress[]): void {
    this.#config = config;
    this.#members = members;
    this.#byId.clear();
    for (const progress of members) this.#byId.set(progress.id, progress);
    this.#incoming = config.incoming.map((id) => this.#member(id));
    this.#outgoing = config.outgoing.map((id) => this.#member(id));
  }

  #member(id: ReplicaId): Progress {
    const progress = this.#byId.get(id);
    assert(progress !== undefined, `voter ${id} has no progress`);
    return progress;
  }

  isVoter(id: ReplicaId): boolean {
    return this.#config.incoming.includes(id) || this.#config.outgoing.includes(id);
  }

  /** Resets all progress for a new term. Each replica is probed starting at `lastIndex + 1`. */
  resetProgress(self: ReplicaId, lastIndex: LogIndex): void {
    for (const progress of this.#members) {
      progress.becomeProbe();
      progress.match = progress.id === self ? lastIndex : 0;
      progress.next = lastIndex + 1;
      progress.sentCommit = 0;
      progress.recentActive = false;
      progress.readAck = 0;
    }
  }

  /** Returns the highest index that is durable on a quorum. */
  committedIndex(): LogIndex {
    const incoming = this.#quorumMatch(this.#incoming);
    return this.#outgoing.length === 0
      ? incoming
      : Math.min(incoming, this.#quorumMatch(this.#outgoing));
  }

  #quorumMatch(voters: readonly Progress[]): LogIndex {
    for (let i = 0; i < voters.length; i++) this.#scratch[i] = voters[i].match;
    return majorityIndex(this.#scratch, voters.length);
  }

  /** Returns the highest read sequence number that a quorum has acknowledged. */
  confirmedRead(): number {
    const incoming = this.#quorumRead(this.#incoming);
    return this.#outgoing.length === 0
      ? incoming
      : Math.min(incoming, this.#quorumRead(this.#outgoing));
  }

  #quorumRead(voters: readonly Progress[]): number {
    for (let i = 0; i < voters.length; i++) this.#scratch[i] = voters[i].readAck;
    return majorityIndex(this.#scratch, voters.length);
  }

  /** Returns true if replicas `a` and `b` are a quorum. They may be the same replica. */
  isQuorumOfTwo(a: ReplicaId, b: ReplicaId): boolean {
    const { incoming, outgoing } = this.#config;
    return areMajority(incoming, a, b) && (outgoing.length === 0 || areMajority(outgoing, a, b));
  }

  /** Returns true if a quorum has responded since the last check. */
  quorumActive(): boolean {
    const active = new Map<ReplicaId, boolean>();
    for (const progress of this.#members) {
      if (!progress.isLearner) active.set(progress.id, progress.recentActive);
    }
    return jointVoteResult(this.#config, active) === VoteResult.Won;
  }

  resetVotes(): void {
    this.#votes.clear();
  }

  /** Returns true if the replica's vote was counted in this campaign. */
  hasVoted(id: ReplicaId): boolean {
    return this.#votes.has(id);
  }

  /** Records a vote and returns the tally. Only a replica's first vote counts. */
  recordVote(id: ReplicaId, granted: boolean): Tally {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
    let grants = 0;
    let rejections = 0;
    for (const progress of this.#members) {
      if (progress.isLearner) continue;
      const vote = this.#votes.get(progress.id);
      if (vote === true) grants++;
      else if (vote === false) rejections++;
    }
    return {
      granted: grants,
      rejected: rejections,
      result: jointVoteResult(this.#config, this.#votes),
    };
  }
}

function areMajority(voters: readonly ReplicaId[], a: ReplicaId, b: ReplicaId): boolean {
  let count = 0;
  for (const id of voters) if (id === a || id === b) count++;
  return 2 * count > voters.length;
}
