// The `torn-write` nemesis: crashes a node in the middle of an append, and then makes acknowledged
// writes depend on what that node appends after its recovery.
//
// A real crash rarely hits the moment between a write and its sync, so the runner constructs one:
//
// 1. It pauses the node, takes an image of its files, and drops everything that the node sends.
// 2. The node resumes, receives writes and appends them.
// 3. The runner kills the node, and undoes the append from a sector boundary on.
//
// No peer or client has heard from the node since the image. The history is therefore the same as if
// the node had crashed during the append, and no correct system can have promised those bytes.

import { markOnset } from "../base/fault_onset.ts";
import { pick } from "../base/random.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { applyTear, findTear, type FolderImage, readImage } from "../disks/appends.ts";
import type { ActiveFault, Nemesis, NemesisContext, SystemNode } from "../types.ts";
import { controlClients, writeUntilAcknowledged } from "./aim.ts";
import { crashBareMajority } from "./bare_majority.ts";
import { between } from "./network_partitions.ts";
import { findPatienceMs } from "./reported_leader.ts";
import { findLeader, nodeNames } from "./targets.ts";

/**
 * The role of the node in each attempt. A follower's torn entry matches the leader's, so nothing
 * overwrites it. But a follower appends nothing if the leader awaits its reply to a heartbeat.
 */
const ATTEMPTS = ["follower", "follower", "leader", "leader"] as const;
/** Enough writes to cross a sector boundary, even if the workload has only small values. */
const WRITES = 10;
/** Time in which the calls of the held clients complete. */
const DRAIN_MS = 100;
/** Time in which the resumed node appends. It is too short for an election timeout. */
const APPEND_MS = 80;
/** Time in which the proxy accepts the connections that a killed node had opened. */
const ACCEPT_MS = 50;

/** Time after which the leader is looked up again, if it has acknowledged no write. */
const LEADER_TRIAL_MS = 400;

/** Drops the outgoing traffic of `node` to peers and clients, but delivers its incoming traffic. */
async function mute({ system }: NemesisContext, { name }: SystemNode): Promise<void> {
  const links = system.links!;
  const [outgoing, incoming] = (["from", "to"] as const)
    .map((end) => links.all.filter((link) => link[end] === name));
  await links.set(outgoing!, { kind: "blackhole", direction: "forward" });
  await links.set(incoming!, { kind: "blackhole", direction: "backward" });
}

/** Heals the links of `node`. The reset discards the bytes that the proxy has not read yet. */
async function unmute({ system }: NemesisContext, { name }: SystemNode): Promise<void> {
  const links = system.links!.all.filter(({ from, to }) => from === name || to === name);
  await system.links!.set(links, { kind: "reset" });
  await sleep(ACCEPT_MS);
  await system.links!.set(links, undefined);
}

/** Returns the number of bytes that the proxy has dropped between `node` and its peers. */
async function countDropped({ system }: NemesisContext, node: SystemNode): Promise<number> {
  const peers = nodeNames(system.nodes.filter((other) => other !== node));
  return (await system.links!.counters(between([node.name], peers))).swallowedBytes;
}

/** Tries to crash `node` during an append. Returns a description, or undefined if it still runs. */
async function tearAppend(
  arena: NemesisContext,
  node: SystemNode,
  leader: SystemNode,
): Promise<string | undefined> {
  const { system } = arena;
  const folder = system.machines?.locateFiles?.(node) ?? node.dataDir;
  const findTearSince = (before: FolderImage | undefined) => {
    const after = before && readImage(folder);
    return after && findTear(before, after);
  };
  await system.pause(node);
  try {
    const writes = Array.from({ length: WRITES }, () => controlClients(arena).write(leader, true));
    let isHeard = false;
    for (const { acknowledged } of node === leader ? writes : []) {
      acknowledged.then((isAcknowledged) => isHeard ||= isAcknowledged);
    }
    await mute(arena, node);
    const before = readImage(folder);
    const dropped = await countDropped(arena, node);
    system.resume(node);
    await sleep(APPEND_MS);
    await system.pause(node);
    // A connection that avoids the proxy may have carried an acknowledgement.
    const usesProxy = system.nodes.length === 1 ||
      await countDropped(arena, node) > dropped && await system.findBypass?.() === undefined;
    if (!usesProxy || findTearSince(before) === undefined) return undefined;
    await system.kill(node);
    await sleep(ACCEPT_MS);
    const tear = isHeard ? undefined : findTearSince(before);
    if (tear === undefined) return undefined;
    applyTear(tear);
    return `${node.name} lost the last ${tear.end - tear.offset} bytes of an append to ${
      tear.path.slice(folder.length + 1)
    }`;
  } finally {
    await unmute(arena, node);
    system.resume(node);
    await system.restart(node);
  }
}

/** Returns the leader once it has acknowledged a write, or once that wait times out. */
async function awaitServingLeader(arena: NemesisContext): Promise<SystemNode> {
  const { stopped } = arena;
  const endMs = performance.now() + findPatienceMs(arena);
  for (;;) {
    const { node } = await findLeader(arena);
    const isOver = stopped() || performance.now() > endMs || arena.clients === undefined;
    if (isOver || await writeUntilAcknowledged(arena, node, LEADER_TRIAL_MS)) return node;
  }
}

/** Returns why a tear could take away bytes that another node has heard of, if it could. */
function findObstacle({ system, isExclusive }: NemesisContext): string | undefined {
  if (!isExclusive) return "another fault could heal its links: use --schedule sequential";
  if (system.readReplicas?.length) return "read replicas have faults or clients of their own";
  if (system.abilities.has("disks")) return "it cannot be combined with a simulated disk";
  return undefined;
}

async function inject(arena: NemesisContext): Promise<ActiveFault> {
  const { system, random, stopped } = arena;
  const obstacle = findObstacle(arena);
  if (obstacle !== undefined) {
    return { targets: [], detail: obstacle, verify: () => ({ bit: false, detail: "" }), heal() {} };
  }
  let witness = system.nodes[0]!;
  let torn: string | undefined;
  for (const role of ATTEMPTS) {
    if (torn !== undefined || stopped()) break;
    const leader = await awaitServingLeader(arena);
    const followers = system.nodes.filter((node) => node !== leader);
    witness = role === "leader" || followers.length === 0 ? leader : pick(random, followers);
    markOnset();
    controlClients(arena).hold(true);
    try {
      await sleepUnlessAborted(DRAIN_MS, stopped);
      torn = await tearAppend(arena, witness, leader);
    } finally {
      controlClients(arena).hold(false);
    }
  }
  const tear = torn ?? "no lone append was found to tear";
  const verify = () => ({ bit: torn !== undefined, detail: "" });
  // If the node does not come back, the recovery check reports it.
  const isReady = await system.ready(findPatienceMs(arena)).then(() => true, () => false);
  if (!isReady) return { targets: [witness.name], detail: tear, verify, heal() {} };
  return await crashBareMajority(arena, {
    leader: await awaitServingLeader(arena),
    witness,
    async crash(majority, detail) {
      await Promise.all(majority.map((node) => system.kill(node)));
      return {
        targets: nodeNames(majority),
        detail: `${tear}; then a crash of ${detail}`,
        verify,
        async heal() {
          for (const node of majority) await system.restart(node);
        },
      };
    },
  });
}

export const TORN_WRITE: Nemesis = {
  name: "torn-write",
  summary: "Crashes a node in the middle of an append, and later lets writes depend on it alone",
  needs: ["processes", "pauses", "slow-links"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [200, 600] },
  inject,
};
