// The runner of all throughput benchmarks. It starts the systems of a comparison, warms them up,
// and loads them in alternating rounds. A ratio is the median of the ratios within each round, which
// cancels out changes in the machine's speed.

import { cpuMs } from "../../support/cluster.ts";
import {
  alternateRounds,
  closedLoop,
  median,
  ownCpuMs,
  quantile,
  ratio,
} from "../support/measure.ts";
import { printTable, writeJson } from "../support/report.ts";
import type { Client, Operation } from "./clients.ts";
import { CpuQuotas } from "./cpu_quota.ts";

/** A server or cluster to compare. */
export interface System {
  readonly name: string;
  /** Whether the rates of the other systems are divided by this system's rates. */
  readonly isBaseline?: boolean;
  /** Whether the system has no JIT compiler, and therefore needs only a short warm-up. */
  readonly isNative?: boolean;
  /** Starts the system with its keys loaded. `stack` stops it. */
  start(stack: AsyncDisposableStack): Promise<RunningSystem>;
}

export interface RunningSystem {
  readonly pids: readonly number[];
  readonly clients: Readonly<Record<string, Client>>;
}

/** What to measure. Every client runs each of the workloads that it has, at each concurrency. */
export interface Comparison {
  /** The name of the report in `out/bench`. */
  readonly name: string;
  readonly systems: readonly System[];
  readonly workloads: readonly string[];
  readonly inFlight: readonly number[];
  readonly rounds: number;
  readonly seconds: number;
  /** Warm-up per client and workload. V8 optimizes for the most recent workload. */
  readonly warmUpSeconds: number;
  /** Duration of a measurement of the first workload before any warm-up. Default: none. */
  readonly coldSeconds?: number;
  /** CPU quota of every node in cores, from the end of the first warm-up. Default: none. */
  readonly quota?: number;
}

/** One client of one system. */
interface Contender {
  readonly name: string;
  readonly system: System;
  readonly clientName: string;
  readonly client: Client;
  readonly pids: readonly number[];
}

interface Round {
  /** Successful requests per second. */
  readonly perSecond: number;
  readonly p99Ms: number;
  /** CPU time of the busiest node per successful request. */
  readonly busiestUs: number;
  /** CPU time of this process per successful request. It competes with the nodes for cores. */
  readonly clientUs: number;
  readonly failed: number;
}

type Row = Record<string, unknown>;

const WARM_UP_IN_FLIGHT = 64;
const NATIVE_WARM_UP_SECONDS_MAX = 0.5;

async function measure(
  pids: readonly number[],
  operation: Operation,
  inFlight: number,
  seconds: number,
): Promise<Round> {
  const beforeMs = pids.map(cpuMs);
  const ownBeforeMs = ownCpuMs();
  const latenciesMs: number[] = [];
  const { count, perSecond } = await closedLoop(inFlight, seconds, async () => {
    const startedMs = performance.now();
    if (await operation()) latenciesMs.push(performance.now() - startedMs);
  });
  const clientMs = ownCpuMs() - ownBeforeMs;
  const busiestMs = Math.max(...pids.map((pid, i) => cpuMs(pid) - beforeMs[i]));
  const succeeded = latenciesMs.length;
  return {
    perSecond: perSecond * succeeded / count,
    p99Ms: quantile(latenciesMs, 0.99),
    busiestUs: 1000 * busiestMs / succeeded,
    clientUs: 1000 * clientMs / succeeded,
    failed: count - succeeded,
  };
}

function column(rounds: readonly Round[], name: keyof Round): number[] {
  return rounds.map((round) => round[name]);
}

/**
 * Returns the baselines of a contender. A baseline with the same client, such as another version of
 * Pontoon, is compared only through that client.
 */
function findBaselines(own: Contender, all: readonly Contender[]): Contender[] {
  if (own.system.isBaseline) return [];
  const baselines = all.filter(({ system }) => system.isBaseline);
  const twins = baselines.filter(({ clientName }) => clientName === own.clientName);
  return baselines.filter((other) =>
    twins.includes(other) || !twins.some(({ system }) => system === other.system)
  );
}

