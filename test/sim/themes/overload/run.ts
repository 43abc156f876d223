// Runs a schedule of the theme `overload`:
// 1. Boot a cluster whose nodes are charged for their work (`../cpu_meter.ts`).
// 2. Measure its capacity with a closed loop.
// 3. Play the seed's scene (`scenes.ts`) beside a light client that holds a lock.
// 4. Check the light client, the links, the leaders and the reported outcomes.

import { type Schedule, simulatedFetch, simulatedGlobals } from "../../world/runtime.ts";
import { Incarnation, Scheduler } from "../../world/clock.ts";
import { listStores } from "../../world/cluster_state.ts";
import { meterRequests } from "../../world/cpu_meter.ts";
import { executeGuarded } from "../../guard.ts";
import { Violation } from "../../checks/invariants.ts";
import { SimNetwork } from "../../world/network.ts";
import { SeededRandom } from "../../world/random.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { Cluster } from "../tools/cluster.ts";
import { Trace } from "../../world/trace.ts";
import { type Clients, connectSdk, Load } from "./load.ts";
import { findMedian, requireThat, SCENES, type Stage } from "./scenes.ts";

const BOOT_MS_MAX = 5000;
const RUN_MS_MAX = 180_000;
/** The TTL of the light client's lock in a spike, which is shorter than the default TTL. */
const LOCK_TTL_MS = 4000;
/** Large values double it, because even the narrowest window holds half a second of them. */
const LIGHT_MEDIAN_MS_MAX = 600;
/** The log events that say that a node was taken for dead. */
const ALARMS = /^(?:peer\.link_lost|peer\.inbound_closed|node\.cut_off)$/;

export async function runOverload(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const { seed, options } = schedule;
  const scheduler = new Scheduler();
  const trace = new Trace(record);
  const random = new SeededRandom(seed);
  const network = new SimNetwork(scheduler, random, {
    delayMsMin: 0.8 * options.networkDelayMsMean,
    delayMsMean: 0.2 * options.networkDelayMsMean,
    splitChance: 0,
    mergesWrites: options.mergesWrites,
  });
  const fail = (invariant: string, message: string) =>
    void (cluster.invariants.pending ??= new Violation(invariant, message));
  const alarms: string[] = [];
  const cluster: Cluster = new Cluster({
    ...{ scheduler, trace, network, random, syncDelayMsMean: options.syncDelayMsMean },
    onEnd: ({ name }: SimNode, why: string) => fail("no node ends itself", name + why),
    onLog: (name, message, { event }) =>
      ALARMS.test(`${event}`) && alarms.push(`${name}: ${message}`),
  }, {
    prefix: "n",
    nodes: options.nodes,
    partitions: options.partitions,
    gathersLeaders: options.gathersLeaders,
    config: { snapshotLogBytes: 64 << 20, valueSizeBytesMax: 1 << 20, requestTimeoutMs: 5000 },
  });
  const { nodes, invariants } = cluster;
  // The ledger of versions is for migrations.
  invariants.onReplica = undefined;
  scheduler.afterEvent = () => {
    trace.mark(scheduler.nowMs, scheduler.eventCount);
    invariants.check();
    cluster.checks.observe();
  };
  const process = new Incarnation(scheduler, "user");
  const later: Schedule = (delayMs, callback) => process.schedule(delayMs, callback);
  const clients: Clients = {
    names: nodes.map(({ name }) => name),
    fetch: simulatedFetch(later, random.stream("fetch"), nodes, () => 0),
    network: network.forNode(process),
  };
  const overload = options.overload!;
  const cpus = nodes.map((_, i) => ({ ...overload.cpus[i % overload.cpus.length] }));
  let load: Load | undefined;
  const failure = await executeGuarded({
    fail,
    async execute() {
      for (const node of nodes) node.start();
      await scheduler.runUntil("all nodes are ready", BOOT_MS_MAX, () => cluster.isReady());
      using _ = meterRequests(scheduler, new Map(nodes.map(({ name }, i) => [name, cpus[i]])));
      const run = async () => {
        const names = overload.scene === "import"
          ? [clients.names[overload.victim]]
          : clients.names;
        load = await Load.connect({ ...clients, names }, overload.kind, overload.timeoutMs);
        const note = (text: string) => trace.note(scheduler.nowMs, "overload", text);
        const { gathersLeaders } = options;
        await play({ ...overload, gathersLeaders, cluster, cpus, load, note }, clients, alarms);
      };
      await scheduler.settle(run(), RUN_MS_MAX);
      await cluster.checks.conclude();
      checkOutcomes(cluster, load!);
    },
  }, simulatedGlobals(scheduler, later, random.stream("globals")));
  const count = (wanted: string) =>
    load?.samples.filter(({ outcome }) => outcome === wanted).length ?? 0;
  return {
    seed,
    traceHash: trace.hash,
    simulatedMs: scheduler.nowMs,
    events: scheduler.eventCount,
    operations: count("ok"),
    unknown: count("unknown"),
    elections: invariants.elections,
    undecided: false,
    failure,
    lines: trace.lines,
    recorder: undefined,
    calls: [],
  };
}

async function play(stage: Stage, clients: Clients, alarms: string[]): Promise<void> {
  const { cluster: { invariants }, kind, load, note, scene } = stage;
  const light = await connectSdk(clients);
  const lock = await light.lock("light", scene === "spike" ? { ttlMs: LOCK_TTL_MS } : {});
  const { unplannedElections } = invariants;
  alarms.length = 0;

  const startMs = performance.now();
  await load.runClosedLoop(kind === "large-put" ? 16 : kind === "txn" ? 64 : 384, 2000);
  const capacity = load.measureGoodput(startMs);
  note(`${scene} of ${kind}: the capacity is ${capacity.toFixed()} a second`);

  const latenciesMs: number[] = [];
  {
    await using _ = repeat(async () => {
      const sentMs = performance.now();
      await light.set(`light${latenciesMs.length}`, "v");
      latenciesMs.push(performance.now() - sentMs);
      await sleep(100);
    });
    await SCENES[scene](stage, capacity, () => {
      const medianMs = findMedian(latenciesMs);
      note(`the light client's median is ${medianMs.toFixed()} ms`);
      requireThat(
        "a light client is served promptly",
        medianMs < LIGHT_MEDIAN_MS_MAX * (kind === "large-put" ? 2 : 1),
        `${medianMs} ms`,
      );
    });
  }
  await load.drain();
  requireThat("leases survive load", !lock.signal.aborted, "the light client lost its lock");
  if (scene !== "restart") {
    requireThat("a busy node is not a dead node", alarms.length === 0, alarms[0]);
    const isStable = invariants.unplannedElections === unplannedElections;
    requireThat("a busy node is not a dead node", isStable, "a leader was lost");
  }
}

/**
 * Checks that a request has written all its keys or none, in accordance with its outcome. The cluster
 * must have resolved its transactions.
 */
function checkOutcomes({ nodes }: Cluster, load: Load): void {
  const stores = listStores(nodes);
  for (const { keys, outcome } of load.samples) {
    const found = keys.filter((key) => stores.some((store) => store.get(key) !== undefined));
    const isTrue = found.length === keys.length
      ? outcome !== "none"
      : found.length === 0 && outcome !== "ok";
    requireThat(
      "outcomes are true",
      isTrue,
      `${keys} had the outcome ${outcome}, and left [${found}]`,
    );
  }
}
