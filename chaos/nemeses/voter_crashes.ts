// Nemeses that expose a vote which a restart forgets, by giving one term two leaders:
//
// 1. The leader is killed, so that it misses the next term.
// 2. The others elect a winner. It is cut off before they hear from it, gets writes, and is paused.
//    The voters crash, and their logs are still no longer than the old leader's.
// 3. The old leader restarts, and is paused until its election timeout has passed.
// 4. The voters restart. The old leader resumes, and immediately requests their votes in the
//    winner's term. If they have forgotten their votes, it wins and acknowledges writes.
// 5. The voters follow the first winner again, which lacks those writes.

import { sleep } from "../base/sleep.ts";
import type { Nemesis, SystemNode } from "../types.ts";
import { readUntilServed, writeUntilAcknowledged } from "./aim.ts";
import { type ElectionScript, POLL_MS, ROUND_MS, script } from "./election_script.ts";

/** Number of writes that the first winner appends to its log in its term. */
const WINNER_WRITES = 3;
/** Time in which a leader appends the writes that it is sent. */
const APPEND_MS = 60;
/** Time in which a resumed node campaigns, if its election timeout has passed. */
const CAMPAIGN_MS = 40;
/** Time in which a leader of the contested term serves a call. */
const SERVICE_MS = 500;
/** Factor by which a randomized election timeout can exceed the one that was observed. */
const TIMEOUT_SPREAD = 3;
const PROBE_TIMEOUT_MS = 1000;

/** Returns whether `condition` becomes true within `timeoutMs`. */
async function poll(
  { arena: { stopped } }: ElectionScript,
  condition: () => Promise<boolean>,
  timeoutMs: number,
): Promise<boolean> {
  const endMs = performance.now() + timeoutMs;
  for (; !stopped() && performance.now() < endMs; await sleep(POLL_MS)) {
    if (await condition()) return true;
  }
  return false;
}

/** Returns whether a restarted node responds. */
async function isUp(election: ElectionScript, node: SystemNode): Promise<boolean> {
  if (!election.isInferred) return await election.arena.system.status(node) !== undefined;
  try {
    const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
    await (await fetch(`http://${node.directHttp}/`, { signal })).body?.cancel();
    return true;
  } catch {
    return false;
  }
}

/** Waits until an isolated node has campaigned, and so has used up a term as a split vote does. */
async function awaitLoneCampaign(
  election: ElectionScript,
  node: SystemNode,
  timeoutMs: number,
): Promise<void> {
  const countBytes = async () => (await election.countSent(node, election.others())).swallowedBytes;
  const before = await countBytes();
  await poll(election, async () => await countBytes() > before, TIMEOUT_SPREAD * timeoutMs);
  await sleep(ROUND_MS);
}

/** Resumes `candidate`, and keeps the voters from campaigning until it has done so. */
async function campaignFirst(
  election: ElectionScript,
  candidate: SystemNode,
  voters: readonly SystemNode[],
  timeoutMs: number,
): Promise<void> {
  const { system } = election.arena;
  if (!election.hasProxy) return system.resume(candidate);
  const countBytes = async () => (await election.countSent(candidate, voters)).forwardedBytes;
  const before = await countBytes();
  const hasCampaigned = async () => await countBytes() > before;
  system.resume(candidate);
  if (await poll(election, hasCampaigned, CAMPAIGN_MS)) return;
  // A tick-based timeout did not advance during the pause. Pausing the voters freezes theirs too.
  await Promise.all(voters.map((node) => system.pause(node)));
  await poll(election, hasCampaigned, TIMEOUT_SPREAD * timeoutMs);
  for (const node of voters) system.resume(node);
}

async function crashVoters(
  election: ElectionScript,
  crash: (voter: SystemNode) => Promise<unknown>,
): Promise<void> {
  const { arena, leader: previous } = election;
  const { system } = arena;
  const restart = async (node: SystemNode) => {
    await system.restart(node);
    await poll(election, () => isUp(election, node), arena.electionMs?.() ?? election.patienceMs);
  };
  await system.kill(previous);
  try {
    const victory = await election.electUnheardLeader();
    if (victory === undefined) return;
    const { winner, timeoutMs, failedCampaigns } = victory;
    const voters = election.others(previous, winner);

    election.write(winner, WINNER_WRITES);
    await Promise.all([
      election.wait(APPEND_MS).then(() => system.pause(winner)),
      ...voters.map(crash),
    ]);

    await restart(previous);
    for (let i = 0; i < failedCampaigns; i++) {
      await awaitLoneCampaign(election, previous, timeoutMs);
    }
    await system.pause(previous);
    await election.wait(timeoutMs);

    await election.connectOnly([previous, ...voters]);
    await Promise.all(voters.map(restart));
    await campaignFirst(election, previous, voters, timeoutMs);
    const write = await writeUntilAcknowledged(arena, previous, SERVICE_MS);

    await election.connectOnly([winner, ...voters]);
    system.resume(winner);
    if (write === undefined) await election.wait(SERVICE_MS);
    else await readUntilServed(arena, write, [winner], SERVICE_MS);
  } finally {
    for (const node of system.nodes) {
      system.resume(node);
      await system.restart(node);
    }
  }
}

const RESTART_VOTER = script({
  name: "restart-voter",
  summary: "Restarts the voters just after an election, and lets another candidate ask them",
  needs: ["links", "processes", "pauses"],
}, (election) => crashVoters(election, (voter) => election.arena.system.kill(voter)));

/** Exposes a vote that is written but not synced. */
const POWER_CUT_VOTER = script({
  name: "power-cut-voter",
  summary: "Cuts the voters' power just after an election, and lets another candidate ask them",
  needs: [...RESTART_VOTER.needs, "power"],
}, (election) => {
  const { system, random } = election.arena;
  return crashVoters(election, (voter) => system.machines!.cutPower(voter, random));
});

export const VOTER_NEMESES: readonly Nemesis[] = [RESTART_VOTER, POWER_CUT_VOTER];
