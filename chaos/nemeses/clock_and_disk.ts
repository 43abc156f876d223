// Clock and disk nemeses: clock jumps, drift and strobing, and full or slow disks.

import { markOnset } from "../base/fault_onset.ts";
import { between, pick } from "../base/random.ts";
import type {
  ActiveFault,
  FaultEffect,
  MachineChange,
  MachineCounters,
  MachineSettings,
  Nemesis,
  NemesisContext,
  Random,
  SystemNode,
} from "../types.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import { combineEffects } from "./evidence.ts";
import { between as linksBetween, injectLinkFault } from "./network_partitions.ts";
import { CHOICES, choose, findLeader, nodeNames } from "./targets.ts";

const DAY_MS = 86_400_000;
const STROBE_MS = 250;
const REWIND_MS = 60_000;
/** Minimum clock error for a clock fault to count as effective. */
const CLOCK_ERROR_MS_MIN = 30;

/** Returns the change that clears `settings`. */
function undone(settings: MachineSettings): MachineChange {
  return Object.fromEntries(Object.keys(settings).map((name) => [name, undefined]));
}

/** Applies settings to the targets until healed. `describeEffect` describes the observed effect, if any. */
async function injectMachineFault(
  { system }: NemesisContext,
  targets: readonly SystemNode[],
  settings: (node: SystemNode) => MachineSettings,
  detail: string,
  describeEffect: (now: MachineCounters, before: MachineCounters) => string | undefined,
): Promise<ActiveFault> {
  const machines = system.machines!;
  const before = await Promise.all(targets.map((node) => machines.counters(node)));
  markOnset();
  for (const node of targets) await machines.steer(node, settings(node));
  return {
    targets: nodeNames(targets),
    detail,
    ...(describeEffect === describeClockError &&
      { clocks: Object.fromEntries(targets.map((node) => [node.name, settings(node)])) }),
    async verify(): Promise<FaultEffect> {
      const now = await Promise.all(targets.map((node) => machines.counters(node)));
      const said = now.flatMap((counters, i) => describeEffect(counters, before[i]!) ?? []);
      return { bit: said.length > 0, detail: said.join(", ") };
    },
    async heal() {
      for (const node of targets) await machines.steer(node, undone(settings(node)));
    },
  };
}

/** Describes an error of the clock, unless the clock had that error before the fault. */
function describeClockError(
  { wallErrorMs }: MachineCounters,
  before: MachineCounters,
): string | undefined {
  const off = [0, before.wallErrorMs].every((ms) =>
    Math.abs(wallErrorMs - ms) >= CLOCK_ERROR_MS_MIN
  );
  return off ? `a clock is off by ${(wallErrorMs / 1000).toFixed(2)} s` : undefined;
}

/** Draws a jump of 0.1 to 1 s, 1 to 60 s, or one day, but at least `leastMs`, in either direction. */
function jumpMs(random: Random, leastMs = 0): number {
  const range = pick(random, [[100, 1000], [1000, 60_000], [DAY_MS, DAY_MS]] as const);
  return Math.round((random() < 0.5 ? -1 : 1) * Math.max(leastMs, between(random, range)));
}

const CLOCK_JUMP: Nemesis = {
  name: "clock-jump",
  summary: "Moves wall clocks forwards or backwards by up to a day",
  needs: ["clocks"],
  layer: "machines",
  pace: { quietMs: [500, 1500], faultMs: [1000, 3000] },
  async inject(arena) {
    const targets = await choose(arena, pick(arena.random, CHOICES));
    // One jump is large enough to verify.
    const { visibleClockErrorMs } = arena.system.machines!;
    const jumps = new Map(
      targets.map(({ name }, i) => [name, jumpMs(arena.random, i === 0 ? visibleClockErrorMs : 0)]),
    );
    const settings = ({ name }: SystemNode) => ({ wallOffsetMs: jumps.get(name)! });
    const detail = targets.map(({ name }) => `${name} ${jumps.get(name)} ms`).join(", ");
    return await injectMachineFault(arena, targets, settings, detail, describeClockError);
  },
};

/** Outlasts the elections and restarts that other nemeses cause. */
export const CLOCK_SKEW: Nemesis = {
  name: "clock-skew",
  summary: "Keeps the wall clock of the first leader wrong, by an hour or a day, for the whole run",
  needs: ["clocks"],
  layer: "machines",
  pace: { quietMs: [100, 300], faultMs: [DAY_MS, DAY_MS] },
  async inject(arena) {
    const targets = await choose(arena, "leader");
    const wallOffsetMs = pick(arena.random, [-DAY_MS, -DAY_MS / 24, DAY_MS / 24, DAY_MS]);
    const detail = `${targets[0]!.name} ${wallOffsetMs} ms`;
    const settings = () => ({ wallOffsetMs });
    const fault = await injectMachineFault(arena, targets, settings, detail, describeClockError);
    // The node may be down when the run ends.
    const atStart = await fault.verify();
    return { ...fault, verify: () => atStart.bit ? atStart : fault.verify() };
  },
};

