// Nemeses that lose unsynced writes: power loss and fsync failure. A node must exit when an fsync
// fails, because the data that it covered may be lost (invariant: failed-sync-is-fatal).

import { markOnset } from "../base/fault_onset.ts";
import { pick } from "../base/random.ts";
import type {
  ActiveFault,
  FaultEffect,
  Machines,
  Nemesis,
  NemesisContext,
  PowerCutLoss,
  SystemNode,
} from "../types.ts";
import { until } from "../../scripts/support/wait.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { crashBareMajority } from "./bare_majority.ts";
import { combineEffects } from "./evidence.ts";
import { type Choice, CHOICES, choose, findLeader, nodeNames } from "./targets.ts";

/** Fsync delay before the power cut, so that unsynced writes accumulate. */
const SLOW_SYNC_MS = 60;
const SLOW_FOR_MS = 150;

/** Time in which the last replies of a crashed node turn into acknowledgements to the clients. */
const REPLY_MS = 50;
const EXIT_TIMEOUT_MS = 5000;
const CATCH_UP_TIMEOUT_MS = 20_000;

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

/** Cuts the power of `targets`, the first by `headStartMs` earlier, and clears their fsync faults. */
async function cut(
  { system, random }: NemesisContext,
  machines: Machines,
  targets: readonly SystemNode[],
  detail: string,
  headStartMs = 0,
): Promise<ActiveFault> {
  // Cut all nodes concurrently, so that none has time to react to the loss of another.
  const cuts = targets.map(async (node, i) => {
    if (i > 0 && headStartMs > 0) await sleep(headStartMs);
    return await machines.cutPower(node, random);
  });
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

async function slowSyncs(
  { system }: NemesisContext,
  targets: readonly SystemNode[],
): Promise<void> {
  markOnset();
  for (const node of targets) await system.machines!.steer(node, { syncDelayMs: SLOW_SYNC_MS });
}

async function cutPower(arena: NemesisContext, choice: Choice): Promise<ActiveFault> {
  const targets = await choose(arena, choice);
  await slowSyncs(arena, targets);
  await sleepUnlessAborted(SLOW_FOR_MS, arena.stopped);
  return await cut(arena, arena.system.machines!, targets, choice);
}

/** Cuts the power of a bare majority, of which only a node with `role` returns. */
async function cutBareMajority(
  arena: NemesisContext,
  role: "leader" | "follower",
): Promise<ActiveFault> {
  const { system, random } = arena;
  const { node: leader } = await findLeader(arena);
  const followers = system.nodes.filter((node) => node !== leader);
  const witness = role === "leader" || followers.length === 0 ? leader : pick(random, followers);
  return await crashBareMajority(arena, {
    leader,
    witness,
    prepare: () => slowSyncs(arena, [witness]),
    crash: (majority, detail) => cut(arena, system.machines!, majority, detail, REPLY_MS),
  });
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

/** Stops `follower` until the others have compacted their logs, then waits for it to catch up. */
async function leaveBehindSnapshot(
  { system, stopped }: NemesisContext,
  leader: SystemNode,
  follower: SystemNode,
): Promise<FaultEffect> {
  const { fillLog, countReceived } = system.snapshots!;
  await system.kill(follower);
  const missed = await fillLog(leader, stopped);
  const count = () => countReceived?.(follower).catch(() => 0) ?? 0;
  const before = await count();
  await system.restart(follower);
  if (!missed.bit) return missed;
  if (countReceived === undefined) {
    const bit = await system.ready(CATCH_UP_TIMEOUT_MS).then(() => true, () => false);
    return combineEffects(missed, { bit, detail: bit ? "it caught up" : "it did not catch up" });
  }
  const hasReceived = async () => await count() > before;
  await until("a snapshot", CATCH_UP_TIMEOUT_MS, async () => stopped() || await hasReceived())
    .catch(() => {});
  const bit = await hasReceived();
  return combineEffects(missed, { bit, detail: `it received ${bit ? "a" : "no"} snapshot` });
}

/** Exposes a follower that relies on a received snapshot before that is durable. */
export const POWER_CUT_SNAPSHOT: Nemesis = {
  ...POWER_CUT,
  name: "power-cut-snapshot",
  summary: "Power loss of all nodes, just after a follower has caught up from a snapshot",
  needs: ["processes", "power", "snapshots"],
  turnMs: 60_000,
  async inject(arena) {
    const { node: leader } = await findLeader(arena);
    const followers = arena.system.nodes.filter((node) => node !== leader);
    // The others must remain a majority.
    if (followers.length < 2) return undefined;
    const follower = pick(arena.random, followers);
    const caughtUp = await leaveBehindSnapshot(arena, leader, follower);
    const fault = await cutPower(arena, "all");
    return {
      ...fault,
      detail: `all, after ${follower.name} was stopped`,
      verify: async () => combineEffects(caughtUp, await fault.verify()),
    };
  },
};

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
    markOnset();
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
