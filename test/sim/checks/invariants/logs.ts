// Checks Raft's log invariants (Raft paper, figure 3), incrementally:
// - Log matching: two logs that agree on an entry agree on all earlier entries.
// - A committed entry never changes and is stored on a quorum.
// - Leader completeness: a leader has every entry committed in earlier terms.

import type { LogIndex, ReplicaId, Term } from "../../../../src/base/ids.ts";
import { type Config, Role, UNKNOWN_TERM } from "../../../../src/raft/mod.ts";
import {
  type Commitments,
  describeReplica,
  type GroupFacts,
  type HeldLog,
  type Watched,
} from "./facts.ts";
import { Violation } from "./violation.ts";

/** Upper bound on terms in a run, used to pack an index and a term into one number. */
const TERMS_MAX = 2 ** 20;

/** Checks the entries appended, replaced or committed since the last call. Throws a `Violation`. */
export function checkLog(watched: Watched): void {
  const { core, id } = watched.replica;
  const { facts } = watched;
  let held = facts.held.get(id);
  if (held === undefined) {
    held = { terms: [], firstIndex: 1, lastIndex: 0, lastTerm: 0 };
    facts.held.set(id, held);
  }
  const { lastIndex } = core;
  const lastTerm = core.termAt(lastIndex);
  if (held.lastIndex !== lastIndex || held.lastTerm !== lastTerm) {
    takeEntries(watched, held, lastIndex);
    checkAcknowledged(watched, lastIndex);
    held.lastIndex = lastIndex;
    held.lastTerm = lastTerm;
  }
  held.firstIndex = core.firstIndex;
  const { committed } = core;
  if (committed > watched.commit) takeCommits(watched, committed);
}

function takeEntries(watched: Watched, held: HeldLog, lastIndex: LogIndex): void {
  const { core } = watched.replica;
  const { previousTerms } = watched.facts;
  held.terms.length = Math.min(held.terms.length, lastIndex + 1);
  for (let index = lastIndex; index > 0; index--) {
    const term = core.termAt(index);
    // Earlier entries were already checked or have been compacted.
    if (term === UNKNOWN_TERM || held.terms[index] === term) break;
    held.terms[index] = term;
    const previous = core.termAt(index - 1);
    if (previous === UNKNOWN_TERM) break;
    const key = index * TERMS_MAX + term;
    const known = previousTerms.get(key);
    if (known === undefined) previousTerms.set(key, previous);
    else if (known !== previous) {
      throw new Violation(
        "log matching",
        `${
          describeReplica(watched)
        }: entry ${index} of term ${term} follows term ${previous}, but ${known} in another log`,
      );
    }
  }
}

/** Checks that a replica does not truncate an entry during the term in which it acknowledged it. */
export function checkAcknowledged(watched: Watched, lastIndex: LogIndex): void {
  const promises = watched.facts.promises.get(watched.replica.id);
  if (promises === undefined || promises.acknowledgedTerm !== watched.replica.core.term) return;
  if (lastIndex >= promises.acknowledgedIndex) return;
  throw new Violation(
    "acknowledged entries are not lost",
    `${
      describeReplica(watched)
    } acknowledged ${promises.acknowledgedIndex} in this term, but its log ends at ${lastIndex}`,
  );
}

