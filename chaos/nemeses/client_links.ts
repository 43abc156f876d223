// Nemeses between the workload's clients and the nodes. They never touch traffic between nodes.

import { pick } from "../base/random.ts";
import { CLIENT } from "../systems/network_layout.ts";
import type {
  ActiveFault,
  Link,
  LinkEffect,
  Nemesis,
  NemesisContext,
  SystemNode,
} from "../types.ts";
import { combineEffects } from "./evidence.ts";
import { MisbehavingClients, readFrontends } from "./misbehaving_clients.ts";
import { findBusyCut, injectLinkFault } from "./network_partitions.ts";
import { choose } from "./targets.ts";

interface Disruption {
  readonly effect: LinkEffect;
  readonly detail: string;
  /** Least delay of a call that it hits, if the call's library hides the failure. */
  readonly delayMs: number;
}

/**
 * The requests still arrive. The heal resets the connections, so a library may send them again. Each
 * connection first gets a random number of replies, or else only the first call of an operation would
 * ever lose its reply, and never a write after a read or a commit.
 */
const LOST_REPLIES: Disruption = {
  effect: { kind: "blackhole", direction: "backward", onsetChance: 1 / 3 },
  detail: "each connection loses its responses from a random one on",
  delayMs: 250,
};

/** Among these, the resets are what can hit the reply to any call of an operation. */
const DISRUPTIONS: readonly Disruption[] = [
  {
    effect: { kind: "blackhole", direction: "backward" },
    detail: "responses are dropped",
    delayMs: 250,
  },
  { effect: { kind: "blackhole" }, detail: "all traffic is dropped", delayMs: 250 },
  {
    effect: { kind: "flaky", meanMs: 200, replyLoss: 0.05 },
    detail: "connections are reset",
    delayMs: 50,
  },
  { effect: { kind: "hold" }, detail: "all traffic is stalled", delayMs: 250 },
  {
    effect: { kind: "slow", delayMs: 100, jitterMs: 200 },
    detail: "all traffic is delayed",
    delayMs: 200,
  },
];

/** Number of misbehaving clients per target node. */
const CROWD_COUNT = 6;

function listLinks(targets: readonly SystemNode[]): Link[] {
  return targets.map(({ name }) => ({ from: CLIENT, to: name }));
}

/** Returns all nodes in place of `chosen` if no client uses those, as with a primary's replicas. */
async function avoidIdleNodes(
  { system }: NemesisContext,
  chosen: readonly SystemNode[],
): Promise<readonly SystemNode[]> {
  const cuts = [chosen, system.nodes].map((nodes) => ({ links: listLinks(nodes), detail: "" }));
  return await findBusyCut(system.clientLinks!, cuts) === cuts[0] ? chosen : system.nodes;
}

/**
 * Disrupts the links from the clients to `targets`. The proxy also carries heartbeats and probes,
 * so its counters prove an effect only if a call of the workload was also affected.
 */
async function disrupt(
  arena: NemesisContext,
  targets: readonly SystemNode[],
  { effect, detail, delayMs }: Disruption,
): Promise<ActiveFault | undefined> {
  const { clientLinks, nodes } = arena.system;
  const links = listLinks(targets);
  const countBytes = async () => {
    const { forwardedBytes, swallowedBytes, heldBytes, delayedBytes } = await clientLinks!
      .counters(listLinks(nodes));
    return forwardedBytes + swallowedBytes + heldBytes + delayedBytes;
  };
  const bytesBefore = clientLinks === undefined ? 0 : await countBytes();
  const fault = await injectLinkFault(arena, links, effect, detail, clientLinks);
  const dropsReplies = effect.kind === "blackhole" && targets.length === nodes.length;
  const sinceMs = performance.now();
  return fault && {
    ...fault,
    async verify() {
      const traffic = await fault.verify();
      const impact = arena.measureImpact?.(sinceMs, delayMs);
      if (impact === undefined) return traffic;
      const { disturbed, writes } = impact;
      const calls = `${disturbed} of the workload's calls failed or were delayed`;
      return {
        ...combineEffects(traffic, { bit: disturbed > 0, detail: calls }),
        writes: { ...writes, dropsReplies, carriedBytes: await countBytes() - bytesBefore },
      };
    },
  };
}

export const CLIENTS: Nemesis = {
  name: "clients",
  summary: "Drops, resets, stalls or delays client connections, while misbehaving clients " +
    "disconnect or stop reading during responses on every frontend",
  needs: ["client-links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1000, 3000] },
  async inject(arena) {
    const chosen = await choose(arena, pick(arena.random, ["one", "leader", "all"]));
    const targets = await avoidIdleNodes(arena, chosen);
    const fault = await disrupt(arena, targets, pick(arena.random, DISRUPTIONS));
    if (fault === undefined) return undefined;
    const crowds = targets.map(readFrontends).filter((frontends) => frontends !== undefined)
      .map((frontends) => new MisbehavingClients(frontends, arena.random, CROWD_COUNT));
    return {
      ...fault,
      async verify() {
        const effect = await fault.verify();
        const counts = crowds.flatMap(({ left }) => [...left.values()]);
        const left = counts.reduce((sum, count) => sum + count, 0);
        if (left === 0) return effect;
        return { ...effect, detail: `${effect.detail}, ${left} responses abandoned` };
      },
      async heal() {
        await Promise.all([fault.heal(), ...crowds.map((crowd) => crowd.end())]);
      },
    };
  },
};

export const CLIENTS_LOST_REPLIES: Nemesis = {
  ...CLIENTS,
  name: "clients-lost-replies",
  summary: "Loses the replies to all clients after their requests have been applied",
  pace: { quietMs: [500, 1000], faultMs: [300, 600] },
  inject: (arena) => disrupt(arena, arena.system.nodes, LOST_REPLIES),
};
