// Process nemeses: kill, pause, rolling restart and swizzle. A kill preserves unsynced writes in
// the page cache; see `power.ts` for faults that lose them.

import { pick, shuffled } from "../base/random.ts";
import type { ActiveFault, FaultEffect, Nemesis, NemesisContext, SystemNode } from "../types.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import { killNodes, pauseNodes } from "./evidence.ts";
import { type Choice, CHOICES, choose, findLeader, nodeNames } from "./targets.ts";

const TERMINATE_TIMEOUT_MS = 15_000;
const READY_TIMEOUT_MS = 30_000;
/**
 * Probability of not waiting for restarted nodes, so that the next fault can hit them during
 * startup.
 */
const AGAIN_AT_ONCE = 0.25;
const BEGIN_TIMEOUT_MS = 10_000;
/** Maximum delay between two nodes in a staggered fault. */
const STAGGER_MS = 400;

/** Starts those of `nodes` that are not running. */
async function restartAll(arena: NemesisContext, nodes: readonly SystemNode[]): Promise<void> {
  for (const node of nodes) await arena.system.restart(node);
}

function killed(
  arena: NemesisContext,
  choice: string,
  targets: readonly SystemNode[],
  effect: FaultEffect,
): ActiveFault {
  return {
    targets: nodeNames(targets),
    detail: choice,
    stopsTargets: true,
    verify: () => effect,
    async heal() {
      await restartAll(arena, targets);
      if (arena.stopped() || arena.random() < AGAIN_AT_ONCE) return;
      await arena.system.ready(BEGIN_TIMEOUT_MS).catch(() => {});
    },
  };
}

function paused(
  { system }: NemesisContext,
  choice: string,
  targets: readonly SystemNode[],
  effect: FaultEffect,
): ActiveFault {
  return {
    targets: nodeNames(targets),
    detail: choice,
    stopsTargets: true,
    verify: () => effect,
    heal: () => {
      for (const node of targets) system.resume(node);
    },
  };
}

async function kill(arena: NemesisContext, choice: Choice): Promise<ActiveFault> {
  const deposed = choice === "leader" ? await findLeader(arena) : undefined;
  const targets = deposed ? [deposed.node] : await choose(arena, choice);
  return { ...killed(arena, choice, targets, await killNodes(arena.system, targets)), deposed };
}

async function pause(arena: NemesisContext, choice: Choice): Promise<ActiveFault> {
  const deposed = choice === "leader" ? await findLeader(arena) : undefined;
  const targets = deposed ? [deposed.node] : await choose(arena, choice);
  return { ...paused(arena, choice, targets, await pauseNodes(arena.system, targets)), deposed };
}

const KILL: Nemesis = {
  name: "kill",
  summary: "SIGKILL to one node, a minority, a majority, all, or the leader",
  needs: ["processes"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [500, 2500] },
  inject: (arena) => kill(arena, pick(arena.random, CHOICES)),
};

const PAUSE: Nemesis = {
  name: "pause",
  summary: "SIGSTOP to one node, a minority, a majority, all, or the leader",
  needs: ["pauses"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [500, 3000] },
  inject: (arena) => pause(arena, pick(arena.random, CHOICES)),
};

/** Variants of `kill` and `pause` with a fixed choice of targets. */
export const PROCESS_SINGLES: readonly Nemesis[] = CHOICES.flatMap((choice) => [
  {
    ...KILL,
    name: `kill-${choice}`,
    summary: `SIGKILL, always to: ${choice}`,
    inject: (arena: NemesisContext) => kill(arena, choice),
  },
  {
    ...PAUSE,
    name: `pause-${choice}`,
    summary: `SIGSTOP, always to: ${choice}`,
    inject: (arena: NemesisContext) => pause(arena, choice),
  },
]);

const RESTART: Nemesis = {
  name: "restart",
  summary: "Rolling restart with SIGTERM, one node at a time",
  needs: ["processes", "graceful-stop"],
  layer: "nodes",
  pace: { quietMs: [500, 1500], faultMs: [0, 0] },
  async inject(arena) {
    const { system, random } = arena;
    const targets = shuffled(random, system.nodes);
    const codes: number[] = [];
    for (const node of targets) {
      if (codes.length > 0 && arena.stopped()) break;
      // A node that had already exited has not shut down now, whatever its last exit code.
      const wasRunning = node.running;
      const code = await system.terminate(node, TERMINATE_TIMEOUT_MS);
      codes.push(wasRunning ? code : -1);
      await system.restart(node);
      await system.ready(READY_TIMEOUT_MS);
    }
    const clean = codes.filter((code) => code === 0).length;
    return {
      targets: nodeNames(targets.slice(0, codes.length)),
      detail: "rolling",
      verify: () => ({
        bit: clean === codes.length,
        detail: `${clean} of ${codes.length} shutdowns were clean`,
      }),
      heal: () => restartAll(arena, targets),
    };
  },
};

const SWIZZLE: Nemesis = {
  name: "swizzle",
  summary: "Pauses or kills nodes one by one, then recovers them in a different order",
  needs: ["processes"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [300, 1500] },
  async inject(arena) {
    const { system, random, stopped } = arena;
    const pauses = random() < 0.5;
    const count = 2 + Math.floor(random() * (system.nodes.length - 1));
    const targets = shuffled(random, system.nodes).slice(0, count);
    const effects: FaultEffect[] = [];
    for (const node of targets) {
      effects.push(await (pauses ? pauseNodes : killNodes)(system, [node]));
      await sleepUnlessAborted(random() * STAGGER_MS, stopped);
    }
    const hits = effects.filter(({ bit }) => bit).length;
    const effect = { bit: hits > 0, detail: `${hits} processes were stopped` };
    const made = pauses
      ? paused(arena, "pause", targets, effect)
      : killed(arena, "kill", targets, effect);
    return {
      ...made,
      async heal() {
        for (const node of shuffled(random, targets)) {
          if (pauses) system.resume(node);
          else await system.restart(node);
          await sleepUnlessAborted(random() * STAGGER_MS, stopped);
        }
      },
    };
  },
};

export const PROCESS_NEMESES: readonly Nemesis[] = [KILL, PAUSE, RESTART, SWIZZLE];
