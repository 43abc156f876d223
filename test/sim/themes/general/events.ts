// Draws the faults of the theme `general` as a sequence of events. Nothing waits for the cluster to
// recover: gaps and durations are both shorter and longer than `--dead-after`, and some faults
// never end. An event strikes one machine, two, a zone or all, and each machine's fault is drawn
// separately. It may wait until the cluster reacts to an earlier event, and then strikes in the
// middle of that reaction. The last event may instead wait until the cluster is idle.

import { drawFault, drawLosingFault, type Fault, type Target } from "../../faults/faults.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import { FOREVER_MS } from "../../world/sim_node.ts";

/** The faults of one machine. A kind that is listed twice is drawn twice as often. */
const MACHINE_KINDS = [
  ...["crash", "crash", "power-cut", "stop", "pause", "isolate", "isolate", "sync-failure"],
  ...["destroy", "destroy", "destroy", "crash-loop", "reinstall", "readdress"],
  ...["slow-sync", "disk-full", "break-disk", "rot", "drain", "snapshot"],
] as const;
/** The faults of the cluster as a whole. */
const CLUSTER_KINDS = [
  ...["join", "join", "blackout", "blackout", "partition", "one-way", "refuse", "reset"],
  ...["bridge", "ring", "clog", "slow-link", "transfer", "wall-jump", "clock-rate"],
] as const;
const KINDS = [...MACHINE_KINDS, ...CLUSTER_KINDS];
export type Kind = typeof KINDS[number];
/** The kinds that change which machines exist, and that no other theme lets overlap. */
const LASTING_KINDS: readonly Kind[] = [
  ...["destroy", "destroy", "destroy", "crash", "crash", "crash-loop", "crash-loop"] as const,
  ...["isolate", "isolate", "blackout", "blackout", "readdress", "readdress"] as const,
  ...["break-disk", "break-disk", "reinstall", "reinstall", "reinstall", "join"] as const,
];
/** The possible faults of a machine when the power fails everywhere. */
const BLACKOUT_KINDS: readonly Kind[] = ["power-cut", "destroy", "readdress", "reinstall"];
/** The ways in which a new machine fails. */
const EARLY_KINDS: readonly Kind[] = ["destroy", "crash", "crash-loop", "break-disk", "isolate"];
/** The faults after which an autoscaling group starts another machine. */
const LOSING_KINDS: readonly Kind[] = ["destroy", "crash-loop", "break-disk"];
/** The faults to which the cluster reacts by moving replicas, without a machine being lost. */
const MOVING_KINDS: readonly Fault["kind"][] = ["join", "drain", "reinstall", "rot"];
/** The space that another program leaves on a disk, on both sides of each threshold. */
const FREE_KIB = [0, 20, 200, 600, 1200, 2000];
const CLOCK_ERRORS_MS = [-3_600_000, -3000, -3000, 3000, 3_600_000];
/** Time in which the machines that start with the founders join, and get their replicas. */
const GROWTH_MS = { base: 1500, perPartition: 300 };
/** Times in which an upgraded node stops and is down, and the pause before the next node. */
const UPGRADE_MS_MAX = { stop: 300, down: 200, pause: 1000 };
/** A later event often hides what an earlier event has broken, so most runs have few. */
const EVENT_COUNTS = [2, 2, 3, 3, 4, 5, 7, 10];

/** @param focus the kinds of events, instead of a random subset */
export function drawEvents(random: SeededRandom, options: SimOptions, focus?: readonly Kind[]) {
  const events = new Events(random, options, focus);
  for (let left = random.pick(EVENT_COUNTS); left > 0; left--) events.add();
  if (random.chance(0.3)) events.addAfterIdleness();
  events.addEarlyFailures();
  if (options.beginsOld) events.addRollingUpgrade();
  return events.finish();
}

class Events {
  readonly #random: SeededRandom;
  readonly #options: SimOptions;
  readonly #kinds: readonly Kind[];
  /** Probability that a lost machine gets a successor. */
  readonly #successorChance: number;
  /** Probability that an event waits for the cluster's reaction to an earlier event. */
  readonly #waitChance: number;
  /** Number of further machines that may be lost or wiped, apart from the early failures of new ones. */
  #lossesLeft: number;
  /** The reaction that the events so far will cause. */
  #reaction: Fault["awaits"];
  /** The only machine whose clock may be wrong. */
  readonly #skewed: number;
  /** The start time of each machine that has not been destroyed, oldest first. */
  readonly #startsMs = new Map<number, number>();
  readonly #faults: Fault[] = [];
  #lastKind: Kind | undefined;
  #launchedCount: number;
  #nowMs = 0;

