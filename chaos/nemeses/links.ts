// Nemeses that degrade links without partitioning them: latency, limited bandwidth, resets, stalls,
// packet loss and duplicated frames.

import { between, pick } from "../base/random.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import { allLinks, CLIENT } from "../systems/network_layout.ts";
import type { Link, LinkEffect, Nemesis, NemesisContext, Random } from "../types.ts";
import { injectLinkFault } from "./network_partitions.ts";
import { choose, inTurn, nodeNames } from "./targets.ts";

/** Returns all links between cluster members. */
function peerLinks({ system }: NemesisContext): Link[] {
  return allLinks(nodeNames(system.nodes)).filter(({ from }) => from !== CLIENT);
}

/** Picks all peer links, the links of one node, or a random subset. */
async function someLinks(arena: NemesisContext): Promise<Link[]> {
  const all = peerLinks(arena);
  const dice = arena.random();
  if (dice < 0.34) return all;
  if (dice < 0.67) {
    const [node] = await choose(arena, arena.random() < 0.5 ? "leader" : "one");
    return all.filter(({ from, to }) => from === node!.name || to === node!.name);
  }
  const some = all.filter(() => arena.random() < 0.5);
  // The links between followers may be idle, so a subset must touch every node.
  const touched = new Set(some.flatMap(({ from, to }) => [from, to]));
  return touched.size === arena.system.nodes.length ? some : all;
}

/** Draws a delay, biased towards short ones so that fast links overtake slow links. */
function slowness(random: Random): LinkEffect & { kind: "slow" } {
  const delayMs = Math.round(5 + 245 * random() ** 2);
  return { kind: "slow", delayMs, jitterMs: Math.round(delayMs * random()) };
}

/**
 * Probability that all links get the same delay. It is low because uniform delays hide races: a
 * request then never overtakes the replication message that it depends on.
 */
const EVEN = 0.3;
const NARROW_BYTES_PER_SECOND = 50_000;

