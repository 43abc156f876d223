// Checks a replica's results against the log:
// - A read sees every entry committed before the read started.
// - A rejected proposal is never applied.
// - An applied proposal is in the entry at the reported index.
// - A read never returns an expired key.

import { crc32 } from "node:zlib";
import { bytesFromLatin1, latin1FromBytes } from "../../../../src/base/bytes.ts";
import type { LogIndex } from "../../../../src/base/ids.ts";
import type { ReadProof } from "../../../../src/node/serving/linearizable_reader.ts";
import { ChangeCursor, isBatchedEntry } from "../../../../src/store/mod.ts";
import { envelopesOf } from "../../drivers/batched_entry.ts";
import type { HostedReplica } from "../../../../src/node/hosting/hosted_replica.ts";
import { getFollowerReadIndex, tapFollowerReads } from "./follower_reads.ts";
import { tapReadVotes } from "./read_votes.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

const READ = "a read sees what was committed before it";

/** Counts of identical proposals across all nodes. */
interface Tally {
  proposed: number;
  refused: number;
  applied: number;
}

export class ResultChecker {
  readonly #tallies = new Map<string, Tally>();

  /** Intercepts the proposals and reads of one replica. */
  tap(watched: Watched, hosted: HostedReplica): void {
    if (hosted.kind === "damaged") return;
    this.#tapProposals(watched);
    tapRounds(watched);
    tapConfirmed(watched);
    tapReadVotes(watched);
    if (hosted.kind !== "data") return;
    tapReads(watched, hosted.data);
    tapFollowerReads(watched, hosted.data);
  }

  #tapProposals(watched: Watched): void {
    const { replica } = watched;
    const propose = replica.propose.bind(replica);
    replica.propose = (data, deadlineMs, done, shares) => {
      const content = latin1FromBytes(data);
      const tally = this.#proposed(watched, content);
      propose(data, deadlineMs, (outcome) => {
        if (outcome.kind === "none") recordRejection(watched, tally, outcome.reason);
        else if (outcome.kind === "applied") checkEntry(watched, outcome.index, content);
        done(outcome);
      }, shares);
    };
    const proposeMany = replica.proposeMany.bind(replica);
    replica.proposeMany = (proposal) => {
      // A single proposal arrives here through `propose`, which has already counted it.
      if (proposal.count === 0) return proposeMany(proposal);
      const contents: string[] = [];
      const change = new ChangeCursor(proposal.data);
      while (change.next()) contents.push(latin1FromBytes(change.envelope));
      const tallies = contents.map((content) => this.#proposed(watched, content));
      proposeMany({
        data: proposal.data,
        count: proposal.count,
        shares: proposal.shares,
        deadlineMs: proposal.deadlineMs,
        applied: (first, count, results, place, index) => {
          for (let i = first; i < first + count; i++) checkEntry(watched, index, contents[i]);
          proposal.applied(first, count, results, place, index);
        },
        failed: (first, count, failure) => {
          if (failure.kind === "none") {
            for (let i = first; i < first + count; i++) {
              recordRejection(watched, tallies[i], failure.reason);
            }
          }
          proposal.failed(first, count, failure);
        },
      });
    };
  }

  #proposed(watched: Watched, content: string): Tally {
    const name = nameProposal(watched, content);
    let tally = this.#tallies.get(name);
    if (tally === undefined) {
      this.#tallies.set(name, tally = { proposed: 0, refused: 0, applied: 0 });
    }
    tally.proposed++;
    return tally;
  }

  /** Records that `entry` was applied for the first time on any replica. */
  applied(watched: Watched, entry: string): void {
    for (const content of splitEntry(entry)) {
      const tally = this.#tallies.get(nameProposal(watched, content));
      if (tally === undefined) continue;
      tally.applied++;
      checkTally(watched, tally, "before");
    }
  }
}

/** Returns the key of a tally. V8 hashes only the length of a long string, so those would collide. */
function nameProposal({ replica }: Watched, content: string): string {
  if (content.length < 16_000) return `${replica.group}/${content}`;
  return `${replica.group}/${content.length}/${crc32(bytesFromLatin1(content))}`;
}

function recordRejection(watched: Watched, tally: Tally, reason: string): void {
  tally.refused++;
  checkTally(watched, tally, reason);
}

function checkEntry(watched: Watched, index: LogIndex, content: string): void {
  const applied = watched.facts.entries.get(index);
  if (applied === undefined || splitEntry(applied).includes(content)) return;
  const message = `${
    describeReplica(watched)
  }: the entry at index ${index} does not contain the proposal`;
  watched.report(new Violation("a result belongs to its own entry", message));
}

/** The entry that was split last. Each proposal of a batch looks for itself in the same entry. */
let lastSplit: { readonly entry: string; readonly proposals: readonly string[] } | undefined;

/** Returns the proposals contained in `entry`. */
function splitEntry(entry: string): readonly string[] {
  if (lastSplit?.entry === entry) return lastSplit.proposals;
  const data = bytesFromLatin1(entry);
  const proposals = isBatchedEntry(data) ? Array.from(envelopesOf(data), latin1FromBytes) : [entry];
  lastSplit = { entry, proposals };
  return proposals;
}

