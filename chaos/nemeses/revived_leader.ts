// Nemeses that build figure 8 of the Raft paper, to expose a leader that commits entries of an
// earlier term by counting their replicas:
//
// 1. The first leader is cut off, and gets writes that it cannot replicate.
// 2. The others elect a second leader. It is cut off before they hear from it, and gets a write.
// 3. The first leader meets a bare majority, in which only it can win, and replicates its old
//    entries. It is cut off as soon as a client learns that one of them is committed.
// 4. The second leader meets the same voters. Unless they have an entry of the newest term, it wins
//    and overwrites the committed entries.

import type { AimedWrite, Nemesis, SystemNode } from "../types.ts";
import { ifAcknowledged, readUntilServed, repeatUntilResult } from "./aim.ts";
import { type ElectionScript, script } from "./election_script.ts";
import { ELECTION_DELAY } from "./reported_leader.ts";

/** Writes of a short log. Some leaders need a round trip for each to find where the logs match. */
const FEW_WRITES = 3;
/** Writes of a backlog, which exceeds the usual limits of one batch of entries. */
const BACKLOG_WRITES = 150;
/** Time in which a leader appends the writes that it is sent. */
const APPEND_MS = 60;
/** Time for which a leader that serves reads is given to commit its old entries. */
const COMMIT_MS = 500;

/**
 * Returns the first of `writes` that `leader` acknowledges or shows to a read. A read that goes
 * through the log is an entry of the new term, and makes the commit safe. With `isPatient`, the reads
 * therefore start only when no write can be acknowledged any more.
 */
function awaitCommit(
  election: ElectionScript,
  leader: SystemNode,
  writes: readonly AimedWrite[],
  isPatient: boolean,
): Promise<AimedWrite | undefined> {
  const oldest = writes[0]!;
  const acknowledged = Promise.withResolvers<AimedWrite>();
  let mayRead = !isPatient;
  let servedMs = Infinity;
  Promise.all(writes.map(async (write) => {
    if (await ifAcknowledged(write)) acknowledged.resolve(write);
  })).then(() => mayRead = true);
  const read = async () => {
    const isFound = await oldest.read(leader);
    if (isFound !== undefined) servedMs = Math.min(servedMs, performance.now());
    return isFound ? oldest : acknowledged.promise;
  };
  return repeatUntilResult(
    () => mayRead ? Promise.race([acknowledged.promise, read()]) : acknowledged.promise,
    election.patienceMs,
    () => election.arena.stopped() || performance.now() > servedMs + COMMIT_MS,
  );
}

async function reviveLeader(election: ElectionScript, hasBacklog: boolean): Promise<void> {
  const { arena, leader: first } = election;
  await election.connectOnly(election.others(first));
  // A leader that checks its quorum accepts only the early writes. Only the late ones are still
  // waiting for their acknowledgements when it leads again.
  const early = election.write(first, FEW_WRITES);
  if (!await election.electUnheardLeader()) return;
  const second = election.leader;
  election.write(second, 1);
  const late = election.write(first, hasBacklog ? BACKLOG_WRITES : FEW_WRITES);
  await election.wait(hasBacklog ? 4 * APPEND_MS : APPEND_MS);

  const voters = election.others(first, second).slice(0, Math.floor(arena.system.nodes.length / 2));
  // The delay keeps the next batch in flight when a client learns of the commit.
  await election.connectOnly([first, ...voters], hasBacklog ? ELECTION_DELAY : undefined);
  const committed = await awaitCommit(election, first, [...early, ...late], !hasBacklog);
  if (committed === undefined) return;

  await election.connectOnly([second, ...voters]);
  await readUntilServed(arena, committed, [second, ...voters], election.patienceMs);
}

export const REVIVAL_NEMESES: readonly Nemesis[] = [
  script({
    name: "revive-leader",
    summary: "Re-elects a deposed leader until it commits old writes, and then its successor",
    needs: ["links"],
  }, (election) => reviveLeader(election, false)),
  // A leader that starts its term with an empty entry sends the old entries without that entry only
  // if they fill a batch.
  script({
    name: "revive-leader-backlog",
    summary: "The same, with more old writes than one message holds",
    needs: ["slow-links"],
  }, (election) => reviveLeader(election, true)),
];
