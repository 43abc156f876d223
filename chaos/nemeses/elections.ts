// Nemeses aimed at the moment of an election. They delay all links, so that a new leader's first
// messages are still in flight when the runner sees that it has won.

import { markOnset } from "../base/fault_onset.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import type {
  ActiveFault,
  Link,
  LinkEffect,
  Nemesis,
  NemesisContext,
  SystemNode,
} from "../types.ts";
import { between } from "./network_partitions.ts";
import {
  awaitLeader,
  awaitWinner,
  ELECTION_DELAY,
  NO_LEADER,
  type Winner,
} from "./reported_leader.ts";
import { REVIVAL_NEMESES } from "./revived_leader.ts";
import { nodeNames } from "./targets.ts";
import { VOTER_NEMESES } from "./voter_crashes.ts";

const CUT: LinkEffect = { kind: "blackhole" };
const HOLD: LinkEffect = { kind: "hold" };

/** Time under the delay before the leader is deposed, so that it leaves writes in flight. */
const BUILD_UP_MS = 400;
/** Time for which reads are aimed at a new leader. */
const READS_MS = 400;
/** Time in which a new leader can acknowledge writes under the delay. */
const SERVICE_MS = 500;
/** Time for a resumed leader to take in its reads, and again for its late replies. */
const QUEUE_MS = 100;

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
    this.#ambient = arena.system.abilities.has("slow-links") ? ELECTION_DELAY : undefined;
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

  /** Waits for one of `nodes` to win a later term, and aims reads at it. */
  async awaitNext(nodes: readonly SystemNode[]): Promise<boolean> {
    const termMin = this.leaders.at(-1)!.term + 1;
    const { system, stopped, electionMs } = this.arena;
    const winner = await awaitWinner(system, nodes, termMin, stopped, electionMs?.());
    if (winner === undefined) return false;
    this.leaders.push(winner);
    this.aimReads(winner.node);
    return true;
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
      if (first === undefined) return NO_LEADER;
      const election = new Election(arena, first);
      try {
        markOnset();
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
 * Leaves entries of three terms at the same indexes, while the clients go on. This exposes a follower
 * that commits entries which it has not matched, and a leader that acknowledges an overwritten write.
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

/** The nemeses of this file. They act at the moment of a win, so they need a reported leader. */
export const NEW_LEADER_NEMESES: readonly Nemesis[] = [
  SLOW_NEW_LEADER,
  CUT_NEW_LEADER,
  LATE_REPLIES,
];

export const ELECTION_NEMESES: readonly Nemesis[] = [
  ...NEW_LEADER_NEMESES,
  ...VOTER_NEMESES,
  ...REVIVAL_NEMESES,
];