function takeCommits(watched: Watched, committed: LogIndex): void {
  const { core } = watched.replica;
  const { facts } = watched;
  const { committedTerms } = facts;
  for (let index = committed; index > watched.commit; index--) {
    const term = core.termAt(index);
    if (term === UNKNOWN_TERM) break;
    const known = committedTerms[index];
    if (known === undefined) committedTerms[index] = term;
    else if (known !== term) {
      throw new Violation(
        "committed prefix never changes",
        `${
          describeReplica(watched)
        } committed ${index} with term ${term}, previously term ${known}`,
      );
    }
  }
  /** A new leader can learn an existing commit index from the votes that elect it. */
  const isOld = committed <= facts.committedIndex;
  if (!isOld) facts.committedIndex = committed;
  if (core.role !== Role.Leader) return;
  facts.commits.set(core.term, committed);
  if (watched.role === Role.Leader && watched.term === core.term) {
    const term = core.termAt(committed);
    if (term !== core.term) {
      const message = `${
        describeReplica(watched)
      } leads term ${core.term} but committed ${committed} of term ${term}`;
      throw new Violation("a leader counts entries of its own term only", message);
    }
  }
  if (!isOld) checkQuorum(watched, committed);
  for (const [id, acknowledged] of watched.acknowledged) {
    recordCommittedAck(watched, id, acknowledged);
  }
}

/**
 * Checks that a newly committed `index` has a quorum in the previous or the current configuration.
 */
function checkQuorum(watched: Watched, index: LogIndex): void {
  const { core } = watched.replica;
  const missing = missingMajority(watched, watched.configuration, index);
  if (missing !== undefined && missingMajority(watched, core.configuration, index) !== undefined) {
    throw new Violation(
      "a quorum has acknowledged what is committed",
      `${describeReplica(watched)} committed ${index} of term ${core.termAt(index)}; ${missing}`,
    );
  }
}

/**
 * Describes a voter set in which no majority stores and has acknowledged `index`, if there is one.
 */
function missingMajority(
  { facts, replica, acknowledged, acknowledgedTerm }: Watched,
  configuration: Config,
  index: LogIndex,
): string | undefined {
  const { core } = replica;
  const term = core.termAt(index);
  for (const voters of [configuration.incoming, configuration.outgoing]) {
    if (voters.length === 0) continue;
    const holders = voters.filter((id) => {
      const held = facts.held.get(id);
      return held !== undefined && (held.terms[index] === term || index < held.firstIndex);
    });
    if (holders.length * 2 <= voters.length) return `of voters ${voters}, only ${holders} store it`;
    const reported = voters.filter((id) => (acknowledged.get(id) ?? 0) >= index);
    if (reported.length * 2 <= voters.length || acknowledgedTerm !== core.term) {
      return `of voters ${voters}, only ${reported} acknowledged it`;
    }
  }
  return undefined;
}

/** Records that replica `id` must retain the committed part of the log that it acknowledged. */
export function recordCommittedAck(watched: Watched, id: ReplicaId, acknowledged: LogIndex): void {
  if (watched.acknowledgedTerm !== watched.replica.core.term) return;
  const standing = Math.min(acknowledged, watched.replica.core.committed);
  const promises = getCommitments(watched.facts, id);
  if (standing > promises.committedIndex) promises.committedIndex = standing;
}

export function getCommitments(facts: GroupFacts, id: ReplicaId): Commitments {
  let promises = facts.promises.get(id);
  if (promises === undefined) {
    promises = {
      votes: new Map(),
      term: 0,
      committedIndex: 0,
      acknowledgedIndex: 0,
      acknowledgedTerm: 0,
    };
    facts.promises.set(id, promises);
  }
  return promises;
}

/** Checks leader completeness for a replica that has just become leader. */
export function checkCompleteness(watched: Watched): void {
  const { core } = watched.replica;
  let index = 0;
  for (const [term, committed] of watched.facts.commits) {
    // A leader that learns of its election late may already be behind the leaders of later terms.
    if (term < core.term && committed > index) index = committed;
  }
  if (index === 0 || index < core.firstIndex) return;
  const found = core.termAt(index);
  const wanted: Term | undefined = watched.facts.committedTerms[index];
  if (wanted === undefined || found === wanted) return;
  throw new Violation(
    "leader completeness",
    `${
      describeReplica(watched)
    } leads term ${core.term} with term ${found} at committed index ${index}, ` +
      `expected term ${wanted}; its log ends at ${core.lastIndex}`,
  );
}