  constructor(random: SeededRandom, options: SimOptions, focus: readonly Kind[] | undefined) {
    const { general, nodes, spares, readReplicas = 0, replication = 3 } = options;
    this.#random = random;
    this.#options = options;
    this.#launchedCount = nodes - spares;
    // Only a majority of correct clocks outvotes a wrong one.
    const outvotes = Math.min(this.#launchedCount, replication) >= 3 && !general!.bootOffsetMs;
    const all = KINDS.filter((kind) => outvotes || kind !== "wall-jump" && kind !== "clock-rate");
    const drawKinds = (kinds: readonly Kind[], lengths: readonly number[]) =>
      Array.from({ length: random.pick(lengths) }, () => random.pick(kinds));
    this.#kinds = focus ??
      [...drawKinds(LASTING_KINDS, [2, 2, 3, 4]), ...drawKinds(all, [0, 1, 2, 8])];
    this.#successorChance = random.pick([0, 0, 0.5, 1, 1]);
    this.#waitChance = random.pick([0, 0.6, 1]);
    // A cluster that has lost everything can show little.
    const tolerated = Math.max(1, this.#launchedCount - 1 >> 1);
    this.#lossesLeft = random.pick([tolerated, tolerated, tolerated, tolerated + 1, Infinity]);
    this.#skewed = random.int(this.#launchedCount);
    for (let i = 0; i < readReplicas; i++) this.#startsMs.set(nodes + i, 0);
    for (let i = 0; i < this.#launchedCount; i++) this.#startsMs.set(i, 0);
    // A small cluster has often grown since its first start.
    for (let i = this.#launchedCount; i < 3 && random.chance(0.85); i++) this.#launch(0);
    const growthMs = GROWTH_MS.base + GROWTH_MS.perPartition * options.partitions;
    if (this.#faults.length > 0) this.#nowMs = growthMs;
    this.#reaction = undefined;
    if (outvotes && random.chance(0.15)) this.#faults.push(this.#draw("wall-jump", 0, []));
    // The machines share a time server, so their clocks are corrected together.
    const correctedMs = general!.bootOffsetMs === 0 ? undefined : this.#drawMs();
    for (let node = 0; correctedMs !== undefined && node < nodes + readReplicas; node++) {
      this.#faults.push({ atMs: correctedMs, kind: "wall-jump", node, offsetMs: 0 });
    }
  }

  /** Draws a time on one of the scales at which the product reacts. */
  #drawMs(pacesMax = 1.5): number {
    const { paceMs } = this.#options.general!;
    const bounds = [0, 300, 1500, paceMs, pacesMax * paceMs];
    const scale = this.#random.int(bounds.length - 1);
    return Math.round(this.#random.between(bounds[scale], bounds[scale + 1]));
  }

  add(): void {
    const random = this.#random;
    const awaits = random.chance(this.#waitChance) ? this.#reaction : undefined;
    const gapMs = this.#drawMs();
    // After a longer gap, the reaction would be over.
    this.#nowMs += 1 + (awaits ? gapMs % (this.#options.general!.paceMs / 2) : gapMs);
    this.#reaction = undefined;
    const atMs = this.#nowMs;
    const running = [...this.#startsMs].filter(([, ms]) => ms <= atMs).map(([node]) => node);
    // The cause of a failure often strikes again.
    const kind = this.#lastKind = awaits && this.#lastKind && random.chance(0.5)
      ? this.#lastKind
      : random.pick(this.#kinds);
    if (kind === "join" || running.length === 0) return this.#launch(atMs);
    const fates = kind === "blackout"
      ? running.map((node) => [node, this.#drawBlackoutFate()] as const)
      : this.#drawVictims(running, kind).map((node) => [node, kind] as const);
    for (const [node, fate] of fates) {
      const losesData = LOSING_KINDS.includes(fate) || fate === "reinstall";
      const isSpared = losesData && this.#lossesLeft-- <= 0;
      const fault = this.#draw(isSpared ? "crash" : fate, node, running);
      this.#faults.push({ ...fault, ...awaits && { awaits } });
      if (MOVING_KINDS.includes(fault.kind)) this.#reaction ??= "move";
      if (!LOSING_KINDS.includes(fault.kind as Kind)) continue;
      if (fault.kind === "destroy" && typeof node === "number") this.#startsMs.delete(node);
      if (random.chance(this.#successorChance)) this.#launch(atMs + this.#drawMs());
      const { deadAfterMs, general, replication = 3 } = this.#options;
      const hasTarget = running.length > replication;
      if (hasTarget && deadAfterMs <= general!.paceMs) this.#reaction = "repair";
    }
  }

  /** Changes the leaders of a cluster that has been idle, which shows what only they knew. */
  addAfterIdleness(): void {
    const random = this.#random;
    this.#nowMs += 1 + this.#drawMs();
    const running = [...this.#startsMs].filter(([, ms]) => ms <= this.#nowMs).map(([node]) => node);
    if (running.length === 0) return;
    const kind = random.pick(["transfer", "stop", "power-cut"] as const);
    for (const node of kind === "power-cut" ? running : this.#drawVictims(running, kind)) {
      this.#faults.push({ ...this.#draw(kind, node, running, 2000), awaits: "idleness" });
    }
  }

  /** Lets some new machines fail soon after their start, regardless of other events. */
  addEarlyFailures(): void {
    const [random, endMs] = [this.#random, this.#nowMs];
    const chance = random.pick([0, 0.5, 0.8]);
    for (const fault of [...this.#faults]) {
      if (fault.kind !== "join" || fault.atMs === 0 || !random.chance(chance)) continue;
      this.#nowMs = fault.atMs +
        Math.round(random.between(0.05, 0.8) * this.#options.general!.paceMs);
      this.#faults.push(this.#draw(random.pick(EARLY_KINDS), fault.node, []));
    }
    this.#nowMs = endMs;
  }

  /** Restarts the founders one at a time with the new version, regardless of other events. */
  addRollingUpgrade(): void {
    const { nodes, spares } = this.#options;
    let atMs = this.#drawMs(1);
    for (let node = 0; node < nodes - spares; node++) {
      const downMs = this.#random.int(UPGRADE_MS_MAX.down);
      this.#faults.push({ atMs, kind: "upgrade", node, downMs });
      atMs += downMs + UPGRADE_MS_MAX.stop + this.#random.int(UPGRADE_MS_MAX.pause);
    }
  }

  #drawBlackoutFate(): Kind {
    const kind = this.#random.pick(this.#kinds);
    return BLACKOUT_KINDS.includes(kind) ? kind : "power-cut";
  }

  #drawVictims(running: readonly number[], kind: Kind): Target[] {
    const random = this.#random;
    const { general, nodes, partitions, spares } = this.#options;
    const newest = running.at(-1)!;
    // New machines fail more often than others, and so does the oldest.
    const isNew = newest >= nodes - spares && newest < nodes;
    const oldest = Math.min(...running);
    const first = random.pick([
      random.pick(running),
      oldest,
      isNew ? newest : random.pick(running),
    ]);
    if (!(MACHINE_KINDS as readonly Kind[]).includes(kind)) return [first];
    if (random.chance(running.length < 5 ? 0.75 : 0.5) || running.length < 3) {
      const isLeader = random.chance(0.3) && kind !== "rot" && kind !== "drain";
      return [isLeader ? { leaderOf: random.int(partitions + 1) } : first];
    }
    const { zone } = general!.machines[first];
    if (zone === undefined) return [first, random.pick(running.filter((node) => node !== first))];
    return running.filter((node) => general!.machines[node].zone === zone);
  }

  #launch(atMs: number): void {
    if (this.#launchedCount === this.#options.nodes) return;
    const node = this.#launchedCount++;
    this.#startsMs.set(node, atMs);
    this.#faults.push({ atMs, kind: "join", node });
    this.#reaction ??= "move";
  }

  #draw(kind: Kind, node: Target, running: readonly number[], durationMsMax = Infinity): Fault {
    const [random, atMs] = [this.#random, this.#nowMs];
    const durationMs = 20 + this.#drawMs(3) % durationMsMax;
    const { nodes, partitions } = this.#options;
    const downMs = durationMs;
    switch (kind) {
      case "destroy":
        return { atMs, kind, node, silent: random.chance(0.4) };
      case "crash-loop": {
        const hangs = random.chance(0.5);
        // A machine that works for most of the time is not replaced.
        const lifeMs = 50 + random.int(hangs ? 2000 : 1000);
        const loop = { lifeMs, downMs: (hangs ? 50 : lifeMs) + random.int(1500), hangs };
        return {
          atMs,
          kind,
          node,
          ...loop,
          durationMs: random.chance(0.7) ? FOREVER_MS : durationMs,
        };
      }
      case "break-disk":
        return { atMs, kind, node, how: random.pick(["full", "full", "hung"] as const) };
      case "readdress":
        return { atMs, kind, node, downMs, reuses: random.chance(0.7) };
      case "reinstall":
        return { atMs, kind, node, downMs };
      case "disk-full":
        return { atMs, kind, node, freeBytes: 1024 * random.pick(FREE_KIB), durationMs };
      case "rot":
        return drawLosingFault(random, kind, atMs, node as number);
      case "drain":
        return { atMs, kind, node: node as number, durationMs };
      case "wall-jump":
        return { atMs, kind, node: this.#skewed, offsetMs: random.pick([0, ...CLOCK_ERRORS_MS]) };
      case "clock-rate":
        return { atMs, kind, node: this.#skewed, rate: random.pick([0.9, 1.1]) };
      case "partition":
        return { atMs, kind, left: running.filter(() => random.chance(0.5)), durationMs };
      case "join":
      case "blackout":
        throw new RangeError(`${kind} is an event, not a fault`);
      default: {
        const scene = {
          nodes: Math.max(2, Math.min(nodes, this.#launchedCount)),
          partitions,
          skewed: 0,
        };
        const fault = drawFault(random, kind, atMs, scene);
        const times = "downMs" in fault ? { downMs } : "durationMs" in fault ? { durationMs } : {};
        return { ...fault, ...times, ..."node" in fault && kind !== "bridge" && { node } } as Fault;
      }
    }
  }

  finish(): { faults: Fault[]; durationMs: number } {
    const faults = this.#faults;
    const lastMs = Math.max(this.#nowMs, ...faults.map(({ atMs }) => atMs));
    return { faults, durationMs: lastMs + 500 + this.#drawMs() };
  }
}
