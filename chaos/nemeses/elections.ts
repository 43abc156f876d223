// Nemeses aimed at the moment of an election. They delay all links, so that a new leader's first
// messages are still in flight when the runner sees that it has won.

import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import type {
  ActiveFault,
  Link,
  LinkEffect,
  Nemesis,
  NemesisContext,
  System,
  SystemNode,
} from "../types.ts";
import { between } from "./network_partitions.ts";
import { nodeNames } from "./targets.ts";

/** One-way delay. A round trip must stay below the shortest common election timeout, 150 ms. */
const DELAY: LinkEffect = { kind: "slow", delayMs: 45, jitterMs: 5 };
const CUT: LinkEffect = { kind: "blackhole" };
const HOLD: LinkEffect = { kind: "hold" };
const POLL_MS = 10;
/** Wait for a winner, unless the system has been slower before. */
const ELECTION_TIMEOUT_MS = 5000;
/** Time under the delay before the leader is deposed, so that it leaves writes in flight. */
const BUILD_UP_MS = 400;
/** Time for which reads are aimed at a new leader. */
const READS_MS = 400;
/** Time in which a new leader can acknowledge writes under the delay. */
const SERVICE_MS = 500;
/** Time for a resumed leader to take in its reads, and again for its late replies. */
const QUEUE_MS = 100;
/** Head start of a restarted candidate over the restarted voters, as a share of an election. */
const HEAD_START_SHARE = 1 / 3;

export interface Winner {
  readonly node: SystemNode;
  readonly term: number;
}

/** Returns the first of `nodes` that reports itself as the leader in `termMin` or later. */
export async function awaitWinner(
  system: System,
  nodes: readonly SystemNode[],
  termMin: number,
  stopped: () => boolean,
  expectedMs = 0,
): Promise<Winner | undefined> {
  const endMs = performance.now() + Math.max(ELECTION_TIMEOUT_MS, expectedMs);
  let winner: Winner | undefined;
  await Promise.race(nodes.map(async (node) => {
    while (winner === undefined && !stopped() && performance.now() < endMs) {
      const [status] = await system.status(node) ?? [];
      if (status?.leader === node.name && status.term >= termMin) {
        winner ??= { node, term: status.term };
      } else await sleep(POLL_MS);
    }
  }));
  return winner;
}

/** Returns the current leader and its term, waiting for an election if there is none. */
export async function awaitLeader(
  system: System,
  stopped: () => boolean,
): Promise<Winner | undefined> {
  const leader = await system.leader();
  return await awaitWinner(system, leader === undefined ? system.nodes : [leader], 0, stopped);
}

/** The steps of one election fault, which `stage` undoes however the fault ends. */
class Election {
  readonly arena: NemesisContext;
  /** The leaders so far, in order. */
  readonly leaders: Winner[];
  readonly reads: Promise<void>[] = [];
  readonly links: readonly Link[];
  readonly #ambient: LinkEffect | undefined;

  constructor(arena: NemesisContext, first: Winner) {
    const names = nodeNames(arena.system.nodes);
    this.arena = arena;
    this.leaders = [first];
    this.links = between(names, names).filter(({ from, to }) => from !== to);
    this.#ambient = arena.system.abilities.has("slow-links") ? DELAY : undefined;
  }

  get leader(): SystemNode {
    return this.leaders.at(-1)!.node;
  }

  /** Returns the nodes other than `excluded`. */
  others(...excluded: SystemNode[]): SystemNode[] {
    return this.arena.system.nodes.filter((node) => !excluded.includes(node));
  }

