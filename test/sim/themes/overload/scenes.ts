// The scenes of the theme `overload`, with their checks of goodput and recovery.

import { replicasOf } from "../../world/cluster_state.ts";
import type { Cpu } from "../../world/cpu_meter.ts";
import { Violation } from "../../checks/invariants.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { Cluster } from "../tools/cluster.ts";
import type { Load } from "./load.ts";
import type { OverloadOptions } from "./theme.ts";

export interface Stage extends OverloadOptions {
  readonly cluster: Cluster;
  readonly gathersLeaders: boolean | undefined;
  /** The CPUs by which the nodes are charged. A scene may change them. */
  readonly cpus: readonly Cpu[];
  readonly load: Load;
  note(text: string): void;
}

/** A scene calls `checkLight` when the light client has seen the worst of it. */
type Scene = (stage: Stage, capacity: number, checkLight: () => void) => Promise<void>;

const SPIKE_MS = 4000;
const LONG_SPIKE_MS = 120_000;
/** Interval over which the goodput of a spike is measured. */
const INTERVAL_MS = 20_000;
/** Share of the capacity that is offered outside a spike. */
const CALM_SHARE = 0.4;
/** Latency up to which service counts as normal. */
const NORMAL_MS_MAX = 1000;
/**
 * These bounds detect a collapse. A spike holds only a few batches of transactions, so a single
 * late batch moves the figures far.
 */
const GOODPUT_SHARE_MIN = 0.4;
const UNKNOWN_SHARE_MAX = 0.25;
const SLOW_NODE_FACTOR = 4;
const HOT_MS = 24_000;
/** A hot partition may be handed over once, and be moved once more when the leaders even out. */
const HOT_MOVES_MAX = 2;
const IMPORTS = 3;
/** Time after an import within which its node must lead again. */
const IMPORT_PAUSE_MS = 35_000;

export function requireThat(invariant: string, holds: boolean, detail: string): void {
  if (!holds) throw new Violation(invariant, detail);
}

export function findMedian(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? Infinity;
}

/** Offers a calm load until all requests of one second have succeeded promptly. */
async function recover({ load, note }: Stage, rate: number, limitMs: number): Promise<void> {
  const startMs = performance.now();
  for (let from = load.samples.length;;) {
    await load.runOpenLoop(rate, NORMAL_MS_MAX);
    const nowMs = performance.now();
    const due = load.samples.slice(from).filter(({ sentMs }) => sentMs < nowMs - NORMAL_MS_MAX);
    from += due.length;
    const isNormal = due.length > 0 &&
      due.every(({ outcome, sentMs, endedMs = Infinity }) =>
        outcome === "ok" && endedMs - sentMs <= NORMAL_MS_MAX
      );
    const tookMs = Math.max(0, nowMs - 2 * NORMAL_MS_MAX - startMs);
    if (isNormal) return note(`service is normal after ${tookMs.toFixed()} ms`);
    requireThat("service recovers", tookMs <= limitMs, `not within ${limitMs.toFixed()} ms`);
  }
}

const spike: Scene = async (stage, capacity, checkLight) => {
  const { kind, load, note, scene, timeoutMs } = stage;
  const isLong = scene === "long-spike";
  // Redis clients are never rejected, so their whole backlog must be served.
  const times = kind === "redis" || isLong ? 2 : stage.times;
  const shares: number[] = [];
  for (let leftMs = isLong ? LONG_SPIKE_MS : SPIKE_MS; leftMs > 0; leftMs -= INTERVAL_MS) {
    const startMs = performance.now();
    await load.runOpenLoop(times * capacity, Math.min(leftMs, INTERVAL_MS));
    shares.push(load.measureGoodput(startMs + 1000) / capacity);
  }
  const share = Math.min(...shares);
  const detail = `goodput is ${share.toFixed(2)} of the capacity at ${times} times the load`;
  note(detail);
  requireThat("goodput survives a spike", share >= GOODPUT_SHARE_MIN, detail);
  checkLight();
  await recover(stage, CALM_SHARE * capacity, 2 * timeoutMs + 10_000);
  await load.drain();
  const { none = [], unknown = [] } = Object.groupBy(load.samples, ({ outcome }) => outcome!);
  const failures =
    `${none.length} requests failed without effect, and ${unknown.length} with an unknown outcome`;
  note(failures);
  const unknownMax = kind === "redis" ? 0 : UNKNOWN_SHARE_MAX * (none.length + unknown.length);
  requireThat("overload is reported before any work", unknown.length <= unknownMax, failures);
};

