// Scripted elections. The runner holds the clients, so that only the script's own writes reach the
// logs, and passes the messages of an election on one round at a time. It can thus cut off a winner
// before any node has heard from it, whatever the system's timeouts and the machine's load.

import { markOnset } from "../base/fault_onset.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import type {
  ActiveFault,
  AimedWrite,
  Link,
  LinkCounters,
  LinkEffect,
  Nemesis,
  NemesisContext,
  System,
  SystemNode,
} from "../types.ts";
import { controlClients } from "./aim.ts";
import { canInferLeader, inferLeader } from "./inferred_leader.ts";
import { between } from "./network_partitions.ts";
import { awaitLeader, awaitWinner, findPatienceMs, NO_LEADER } from "./reported_leader.ts";
import { nodeNames } from "./targets.ts";

const CUT: LinkEffect = { kind: "blackhole" };
const HOLD: LinkEffect = { kind: "hold" };
export const POLL_MS = 5;
/** Time in which the calls of the held clients complete, and every follower gets their writes. */
const DRAIN_MS = 200;
/** Time in which all parts of one round of messages reach the proxy. */
export const ROUND_MS = 15;
/** The round in which a winner first speaks, after its requests for votes and the replies. */
const WINNER_ROUND = 3;
/**
 * The silence after which a message starts a new campaign, at least and as a share of an election
 * timeout. A winner speaks sooner, even if it waits for its next heartbeat.
 */
const SILENCE = { msMin: 100, share: 1 / 3 };

export interface Victory {
  readonly winner: SystemNode;
  /** The time until the first node campaigned, which is about one election timeout. */
  readonly timeoutMs: number;
  /** Number of earlier campaigns without a winner. Each has used up a term. */
  readonly failedCampaigns: number;
}

/** Returns the first of `nodes` that reports itself as the leader. */
async function findSelfReported(
  system: System,
  nodes: readonly SystemNode[],
): Promise<SystemNode | undefined> {
  const statuses = await Promise.all(nodes.map((node) => system.status(node)));
  return nodes.find(({ name }, i) => statuses[i]?.[0]?.leader === name);
}

function listLinks(nodes: readonly SystemNode[]): Link[] {
  const names = nodeNames(nodes);
  return names.flatMap((from, i) => between([from], names.slice(i + 1)));
}

/** The steps of one scripted fault, which `script` undoes however the fault ends. */
export class ElectionScript {
  readonly arena: NemesisContext;
  /** The leaders so far, in order. */
  readonly leaders: SystemNode[];
  /** True if the system reports no leader, so that only its traffic shows one. */
  readonly isInferred: boolean;

  constructor(arena: NemesisContext, first: SystemNode, isInferred: boolean) {
    this.arena = arena;
    this.leaders = [first];
    this.isInferred = isInferred;
  }

  get leader(): SystemNode {
    return this.leaders.at(-1)!;
  }

  /** Longest wait for an election. */
  get patienceMs(): number {
    return findPatienceMs(this.arena);
  }

  /** Whether the links can hold messages back and count them. Network namespaces cannot. */
  get hasProxy(): boolean {
    return this.arena.system.links!.net === "proxy";
  }

  /** Returns the nodes other than `excluded`. */
  others(...excluded: SystemNode[]): SystemNode[] {
    return this.arena.system.nodes.filter((node) => !excluded.includes(node));
  }

  /** Cuts all links except those among `nodes`, which get `effect`. */
  async connectOnly(nodes: readonly SystemNode[], effect?: LinkEffect): Promise<void> {
    const { system } = this.arena;
    const names = nodeNames(nodes);
    const isKept = ({ from, to }: Link) => names.includes(from) && names.includes(to);
    await system.links!.set(listLinks(system.nodes).filter((link) => !isKept(link)), CUT);
    await system.links!.set(listLinks(nodes), effect);
  }

  /** Returns the counters of the connections that `node` has opened to `peers`. */
  countSent(node: SystemNode, peers: readonly SystemNode[]): Promise<LinkCounters> {
    const links = peers.filter((peer) => peer !== node)
      .map(({ name }) => ({ from: node.name, to: name }));
    return this.arena.system.links!.counters(links);
  }

  /** Starts `count` writes of new keys on `node`. */
  write(node: SystemNode, count: number): AimedWrite[] {
    return Array.from({ length: count }, () => controlClients(this.arena).write(node));
  }

  wait(durationMs: number): Promise<void> {
    return sleepUnlessAborted(durationMs, this.arena.stopped);
  }