/** Exposes a leader lease on the wall clock, which then outlasts the election of a successor. */
export const CLOCK_REWIND: Nemesis = {
  name: "clock-rewind",
  summary: "Isolates the leader, and then moves its wall clock back by a minute",
  needs: ["clocks", "links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1500, 4000] },
  async inject(arena) {
    const deposed = await findLeader(arena);
    const { name } = deposed.node;
    const others = nodeNames(arena.system.nodes).filter((other) => other !== name);
    const detail = `${name} is isolated, ${-REWIND_MS} ms`;
    // The cut comes first, because the leader must not renew its lease by the wrong clock.
    const links = linksBetween([name], others);
    const cut = await injectLinkFault(arena, links, { kind: "blackhole" }, detail);
    if (cut === undefined) return undefined;
    const settings = () => ({ wallOffsetMs: -REWIND_MS });
    const jump = await injectMachineFault(
      arena,
      [deposed.node],
      settings,
      detail,
      describeClockError,
    );
    return {
      ...jump,
      deposed,
      verify: async () => combineEffects(await cut.verify(), await jump.verify()),
      async heal() {
        await cut.heal();
        await jump.heal();
      },
    };
  },
};

const CLOCK_DRIFT: Nemesis = {
  name: "clock-drift",
  summary: "Runs wall and monotonic clocks at half to double speed",
  needs: ["clocks"],
  layer: "machines",
  pace: { quietMs: [500, 1500], faultMs: [1500, 4000] },
  async inject(arena) {
    const targets = await choose(arena, pick(arena.random, CHOICES));
    const rates = new Map(
      targets.map(({ name }) => [name, pick(arena.random, [0.5, 0.8, 1.25, 2])]),
    );
    const settings = ({ name }: SystemNode) => ({ clockRate: rates.get(name)! });
    const detail = targets.map(({ name }) => `${name} x${rates.get(name)}`).join(", ");
    return await injectMachineFault(arena, targets, settings, detail, describeClockError);
  },
};

const CLOCK_STROBE: Nemesis = {
  name: "clock-strobe",
  summary: "Moves wall clocks back and forth several times per second",
  needs: ["clocks"],
  layer: "machines",
  pace: { quietMs: [500, 1500], faultMs: [1500, 3000] },
  async inject(arena) {
    const machines = arena.system.machines!;
    const targets = await choose(arena, pick(arena.random, CHOICES));
    const wallOffsetMs = jumpMs(arena.random);
    const made = await injectMachineFault(
      arena,
      targets,
      () => ({ wallOffsetMs }),
      `${wallOffsetMs} ms and back`,
      describeClockError,
    );
    let healed = false;
    let seen: FaultEffect = { bit: false, detail: "" };
    const strobe = (async () => {
      for (let away = true; !healed; away = !away) {
        if (away) seen = await made.verify();
        await sleepUnlessAborted(STROBE_MS, () => healed);
        for (const node of targets) {
          if (!healed) {
            await machines.steer(node, { wallOffsetMs: away ? undefined : wallOffsetMs });
          }
        }
      }
    })();
    // `heal` awaits this promise and reports its error.
    strobe.catch(() => {});
    return {
      ...made,
      verify: () => seen,
      async heal() {
        healed = true;
        await strobe;
        await made.heal();
      },
    };
  },
};

const FULL_DISK: Nemesis = {
  name: "full-disk",
  summary: "Fills the disk of one node, a minority, a majority, all nodes, or the leader",
  needs: ["space"],
  layer: "machines",
  pace: { quietMs: [500, 1500], faultMs: [1500, 3000] },
  async inject(arena) {
    const choice = pick(arena.random, CHOICES);
    const targets = await choose(arena, choice);
    return await injectMachineFault(
      arena,
      targets,
      () => ({ quotaBytes: 0 }),
      choice,
      (now, before) => {
        const times = now.noSpaceErrors - before.noSpaceErrors;
        return times > 0 ? `${times} out-of-space errors` : undefined;
      },
    );
  },
};

const SLOW_DISK: Nemesis = {
  name: "slow-disk",
  summary: "Delays every fsync by 20 to 500 ms",
  needs: ["disks"],
  layer: "machines",
  pace: { quietMs: [500, 1500], faultMs: [1500, 4000] },
  async inject(arena) {
    const choice = pick(arena.random, CHOICES);
    const syncDelayMs = Math.round(between(arena.random, [20, 500]));
    const targets = await choose(arena, choice);
    const detail = `${choice}, ${syncDelayMs} ms`;
    return await injectMachineFault(
      arena,
      targets,
      () => ({ syncDelayMs }),
      detail,
      (now, before) => {
        const times = now.delayedSyncs - before.delayedSyncs;
        return times > 0 ? `${times} delayed fsyncs` : undefined;
      },
    );
  },
};

export const MACHINE_NEMESES: readonly Nemesis[] = [
  CLOCK_JUMP,
  CLOCK_DRIFT,
  CLOCK_STROBE,
  FULL_DISK,
  SLOW_DISK,
];