function countLed({ cluster, victim }: Stage): number {
  return replicasOf([cluster.nodes[victim]])
    .filter(({ partition, replica }) => partition > 0 && replica.isLeader).length;
}

const hotPartition: Scene = async (stage, capacity, checkLight) => {
  const { cluster: { nodes }, load, note } = stage;
  load.prefix = "{hot}";
  const hot = nodes[0].api.partitionOf(load.prefix);
  const findTerm = () =>
    Math.max(
      ...replicasOf(nodes).map(({ partition, replica }) =>
        partition === hot ? replica.core.status().term : 0
      ),
    );
  const [startMs, term] = [performance.now(), findTerm()];
  await load.runOpenLoop(capacity, HOT_MS);
  const share = load.measureGoodput(startMs) / capacity;
  const moves = findTerm() - term;
  const detail = `goodput is ${share.toFixed(2)} of the capacity, with ${moves} changes of leader`;
  note(detail);
  requireThat("a hot partition is not passed around", moves <= HOT_MOVES_MAX, detail);
  requireThat("goodput survives a spike", share >= GOODPUT_SHARE_MIN / 2, detail);
  checkLight();
  await recover(stage, CALM_SHARE * capacity / 2, 2 * stage.timeoutMs + 10_000);
};

const importAtOneNode: Scene = async (stage, _, checkLight) => {
  for (let i = 1; i <= IMPORTS; i++) {
    await stage.load.runClosedLoop(2000, SPIKE_MS);

    await sleep(IMPORT_PAUSE_MS);
    const { api } = stage.cluster.nodes[0];
    const { slowCpus = [] } = (await api.tolerance(false))!;
    const detail = `after import ${i}, its node leads ${countLed(stage)} partitions, ` +
      `and ${slowCpus.length} nodes count as slow`;
    stage.note(detail);
    // Gathered leaders may be on any node.
    const hasShare = stage.gathersLeaders || countLed(stage) > 0;
    requireThat("more work is not a slower CPU", hasShare && slowCpus.length === 0, detail);
  }
  checkLight();
};

const slowNode: Scene = async (stage, capacity) => {
  const { cluster, cpus, load, note, victim } = stage;
  cpus[victim].slowdown *= SLOW_NODE_FACTOR;
  await load.runOpenLoop(CALM_SHARE * capacity, 8000);
  await recover(stage, CALM_SHARE * capacity, 15_000);
  const led = replicasOf([cluster.nodes[victim]]).filter(({ replica }) => replica.isLeader);
  const detail = `the slow node leads ${led.length} groups`;
  note(detail);
  requireThat("a slow node hands over", led.length === 0 || !stage.requiresHandover, detail);
};

const restart: Scene = async (stage, capacity) => {
  const { cluster, load, timeoutMs, victim } = stage;
  const node = cluster.nodes[victim];
  const rate = CALM_SHARE * capacity;
  node.crash();
  await load.runOpenLoop(rate, 3000);
  const { unplannedElections } = cluster.invariants;
  node.start();
  await load.runOpenLoop(rate, 8000);
  await recover(stage, rate, 2 * timeoutMs + 5000);
  await sleep(100);
  const isStable = cluster.invariants.unplannedElections === unplannedElections;
  requireThat("a busy node is not a dead node", isStable, "a restart made a group lose its leader");
};

export const SCENES: Readonly<Record<OverloadOptions["scene"], Scene>> = {
  spike,
  "long-spike": spike,
  "hot-partition": hotPartition,
  import: importAtOneNode,
  "slow-node": slowNode,
  restart,
};
