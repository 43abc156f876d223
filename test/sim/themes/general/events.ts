// Draws the faults of the theme `general` as a sequence of events. Nothing waits for the cluster to
// recover: gaps and durations are both shorter and longer than `--dead-after`, and some faults never
// end. An event strikes one machine, two, a zone or all, and each of them meets its own fate.

import { drawFault, drawLosingFault, type Fault, type Target } from "../../faults.ts";
import type { SeededRandom } from "../../random.ts";
import type { SimOptions } from "../../schedule.ts";
import { FOREVER_MS } from "../../sim_node.ts";

/** The faults of one machine. A kind that is listed twice is drawn twice as often. */
const MACHINE_KINDS = [
  ...["crash", "crash", "power-cut", "stop", "pause", "isolate", "isolate", "sync-failure"],
  ...["destroy", "destroy", "destroy", "crash-loop", "reinstall", "readdress"],
  ...["slow-sync", "disk-full", "break-disk", "rot", "drain"],
] as const;
/** The faults of the cluster as a whole. */
const CLUSTER_KINDS = [
  ...["join", "join", "blackout", "blackout", "partition", "one-way", "refuse", "reset"],
  ...["transfer", "wall-jump", "clock-rate"],
] as const;
const KINDS = [...MACHINE_KINDS, ...CLUSTER_KINDS];
type Kind = typeof KINDS[number];
/** The kinds that change which machines exist, and that no other theme lets overlap. */
const LASTING_KINDS: readonly Kind[] = [
  ...["destroy", "destroy", "destroy", "crash", "crash-loop", "break-disk", "isolate"] as const,
  ...["blackout", "blackout", "readdress", "readdress", "reinstall", "join"] as const,
];
/** The fates of a machine when the power fails everywhere. */
const BLACKOUT_KINDS: readonly Kind[] = ["power-cut", "destroy", "readdress", "reinstall"];
/** The ways in which a new machine fails. */
const EARLY_KINDS: readonly Kind[] = ["destroy", "crash", "crash-loop", "break-disk", "isolate"];
/** The faults after which an autoscaling group starts another machine. */
const LOSING_KINDS: readonly Fault["kind"][] = ["destroy", "crash-loop", "break-disk"];
/** Time that a founder with a new disk needs to ask whether its cluster exists. */
const INQUIRY_MS = 300;
/** Time in which the machines that start with the founders join. */
const GROWTH_MS = 3000;

export function drawEvents(random: SeededRandom, options: SimOptions) {
  const events = new Events(random, options);
  for (let left = 3 + random.int(8); left > 0; left--) events.add();
  events.addEarlyFailures();
  return events.finish();
}

class Events {
  readonly #random: SeededRandom;
  readonly #options: SimOptions;
  readonly #kinds: readonly Kind[];
  /** Probability that a lost machine gets a successor. */
  readonly #successorChance: number;
  /** The only machine whose clock may be wrong. */
  readonly #skewed: number;
  /** The start time of each machine that has not been destroyed, oldest first. */
  readonly #startsMs = new Map<number, number>();
  readonly #faults: Fault[] = [];
  #launchedCount: number;
  #nowMs = 0;