const SLOW: Nemesis = {
  name: "slow",
  summary: "Adds latency, jitter and bandwidth limits between nodes, per link or uniformly",
  needs: ["slow-links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1500, 4000] },
  async inject(arena) {
    const isEven = arena.random() < EVEN;
    const isNarrow = isEven && arena.random() < 0.5;
    const effect = {
      ...slowness(arena.random),
      ...(isNarrow && { bytesPerSecond: NARROW_BYTES_PER_SECOND }),
    };
    const detail = isEven
      ? `${effect.delayMs} ms + up to ${effect.jitterMs} ms${isNarrow ? ", limited bandwidth" : ""}`
      : "a different delay on each link";
    const links = await someLinks(arena);
    const fault = await injectLinkFault(arena, links, effect, detail);
    if (!isEven) {
      for (const link of links) await arena.system.links!.set([link], slowness(arena.random));
    }
    return fault;
  },
};

/** Range of `lag`'s delays. Short ones cost few operations, but a slow node needs long ones. */
const LAG_MS = [20, 160] as const;
/**
 * Range of the delays that spare responses, which every second turn uses. They can be longer without
 * causing timeouts, so a write stays partly replicated for longer than a slow system needs to read.
 */
const LAG_FORWARD_MS = [250, 450] as const;
/** Time after which `lag` moves to the next node, in addition to four delays. */
const LAG_TURN_MS = 300;

/**
 * Delays the connections that one node opens, so that its writes replicate late while the other
 * nodes read quickly. This exposes early acknowledgements and reads without a quorum or write-back.
 */
export const LAG: Nemesis = {
  name: "lag",
  summary: "Delays the outgoing links of each node in turn",
  needs: ["slow-links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1500, 3000] },
  async inject(arena) {
    const { system, random } = arena;
    const all = peerLinks(arena);
    const names = nodeNames(inTurn(arena, "links"));
    const delay = (delayMs: number) => ({ kind: "slow", delayMs, jitterMs: delayMs } as const);
    const fault = await injectLinkFault(
      arena,
      all,
      delay(0),
      "each node's outgoing links in turn",
    );
    if (fault === undefined) return undefined;
    let isHealed = false;
    const rotate = async () => {
      for (let turn = 0; !isHealed; turn++) {
        const isSlow = ({ from }: Link) => from === names[turn % names.length];
        await system.links!.set(all.filter((link) => !isSlow(link)), undefined);
        // Shift by the round, so that each node gets both kinds in a cluster of even size too.
        const isForwardOnly = (turn % names.length + Math.floor(turn / names.length)) % 2 === 1;
        const [leastMs, mostMs] = isForwardOnly ? LAG_FORWARD_MS : LAG_MS;
        const delayMs = Math.round(leastMs * (mostMs / leastMs) ** random());
        await system.links!.set(all.filter(isSlow), { ...delay(delayMs), isForwardOnly });
        await sleepUnlessAborted(LAG_TURN_MS + 4 * delayMs, () => isHealed);
      }
    };
    // If the proxy fails, `heal` reports it.
    const rotating = rotate().catch(() => {});
    return {
      ...fault,
      async heal() {
        isHealed = true;
        await rotating;
        await fault.heal();
      },
    };
  },
};

const FLAKY: Nemesis = {
  name: "flaky",
  summary: "Repeatedly resets connections between nodes",
  needs: ["slow-links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1500, 4000] },
  async inject(arena) {
    const meanMs = Math.round(between(arena.random, [50, 600]));
    const effect: LinkEffect = arena.random() < 0.2 ? { kind: "reset" } : { kind: "flaky", meanMs };
    const detail = effect.kind === "reset"
      ? "all connections are reset"
      : `a reset about every ${meanMs} ms`;
    return await injectLinkFault(arena, await someLinks(arena), effect, detail);
  },
};

/**
 * Breaks connections after a request has been executed, which resets at random times rarely do.
 * This exposes retries without deduplication, and unknown outcomes that are reported as failures.
 */
export const LOST_REPLIES: Nemesis = {
  name: "lost-replies",
  summary: "Resets some connections between nodes just before a reply arrives",
  needs: ["slow-links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1500, 4000] },
  inject: (arena) =>
    injectLinkFault(
      arena,
      peerLinks(arena),
      { kind: "flaky", meanMs: 1000, replyLoss: 0.25 },
      "a quarter of the replies are lost",
    ),
};

const STALL: Nemesis = {
  name: "stall",
  summary: "Holds all traffic on some links, then delivers it in order",
  needs: ["slow-links"],
  layer: "links",
  // The range covers stalls both shorter and longer than the nodes' idle timeout.
  pace: { quietMs: [500, 1500], faultMs: [300, 2500] },
  inject: async (arena) =>
    await injectLinkFault(arena, await someLinks(arena), { kind: "hold" }, "stalled"),
};

const LOSS: Nemesis = {
  name: "loss",
  summary: "Drops a fraction of packets, forcing TCP retransmissions",
  needs: ["packet-loss"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1500, 4000] },
  async inject(arena) {
    const chance = pick(arena.random, [0.02, 0.1, 0.4]);
    const detail = `${100 * chance} % of packets`;
    return await injectLinkFault(arena, await someLinks(arena), { kind: "loss", chance }, detail);
  },
};

const REPEAT: Nemesis = {
  name: "repeat",
  summary: "Duplicates Raft frames and replays them later on other connections",
  needs: ["frames"],
  layer: "links",
  pace: { quietMs: [300, 1000], faultMs: [2000, 5000] },
  inject: (arena) =>
    injectLinkFault(
      arena,
      peerLinks(arena),
      { kind: "repeat", twice: 0.2, late: 0.2, renewMs: 1000 },
      "a fifth of all Raft frames",
    ),
};

export const LINK_NEMESES: readonly Nemesis[] = [SLOW, FLAKY, STALL, LOSS, REPEAT];