function checkTally(watched: Watched, { proposed, refused, applied }: Tally, reason: string): void {
  if (applied <= proposed - refused) return;
  const message = `${
    describeReplica(watched)
  }: proposal was rejected (${reason}), but ${applied} of ${proposed} were applied`;
  watched.report(new Violation("a rejected write is never applied", message));
}

function checkRead(watched: Watched, neededIndex: number, seenIndex: number): void {
  if (seenIndex >= neededIndex) return;
  const message = `${
    describeReplica(watched)
  } read at index ${seenIndex}, but ${neededIndex} was already committed`;
  watched.report(new Violation(READ, message));
}

/** Checks that a returned key is unexpired in partition time (invariant: logical-expiry). */
function checkLive(
  watched: Watched,
  { key, expiresAtMs }: { readonly key: string; readonly expiresAtMs?: number | undefined },
  timeMs: number,
): void {
  if (expiresAtMs === undefined || expiresAtMs > timeMs) return;
  const message = `${describeReplica(watched)} returned ${key} ${
    timeMs - expiresAtMs
  } ms after it expired`;
  watched.report(new Violation("expired keys are absent", message));
}

/** Checks that a read is served only by a ReadIndex round that started after the read arrived. */
function tapRounds(watched: Watched): void {
  const { replica } = watched;
  const { core } = replica;
  /** Number of rounds started. `open` holds the unconfirmed rounds, by context. */
  let requested = 0;
  const open = new Map<number, number[]>();
  let responded = 0;
  const readIndex = core.readIndex.bind(core);
  core.readIndex = (context) => {
    const taken = readIndex(context);
    requested++;
    if (taken) open.set(context, [...open.get(context) ?? [], requested]);
    return taken;
  };
  const ready = core.ready.bind(core);
  core.ready = () => {
    const output = ready();
    for (const { context } of output.readStates) {
      responded = Math.max(responded, open.get(context)?.shift() ?? 0);
    }
    // A leadership change drops all pending rounds.
    if (output.softState !== null) open.clear();
    return output;
  };
  const read = replica.read.bind(replica);
  replica.read = (deadlineMs, done) => {
    const before = requested;
    read(deadlineMs, (outcome) => {
      if (outcome === "ready" && responded <= before) {
        const message = `${
          describeReplica(watched)
        } served a read with round ${responded}, but it arrived after round ${before}`;
        watched.report(new Violation("a ReadIndex round confirms only earlier reads", message));
      }
      done(outcome);
    });
  };
}

/** Checks that every linearizable read, of a key or a page, sees all earlier commits. */
function tapConfirmed(watched: Watched): void {
  const { replica, facts } = watched;
  const read = replica.read.bind(replica);
  replica.read = (deadlineMs, done) => {
    const needed = facts.committedIndex;
    read(deadlineMs, (outcome) => {
      if (outcome === "ready") checkRead(watched, needed, replica.appliedIndex);
      done(outcome);
    });
  };
}

function tapReads(
  watched: Watched,
  data: Extract<HostedReplica, { readonly kind: "data" }>["data"],
): void {
  const { facts } = watched;
  const toLogIndex = (response: { readonly appliedIndex: number }) =>
    response.appliedIndex - data.store.revisionOffset;
  // A read with a vote started on another node, so it may precede a later leader's commits. A
  // follower's read started before its confirmation, when `follower_reads.ts` recorded its index.
  const neededIndex = (proof: ReadProof | undefined) => {
    if (proof === undefined) return facts.committedIndex;
    return proof === "confirmed"
      ? getFollowerReadIndex(watched)
      : facts.commits.get(proof.term) ?? 0;
  };
  // A stale read does not wait, so it returns the keys of an overdue lease until that lease ends, and
  // a locked key until its transaction ends (invariant: locked-keys-do-not-expire).
  const checkStale = (record: Parameters<typeof checkLive>[1]) => {
    const { store } = data;
    if ((record.expiresAtMs ?? Infinity) > store.timeMs) return;
    if (store.transactions.locks.has(record.key)) return;
    const { leases, records } = store.freeze();
    records.release();
    const isOverdue = leases.of(record.key) !== undefined && store.transactions.locks.size > 0;
    if (!isOverdue) checkLive(watched, record, store.timeMs);
  };
  const { reads } = data;
  const readLocal = reads.readLocal.bind(reads);
  reads.readLocal = (key) => {
    const response = readLocal(key);
    if (response.record !== undefined) checkStale(response.record);
    return response;
  };
  const pageLocal = reads.pageLocal.bind(reads);
  reads.pageLocal = (query, view) => {
    const response = pageLocal(query, view);
    if (view === undefined) response.records.forEach(checkStale);
    return response;
  };
  const read = reads.read.bind(reads);
  reads.read = (key, deadlineMs, done, vote) => {
    const needed = neededIndex(vote);
    read(key, deadlineMs, (response) => {
      if (response.ok) checkRead(watched, needed, toLogIndex(response));
      done(response);
    }, vote);
  };
  const page = reads.page.bind(reads);
  reads.page = (query, deadlineMs, done, vote) => {
    const needed = neededIndex(vote);
    page(query, deadlineMs, (response) => {
      // A pinned view is old by design. `list_append_workload.ts` checks that it was current when it was
      // taken.
      if (response.ok && query.snapshotId === undefined) {
        checkRead(watched, needed, toLogIndex(response));
      }
      done(response);
    }, vote);
  };
}
