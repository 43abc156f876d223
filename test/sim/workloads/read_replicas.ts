// Read replicas in random runs (invariant: read-replicas-never-count). They follow the other nodes
// in the list of nodes, so the usual workloads, faults and invariants cover them. This file draws
// them and their own faults, and ends a run by cutting them off.

import type { Scheduler } from "../world/clock.ts";
import { commitIndexes, haveApplied } from "../world/cluster_state.ts";
import { drawFault, drawLosingFault, type Fault } from "../faults/faults.ts";
import { HttpClient } from "./http_client.ts";
import { Violation } from "../checks/invariants/violation.ts";
import type { SimNetwork } from "../world/network.ts";
import { SeededRandom } from "../world/random.ts";
import { PLAIN_PREFIX } from "./readers.ts";
import type { SimOptions, SimSchedule } from "../schedule.ts";
import type { SimNode } from "../world/sim_node.ts";

/** Fractions of the suitable seeds that get read replicas. */
const CHANCE = 0.5;
const API_CHANCE = 0.3;
const FAULT_KINDS = [
  "crash",
  "power-cut",
  "stop",
  "pause",
  "isolate",
  "isolate",
  "slow-sync",
  "disk-full",
  "snapshot",
] as const;
/** One-way delay of a distant read replica's links. */
const FAR_MS = 75;
/** Time for a read replica to store its commit index, which takes a tick and a write. */
const STORE_MS = 300;
const RETRY_MS = 100;
const ATTEMPTS_MAX = 30;

/** Adds read replicas to some schedules, without changing the rest of the schedule. */
export function drawReadReplicas(schedule: SimSchedule): SimSchedule {
  const { seed, theme, options } = schedule;
  const random = new SeededRandom(seed).stream("read-replicas");
  const { api, beginsOld, fleet, limits, overload, progress, tiering, tools } = options;
  if (options.locks) return schedule;
  if (beginsOld || fleet || overload || progress || tools || limits?.INBOUND_HANDSHAKES_MAX) {
    return schedule;
  }
  // The rounds of the other API themes assume that every member votes.
  if (api && theme !== "api-model" || !random.chance(api ? API_CHANCE : CHANCE)) return schedule;
  const readReplicas = random.pick([1, 1, 2]);
  const own = Array.from({ length: readReplicas }, (_, i) => options.nodes + i)
    .flatMap((node) => drawFaults(random, options, node));
  const { scanners = 0, staleReaders = 0, watchers = 0 } = options.readers ?? {};
  const readers = {
    scanners,
    staleReaders: staleReaders || 1,
    // The watchers need the whole history, which tiering and eviction drop.
    watchers: tiering || options.eviction ? watchers : watchers || 1,
  };
  return {
    ...schedule,
    options: { ...options, readReplicas, ...!api && { readers } },
    faults: [...schedule.faults, ...random.chance(api ? 0.5 : 0.8) ? own : []]
      .toSorted((a, b) => a.atMs - b.atMs),
  };
}

/** Draws the faults of one read replica. The cluster tolerates them in addition to all others. */
function drawFaults(random: SeededRandom, options: SimOptions, node: number): Fault[] {
  const { nodes, partitions, safetyMs } = options;
  const faults: Fault[] = [];
  for (let atMs = random.int(1000); atMs < safetyMs; atMs += random.int(3000)) {
    const scene = { nodes: node + 1, partitions, skewed: node };
    faults.push({ ...drawFault(random, random.pick(FAULT_KINDS), atMs, scene), node } as Fault);
  }
  if (random.chance(0.2)) {
    const kind = random.pick(["wipe", "rot"] as const);
    faults.push(drawLosingFault(random, kind, random.int(safetyMs), node));
  }
  for (let other = random.chance(0.3) ? 0 : nodes; other < nodes; other++) {
    const slow = { atMs: 0, kind: "slow-link", delayMs: FAR_MS, durationMs: safetyMs } as const;
    faults.push({ ...slow, from: node, to: other }, { ...slow, from: other, to: node });
  }
  return faults;
}

export function affectsReadReplica(fault: Fault, { nodes }: SimOptions): boolean {
  const targets = "from" in fault ? [fault.from, "to" in fault && fault.to] : [];
  if ("node" in fault) targets.push(fault.node);
  return targets.some((target) => typeof target === "number" && target >= nodes);
}

interface CutOffHost {
  readonly schedule: SimSchedule;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly nodes: readonly SimNode[];
}

/**
 * Cuts off the read replicas of a converged cluster, and restarts some. They must keep serving what
 * they had, and the other nodes must keep accepting writes.
 */
export async function checkCutOff(host: CutOffHost): Promise<void> {
  const { schedule: { seed, options }, scheduler, network, nodes } = host;
  const random = new SeededRandom(seed).stream("cut-off read replicas");
  const http = new HttpClient(scheduler, random);
  const core = nodes.slice(0, options.nodes);
  const edges = nodes.slice(options.nodes);
  const send = async (node: SimNode, method: string, path: string, body?: string) => {
    let failure = "";
    for (let i = 0; i < ATTEMPTS_MAX; i++) {
      const attempt = await http.send(node, { method, path, headers: {}, body });
      if (attempt.kind === "decided") return attempt.response;
      failure = attempt.reason;
      await http.pause(RETRY_MS);
    }
    throw new Violation("liveness", `read replicas cut off: ${node.name} ${path}: ${failure}`);
  };
  const readAll = async (edge: SimNode) => {
    const key = await send(edge, "GET", `/key/${PLAIN_PREFIX}0?consistency=stale`);
    const page = await send(edge, "GET", `/keys?prefix=${PLAIN_PREFIX}&consistency=stale`);
    const last = await send(edge, "GET", "/key/last?consistency=stale");
    return JSON.stringify([key.status, page.status, JSON.parse(page.body).keys, last.body]);
  };
  const check = async () => {
    const writer = random.pick(core.filter(({ hasStarted, retired }) => hasStarted && !retired));
    // Only the last entry of a partition has no later record to carry its commit index.
    await send(writer, "PUT", "/key/last", "seen");
    const indexes = commitIndexes(nodes);
    while (!haveApplied(edges, indexes)) await http.pause(RETRY_MS);
    await http.pause(STORE_MS);
    const expected = await readAll(edges[0]);
    network.partition(edges.map(({ name }) => name), core.map(({ name }) => name));
    for (const edge of edges.filter(() => random.chance(0.5))) {
      edge.crash();
      edge.start();
    }
    await send(writer, "PUT", "/key/last", "unseen");
    for (const edge of edges) {
      const found = await readAll(edge);
      if (found === expected) continue;
      const message = `${edge.name} returned ${found} instead of ${expected}`;
      throw new Violation("a cut-off read replica keeps its data", message);
    }
  };
  let isOver = false;
  const checked = check().finally(() => isOver = true);
  checked.catch(() => {});
  await scheduler.runUntil("the cut-off read replicas have been read", 120_000, () => isOver);
  await checked;
}