  /**
   * Lets the followers elect a new leader, and cuts all links before that leader's first message
   * arrives. Returns undefined if there is no winner in time.
   */
  async electUnheardLeader(): Promise<Victory | undefined> {
    const voters = this.others(this.leader);
    await this.connectOnly(voters, this.hasProxy ? HOLD : undefined);
    const victory = await (this.hasProxy ? this.#stepToWinner(voters) : this.#awaitWinner(voters));
    if (victory === undefined) return undefined;
    await this.connectOnly([]);
    this.leaders.push(victory.winner);
    return victory;
  }

  async #awaitWinner(voters: readonly SystemNode[]): Promise<Victory | undefined> {
    const { system, stopped } = this.arena;
    const startMs = performance.now();
    const won = await awaitWinner(system, voters, 0, stopped, this.patienceMs);
    return won && { winner: won.node, timeoutMs: performance.now() - startMs, failedCampaigns: 0 };
  }

  /** Releases the held messages round by round, and keeps the first round that a winner sends. */
  async #stepToWinner(voters: readonly SystemNode[]): Promise<Victory | undefined> {
    const { system, stopped } = this.arena;
    const countHeld = () =>
      Promise.all(voters.map(async (node) => (await this.countSent(node, voters)).heldBytes));
    const startMs = performance.now();
    let released = await countHeld();
    let releasedMs = -Infinity;
    let timeoutMs: number | undefined;
    let candidate: SystemNode | undefined;
    let [campaigns, round] = [0, 0];
    for (; !stopped() && performance.now() < startMs + this.patienceMs; await sleep(POLL_MS)) {
      let held = await countHeld();
      const sender = voters.find((_, i) => held[i]! > released[i]!);
      if (sender === undefined) continue;
      timeoutMs ??= performance.now() - startMs;
      if (performance.now() - releasedMs > Math.max(SILENCE.msMin, SILENCE.share * timeoutMs)) {
        [candidate, campaigns, round] = [sender, campaigns + 1, 0];
      }
      round++;
      // The first round does not wait, because a second candidate would split the vote.
      if (round > 1) {
        await sleep(ROUND_MS);
        held = await countHeld();
      }
      const inferred = round === WINNER_ROUND ? candidate : undefined;
      const winner = this.isInferred ? inferred : await findSelfReported(system, voters);
      if (winner !== undefined) return { winner, timeoutMs, failedCampaigns: campaigns - 1 };
      // Setting an effect delivers what the previous effect has held.
      await system.links!.set(listLinks(voters), HOLD);
      [released, releasedMs] = [held, performance.now()];
    }
    return undefined;
  }
}

/** Returns a script that starts at the current leader, waiting for an election if there is none. */
async function startScript(arena: NemesisContext): Promise<ElectionScript | undefined> {
  const { system, stopped } = arena;
  const isInferred = await canInferLeader(system);
  const endMs = performance.now() + findPatienceMs(arena);
  let leader = isInferred ? undefined : (await awaitLeader(system, stopped))?.node;
  while (isInferred && leader === undefined && !stopped() && performance.now() < endMs) {
    leader = await inferLeader(system);
  }
  return leader && new ElectionScript(arena, leader, isInferred);
}

/** Returns a nemesis that runs `play` while the clients are held, and then heals the links. */
export function script(
  nemesis: Pick<Nemesis, "name" | "summary" | "needs">,
  play: (script: ElectionScript) => Promise<void>,
): Nemesis {
  return {
    ...nemesis,
    layer: "nodes",
    pace: { quietMs: [500, 1200], faultMs: [0, 0] },
    async inject(arena): Promise<ActiveFault> {
      const { system, stopped } = arena;
      const started = await startScript(arena);
      if (started === undefined) return NO_LEADER;
      markOnset();
      controlClients(arena).hold(true);
      try {
        await sleepUnlessAborted(DRAIN_MS, stopped);
        if (!stopped()) await play(started);
      } finally {
        controlClients(arena).hold(false);
        await system.links!.set(listLinks(system.nodes), undefined);
      }
      const names = nodeNames(started.leaders);
      return {
        targets: [...new Set(names)],
        detail: `${started.isInferred ? "inferred leaders" : "leaders"}: ${names.join(", ")}`,
        holdsClients: arena.clients !== undefined,
        verify: () => ({ bit: names.length > 1, detail: "" }),
        heal() {},
      };
    },
  };
}