  constructor(random: SeededRandom, options: SimOptions) {
    const { general, nodes, spares, readReplicas = 0, replication = 3 } = options;
    this.#random = random;
    this.#options = options;
    this.#launchedCount = nodes - spares;
    // Only a majority of correct clocks outvotes a wrong one.
    const outvotes = Math.min(this.#launchedCount, replication) >= 3 && !general!.bootOffsetMs;
    const all = KINDS.filter((kind) => outvotes || kind !== "wall-jump" && kind !== "clock-rate");
    const drawKinds = (kinds: readonly Kind[], lengths: readonly number[]) =>
      Array.from({ length: random.pick(lengths) }, () => random.pick(kinds));
    this.#kinds = [...drawKinds(LASTING_KINDS, [1, 2, 2, 3]), ...drawKinds(all, [0, 1, 2, 8])];
    this.#successorChance = random.pick([0, 0.5, 1, 1]);
    this.#skewed = random.int(this.#launchedCount);
    for (let i = 0; i < readReplicas; i++) this.#startsMs.set(nodes + i, 0);
    for (let i = 0; i < this.#launchedCount; i++) this.#startsMs.set(i, 0);
    // A small cluster has often grown since its first start.
    for (let i = this.#launchedCount; i < 3 && random.chance(0.85); i++) this.#launch(0);
    if (this.#faults.length > 0) this.#nowMs = GROWTH_MS;
    // The machines share a time server, so their clocks are corrected together.
    const correctedMs = general!.bootOffsetMs === 0 ? undefined : this.#drawMs();
    for (let node = 0; correctedMs !== undefined && node < nodes + readReplicas; node++) {
      this.#faults.push({ atMs: correctedMs, kind: "wall-jump", node, offsetMs: 0 });
    }
  }

  /** Draws a time on one of the scales at which the product reacts. */
  #drawMs(deadAftersMax = 1.5): number {
    const { deadAfterMs } = this.#options;
    const bounds = [0, 300, 1500, deadAfterMs, deadAftersMax * deadAfterMs];
    const scale = this.#random.int(bounds.length - 1);
    return Math.round(this.#random.between(bounds[scale], bounds[scale + 1]));
  }

  add(): void {
    const random = this.#random;
    this.#nowMs += this.#drawMs();
    const atMs = this.#nowMs;
    const running = [...this.#startsMs].filter(([, ms]) => ms <= atMs).map(([node]) => node);
    const kind = random.pick(this.#kinds);
    if (kind === "join" || running.length === 0) return this.#launch(atMs);
    const awaitsMove = random.chance(0.3);
    const fates = kind === "blackout"
      ? running.map((node) => [node, this.#drawBlackoutFate()] as const)
      : this.#drawVictims(running, kind).map((node) => [node, kind] as const);
    for (const [node, fate] of fates) {
      const fault = this.#draw(fate, node, running);
      this.#faults.push({ ...fault, ...awaitsMove && { awaitsMove } });
      if (fault.kind === "destroy" && typeof node === "number") this.#startsMs.delete(node);
      if (LOSING_KINDS.includes(fault.kind) && random.chance(this.#successorChance)) {
        this.#launch(atMs + this.#drawMs());
      }
    }
  }

  /** Lets some new machines fail soon after their start, whatever else happens meanwhile. */
  addEarlyFailures(): void {
    const [random, endMs] = [this.#random, this.#nowMs];
    const chance = random.pick([0, 0.5, 0.8]);
    for (const fault of [...this.#faults]) {
      if (fault.kind !== "join" || fault.atMs === 0 || !random.chance(chance)) continue;
      this.#nowMs = fault.atMs + Math.round(random.between(0.05, 0.8) * this.#options.deadAfterMs);
      this.#faults.push(this.#draw(random.pick(EARLY_KINDS), fault.node, []));
    }
    this.#nowMs = endMs;
  }

  #drawBlackoutFate(): Kind {
    const kind = this.#random.pick(this.#kinds);
    return BLACKOUT_KINDS.includes(kind) ? kind : "power-cut";
  }

  #drawVictims(running: readonly number[], kind: Kind): Target[] {
    const random = this.#random;
    const { general, nodes, partitions, spares } = this.#options;
    const newest = running.at(-1)!;
    // New machines fail more often than old ones.
    const isNew = newest >= nodes - spares && newest < nodes;
    const first = isNew && random.chance(0.5) ? newest : random.pick(running);
    if (!(MACHINE_KINDS as readonly Kind[]).includes(kind)) return [first];
    if (random.chance(0.6) || running.length < 3) {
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
  }

  #draw(kind: Kind, node: Target, running: readonly number[]): Fault {
    const [random, atMs, durationMs] = [this.#random, this.#nowMs, 20 + this.#drawMs(3)];
    const { nodes, partitions } = this.#options;
    const downMs = durationMs;
    switch (kind) {
      case "destroy":
        return { atMs, kind, node, silent: random.chance(0.4) };
      case "crash-loop": {
        const hangs = random.chance(0.6);
        const loop = { lifeMs: 50 + random.int(2000), downMs: 50 + random.int(1500), hangs };
        return {
          atMs,
          kind,
          node,
          ...loop,
          durationMs: random.chance(0.6) ? FOREVER_MS : durationMs,
        };
      }
      case "break-disk":
        return { atMs, kind, node, how: random.pick(["full", "hung"] as const) };
      case "readdress":
        return { atMs, kind, node, downMs, reuses: random.chance(0.7) };
      case "reinstall":
        return { atMs, kind, node, downMs, keepsFlags: true };
      case "rot":
        return drawLosingFault(random, kind, atMs, node as number);
      case "drain":
        return { atMs, kind, node: node as number, durationMs };
      case "wall-jump": {
        const offsetMs = random.pick([-3_600_000, -3000, -3000, 0, 3000, 3_600_000]);
        return { atMs, kind, node: this.#skewed, offsetMs };
      }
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
        return { ...fault, ...times, ..."node" in fault && { node } } as Fault;
      }
    }
  }

  finish(): { faults: Fault[]; durationMs: number } {
    const faults = this.#faults.map((fault): Fault => {
      if (fault.kind !== "reinstall") return fault;
      // If another fault interrupts its inquiry, a founder cannot know that its cluster exists.
      const findLatestMs = ({ atMs, awaitsMove }: Fault) =>
        atMs + (awaitsMove ? this.#options.deadAfterMs : 0) + INQUIRY_MS;
      const isUndisturbed = this.#faults.every((other) =>
        other === fault || other.kind === "join" ||
        findLatestMs(other) < fault.atMs + fault.downMs ||
        other.atMs > findLatestMs(fault) + fault.downMs
      );
      return { ...fault, keepsFlags: isUndisturbed };
    });
    const lastMs = Math.max(this.#nowMs, ...faults.map(({ atMs }) => atMs));
    return { faults, durationMs: lastMs + 500 + this.#drawMs() };
  }
}