/** Measures one cell, and returns a row per contender. */
async function measureCell(
  contenders: readonly Contender[],
  workload: string,
  inFlight: number,
  { rounds, seconds }: Pick<Comparison, "rounds" | "seconds">,
): Promise<Row[]> {
  const runs = contenders.map(({ name, pids, client }) =>
    [name, () => measure(pids, client[workload], inFlight, seconds)] as const
  );
  const results = await alternateRounds(rounds, Object.fromEntries(runs));
  return contenders.map((contender) => {
    const own = results[contender.name];
    const ratios = findBaselines(contender, contenders).map(({ name, system, clientName }) => [
      `x ${clientName === contender.clientName ? system.name : name}`,
      ratio(column(own, "perSecond"), column(results[name], "perSecond")).toFixed(2),
    ]);
    return {
      workload,
      "in flight": inFlight,
      client: contender.name,
      "per second": Math.round(median(column(own, "perSecond"))),
      "p99 ms": median(column(own, "p99Ms")).toFixed(1),
      "busiest µs": median(column(own, "busiestUs")).toFixed(1),
      "client µs": median(column(own, "clientUs")).toFixed(1),
      failed: column(own, "failed").reduce((sum, count) => sum + count),
      ...Object.fromEntries(ratios),
    };
  });
}

async function startContenders(
  systems: readonly System[],
  stack: AsyncDisposableStack,
): Promise<Contender[]> {
  const started = await Promise.allSettled(systems.map((system) => system.start(stack)));
  return started.flatMap((result, i) => {
    if (result.status === "rejected") throw result.reason;
    const [system, { pids, clients }] = [systems[i], result.value];
    return Object.entries(clients).map(([clientName, client]) => {
      return { name: `${system.name}, ${clientName}`, system, clientName, client, pids };
    });
  });
}

/** Runs a comparison, prints its table and saves it as JSON. */
export async function runComparison(comparison: Comparison): Promise<void> {
  const { workloads, warmUpSeconds, coldSeconds, quota } = comparison;
  await using stack = new AsyncDisposableStack();
  const quotas = quota ? stack.use(new CpuQuotas(quota)) : undefined;
  // Cgroups and data directories would outlive an interrupted run.
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => stack.disposeAsync().finally(() => Deno.exit(1)));
  }
  const all = await startContenders(comparison.systems, stack);
  const rows: Row[] = [];
  for (const workload of workloads) {
    const contenders = all.filter(({ client }) => workload in client);
    const isFirst = workload === workloads[0];
    if (isFirst && coldSeconds) {
      // Only the first client of a system finds it cold.
      const cold = contenders.filter(({ system }, i) => system !== contenders[i - 1]?.system);
      const timing = { rounds: 1, seconds: coldSeconds };
      const label = `${workload}, first ${coldSeconds} s`;
      const measured = await measureCell(cold, workload, WARM_UP_IN_FLIGHT, timing);
      rows.push(...measured.map((row) => ({ ...row, workload: label })));
    }
    for (const { pids, client, system } of contenders) {
      const limit = system.isNative ? NATIVE_WARM_UP_SECONDS_MAX : Infinity;
      await measure(pids, client[workload], WARM_UP_IN_FLIGHT, Math.min(warmUpSeconds, limit));
    }
    // A quota would multiply the time that V8 needs to compile a node.
    if (isFirst) new Set(all.flatMap(({ pids }) => pids)).forEach((pid) => quotas?.limit(pid));
    for (const inFlight of comparison.inFlight) {
      rows.push(...await measureCell(contenders, workload, inFlight, comparison));
    }
  }
  printTable(rows);
  console.log("\nµs: CPU time per request, of the busiest node and of the load generator");
  writeJson(comparison.name, rows);
}
