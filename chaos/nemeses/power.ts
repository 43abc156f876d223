// Nemeses that lose unsynced writes: power loss and fsync failure. A node must exit when an fsync
// fails, because the data that it covered may be lost (invariant: failed-sync-is-fatal).

import { pick, shuffled } from "../base/random.ts";
import type {
  ActiveFault,
  Machines,
  Nemesis,
  NemesisContext,
  PowerCutLoss,
  SystemNode,
} from "../types.ts";
import { until } from "../../scripts/support/wait.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import { type Choice, CHOICES, choose, findLeader, nodeNames } from "./targets.ts";

/** Fsync delay before the power cut, so that unsynced writes accumulate. */
const SLOW_SYNC_MS = 60;
const SLOW_FOR_MS = 150;
/** Time for which only a bare majority receives the writes. */
const BEHIND_MS = 400;
const EXIT_TIMEOUT_MS = 5000;

function lost(losses: readonly PowerCutLoss[]): { bit: boolean; detail: string } {
  const sum = (name: Exclude<keyof PowerCutLoss, "wasWritten">) =>
    losses.reduce((total, one) => total + (one[name] ?? 0), 0);
  const [writes, bytes, entries] = [sum("writes"), sum("bytes"), sum("directoryEntries")];
  if (losses.every(({ wasWritten }) => wasWritten === false)) {
    return {
      bit: false,
      detail: "the node wrote nothing to the disk that lost power: keep its files in {data}, or " +
        "in a module's dataDir",
    };
  }
  // A real file system has verifiably lost its power, even if the program had synced everything.
  if (losses.some(({ tornWrites }) => tornWrites !== undefined)) {
    return {
      bit: true,
      detail: `${writes} files lost at least ${bytes} unsynced bytes, ${entries} new files ` +
        `vanished, ${sum("tornWrites")} writes were torn`,
    };
  }
  return {
    bit: writes + entries > 0,
    detail: `${writes} unsynced writes, ${bytes} bytes and ${entries} directory entries lost`,
  };
}

/** Cuts the power of `targets` and clears their fsync faults. */
async function cut(
  { system, random }: NemesisContext,
  machines: Machines,
  targets: readonly SystemNode[],
  detail: string,
): Promise<ActiveFault> {
  // Cut all nodes concurrently, so that none has time to react to the loss of another.
  const cuts = targets.map((node) => machines.cutPower(node, random));
  await Promise.allSettled(cuts);
  const losses = await Promise.all(cuts);
  for (const node of targets) {
    await machines.steer(node, { syncDelayMs: undefined, syncFails: undefined });
  }
  return {
    targets: nodeNames(targets),
    detail,
    verify: () => lost(losses),
    async heal() {
      for (const node of targets) await system.restart(node);
    },
  };
}

/** Slows the syncs of `targets` for a moment, and then cuts their power. */
async function slowAndCut(
  arena: NemesisContext,
  targets: readonly SystemNode[],
  detail: string,
): Promise<ActiveFault> {
  const machines = arena.system.machines!;
  for (const node of targets) await machines.steer(node, { syncDelayMs: SLOW_SYNC_MS });
  await sleepUnlessAborted(SLOW_FOR_MS, arena.stopped);
  return await cut(arena, machines, targets, detail);
}

async function cutPower(arena: NemesisContext, choice: Choice): Promise<ActiveFault> {
  return await slowAndCut(arena, await choose(arena, choice), choice);
}

/**
 * Makes the last writes depend on the disk of a single node, the witness. A bare majority
 * acknowledges them and loses its power. The witness then recovers with the nodes that missed those
 * writes. After a plain power cut, any node that did sync can win the election and hide the loss.
 */
async function cutBareMajority(
  arena: NemesisContext,
  witness: "leader" | "follower",
): Promise<ActiveFault> {
  const { system, random, stopped } = arena;
  const { node: leader } = await findLeader(arena);
  const followers = shuffled(random, system.nodes.filter((node) => node !== leader));
  const behind = followers.splice(0, Math.floor(followers.length / 2));
  const majority = witness === "leader" ? [...followers, leader] : [leader, ...followers];
  const [absent, witnesses] = [majority.slice(0, behind.length), majority.slice(behind.length)];
  await Promise.all(behind.map((node) => system.kill(node)));
  await sleepUnlessAborted(BEHIND_MS, stopped);
  const returning = [...witnesses, ...behind];
  const detail = `a bare majority, after which ${nodeNames(returning).join(", ")} recover first`;
  const fault = await slowAndCut(arena, majority, detail);
  for (const node of returning) await system.restart(node);
  return { ...fault, deposed: absent[0] && { node: absent[0], isGuess: false } };
}

const POWER_CUT: Nemesis = {
  name: "power-cut",
  summary: "Simulates power loss, discarding unsynced writes and directory changes",
  needs: ["processes", "power"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [200, 1500] },
  inject: (arena) => cutPower(arena, pick(arena.random, CHOICES)),
};

/** Variants of `power-cut` with a fixed choice of targets. */
export const POWER_SINGLES: readonly Nemesis[] = CHOICES.map((choice) => ({
  ...POWER_CUT,
  name: `power-cut-${choice}`,
  summary: `Power loss, always of: ${choice}`,
  inject: (arena) => cutPower(arena, choice),
}));

/** Variants of `power-cut` that expose a follower or a leader that counts an unsynced write. */
export const POWER_QUORUMS: readonly Nemesis[] = [
  {
    ...POWER_CUT,
    name: "power-cut-failover",
    summary: "Power loss of a bare majority, of which only a follower returns for the election",
    inject: (arena) => cutBareMajority(arena, "follower"),
  },
  {
    ...POWER_CUT,
    name: "power-cut-comeback",
    summary: "Power loss of a bare majority, of which only the leader returns for the election",
    inject: (arena) => cutBareMajority(arena, "leader"),
  },
];

const FAILING_SYNC: Nemesis = {
  name: "failing-sync",
  summary: "Fails fsyncs: the node must exit, and loses its unsynced writes",
  needs: ["processes", "disks"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [200, 1500] },
  async inject(arena) {
    const machines = arena.system.machines!;
    const choice = pick(arena.random, CHOICES);
    const targets = await choose(arena, choice);
    const { ends } = arena.system;
    const before = ends.length;
    for (const node of targets) await machines.steer(node, { syncFails: true });
    const ended = () =>
      targets.filter(({ name }) => ends.slice(before).some(({ node }) => node === name));
    // An idle node survives until it next syncs the WAL's durable mark.
    await until("every target exits", EXIT_TIMEOUT_MS, () => {
      return arena.stopped() || ended().length === targets.length;
    }).catch(() => {});
    const count = ended().length;
    const made = await cut(arena, machines, targets, choice);
    return {
      ...made,
      verify: () => ({
        bit: count > 0,
        detail: `${count} of ${targets.length} exited`,
      }),
    };
  },
};

export const POWER_NEMESES: readonly Nemesis[] = [POWER_CUT, FAILING_SYNC];