  /** Cuts off `node`, and only delays all other links. */
  async isolate(node: SystemNode | undefined, effect = CUT): Promise<void> {
    const isCut = ({ from, to }: Link) => from === node?.name || to === node?.name;
    await this.arena.system.links!.set(this.links.filter(isCut), effect);
    await this.arena.system.links!.set(this.links.filter((link) => !isCut(link)), this.#ambient);
  }

  /** Withholds writes from `nodes`. A new leader that commits a write has caught up. */
  withholdWrites(nodes: readonly SystemNode[]): void {
    this.arena.readOnly?.clear();
    for (const { name } of nodes) this.arena.readOnly?.add(name);
  }

  /** Waits for one of `nodes` to win in `termMin` or later, and aims reads at it. */
  async awaitNext(
    nodes: readonly SystemNode[],
    termMin = this.leaders.at(-1)!.term + 1,
  ): Promise<boolean> {
    const { system, stopped, electionMs } = this.arena;
    const winner = await awaitWinner(system, nodes, termMin, stopped, electionMs?.());
    if (winner === undefined) return false;
    this.leaders.push(winner);
    this.aimReads(winner.node);
    return true;
  }

  /** Returns whether `node` reports `termMin` or later within `timeoutMs`. */
  async awaitTerm(node: SystemNode, termMin: number, timeoutMs: number): Promise<boolean> {
    const { system, stopped } = this.arena;
    const endMs = performance.now() + timeoutMs;
    for (; !stopped() && performance.now() < endMs; await sleep(POLL_MS)) {
      const [status] = await system.status(node) ?? [];
      if (status !== undefined && status.term >= termMin) return true;
    }
    return false;
  }

  aimReads(node: SystemNode): void {
    const reads = this.arena.aimReads?.(node, READS_MS) ?? Promise.resolve();
    // `heal` reports the error.
    reads.catch(() => {});
    this.reads.push(reads);
  }

  wait(durationMs: number): Promise<void> {
    return sleepUnlessAborted(durationMs, this.arena.stopped);
  }
}

/** Returns a nemesis that runs `play` under the delay, and then heals the links. */
function stage(
  nemesis: Pick<Nemesis, "name" | "summary" | "needs">,
  play: (election: Election) => Promise<void>,
): Nemesis {
  return {
    ...nemesis,
    layer: "nodes",
    pace: { quietMs: [500, 1200], faultMs: [0, 0] },
    async inject(arena): Promise<ActiveFault> {
      const first = await awaitLeader(arena.system, arena.stopped);
      if (first === undefined) {
        const detail = "no node reports itself as the leader (see --leader)";
        return { targets: [], detail, verify: () => ({ bit: false, detail: "" }), heal() {} };
      }
      const election = new Election(arena, first);
      try {
        await election.isolate(undefined);
        await election.wait(BUILD_UP_MS);
        await play(election);
      } finally {
        election.withholdWrites([]);
        await arena.system.links!.set(election.links, undefined);
      }
      const { leaders, reads } = election;
      return {
        targets: [...new Set(leaders.map(({ node }) => node.name))],
        detail: `leaders: ${
          leaders.map(({ node, term }) => `${node.name} in term ${term}`).join(", ")
        }`,
        verify: () => ({ bit: leaders.length > 1, detail: "" }),
        heal: async () => void await Promise.all(reads),
      };
    },
  };
}

/**
 * Exposes a leader that serves reads before it knows which entries are committed. A minority is left
 * behind first. It can then confirm the new leader several round trips before it has caught up.
 */
const SLOW_NEW_LEADER = stage({
  name: "slow-new-leader",
  summary: "Isolates the leader, delays its successor's links, and sends it only reads",
  needs: ["slow-links"],
}, async (election) => {
  const followers = election.others(election.leader);
  const behind = nodeNames(followers.slice(0, Math.floor(followers.length / 2)));
  const { system } = election.arena;
  await system.links!.set(between(behind, [election.leader.name]), CUT);
  await election.wait(BUILD_UP_MS);
  await election.isolate(election.leader);
  election.withholdWrites(followers);
  if (await election.awaitNext(followers)) await election.wait(READS_MS);
});

/**
 * Builds the history of figure 8 in the Raft paper. The second leader is cut off before it can
 * replicate anything. The third may commit entries of the first term, and serves reads of them. The
 * second then returns, and can win if the third has committed nothing of its own term.
 */
const CUT_NEW_LEADER = stage({
  name: "cut-new-leader",
  summary: "Cuts off three leaders in a row, the second as soon as it wins, and aims reads at each",
  needs: ["links"],
}, async (election) => {
  for (const servesMs of [0, READS_MS, READS_MS]) {
    const followers = election.others(election.leader);
    await election.isolate(election.leader);
    // The isolated leader gets writes that it cannot replicate.
    election.withholdWrites(followers);
    if (!await election.awaitNext(followers)) return;
    await election.wait(servesMs);
  }
});

/**
 * Exposes a leader that takes a reply from the past as proof that it still leads, or a node that
 * acts on a message of an earlier term. A partition would drop those messages.
 */
const LATE_REPLIES = stage({
  name: "late-replies",
  summary: "Pauses the leader, and delivers the replies to it after its successor has written",
  needs: ["slow-links", "pauses"],
}, async (election) => {
  const { system } = election.arena;
  const previous = election.leader;
  await election.isolate(previous, HOLD);
  await system.pause(previous);
  try {
    if (!await election.awaitNext(election.others(previous))) return;
    await election.wait(SERVICE_MS);
  } finally {
    system.resume(previous);
  }
  election.aimReads(previous);
  await election.wait(QUEUE_MS);
  // The replies must arrive before the successor's requests, which would depose the leader.
  await system.links!.set(election.links.filter(({ from }) => from === previous.name), undefined);
  await election.wait(QUEUE_MS);
});

/**
 * Exposes a vote that is not durable. The voters restart right after they have elected a leader,
 * which is paused. They then meet the previous leader, which has missed that term and campaigns in
 * it. If it wins, the term has two leaders, and the voters follow one and then the other.
 */
async function crashVoters(
  election: Election,
  crash: (voter: SystemNode) => Promise<unknown>,
): Promise<void> {
  const { system } = election.arena;
  const previous = election.leader;
  await system.kill(previous);
  const killedMs = performance.now();
  try {
    if (!await election.awaitNext(election.others(previous))) return;
    const electionMs = performance.now() - killedMs;
    const { node: winner, term } = election.leaders.at(-1)!;
    const rounds = term - election.leaders[0]!.term;
    const voters = election.others(previous, winner);
    await election.isolate(winner);
    await Promise.all([system.pause(winner), ...voters.map(crash)]);
    await system.restart(previous);
    // After split votes, the candidate must first campaign alone through the terms in between.
    const isPoised = await election.awaitTerm(previous, term - 1, Math.min(rounds, 2) * electionMs);
    if (isPoised) {
      await election.wait(HEAD_START_SHARE * electionMs / rounds);
      // The candidate must not time out, and so skip the term, while the voters are starting.
      await system.pause(previous);
    }
    for (const node of voters) await system.restart(node);
    if (isPoised) await Promise.all(voters.map((node) => election.awaitTerm(node, 0, electionMs)));
    system.resume(previous);
    if (!await election.awaitNext(election.others(winner), term)) return;
    await election.wait(SERVICE_MS);
    await election.isolate(election.leader);
    system.resume(winner);
    election.aimReads(winner);
    await election.wait(SERVICE_MS);
  } finally {
    for (const node of system.nodes) {
      system.resume(node);
      await system.restart(node);
    }
  }
}

const RESTART_VOTER = stage({
  name: "restart-voter",
  summary: "Restarts the voters just after an election, and lets another candidate ask them",
  needs: ["links", "processes", "pauses"],
}, (election) => crashVoters(election, (voter) => election.arena.system.kill(voter)));

/** Exposes a vote that is written but not synced. */
const POWER_CUT_VOTER = stage({
  name: "power-cut-voter",
  summary: "Cuts the voters' power just after an election, and lets another candidate ask them",
  needs: [...RESTART_VOTER.needs, "power"],
}, (election) => {
  const { system, random } = election.arena;
  return crashVoters(election, (voter) => system.machines!.cutPower(voter, random));
});

export const ELECTION_NEMESES: readonly Nemesis[] = [
  SLOW_NEW_LEADER,
  CUT_NEW_LEADER,
  LATE_REPLIES,
  RESTART_VOTER,
  POWER_CUT_VOTER,
];
