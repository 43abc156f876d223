// Measures goodput against offered load, for the SDK, plain HTTP and Redis, and compares it with
// etcd. Each node has a CPU quota for its whole process, with the kernel's usual period.
//
//   deno task bench overload [put|txn|http|redis|etcd …] [--times 2,5] [--down 0,1] [--runs 3]
//     [--cores 0.2] [--seconds 6] [--against CHECKOUT] [--sdk CHECKOUT]
//
// Each workload gets a new cluster. A run measures its closed-loop rate, which is the capacity.
// Every multiple of that is then offered without waiting for responses, and followed by half of the
// capacity until service is normal. A light client and a lock run concurrently with the load. With
// `--down 1`, the runs follow the crash of one of Pontoon's nodes. `--against` also measures
// another version's nodes, and `--sdk` takes the SDK from another version. It writes
// `out/bench/overload.svg`.

import process from "node:process";
import { fileURLToPath } from "node:url";
import { TestCluster, type TestNode } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { Bystander } from "./overload/bystander.ts";
import { type Run, summarize } from "./overload/summary.ts";
import {
  connectWorkload,
  type Outcome,
  type Target,
  type Workload,
  WORKLOADS,
} from "./overload/workloads.ts";
import { CpuQuotas } from "./runner/cpu_quota.ts";
import { EtcdCluster } from "./support/etcd.ts";
import { partsAndFlags } from "./support/flags.ts";
import { drawChart } from "./support/plot.ts";
import { hasPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";

const TIMEOUT_MS = 3000;
const IN_FLIGHT = 384;
/** Latency up to which service counts as normal, and the longest wait for that. */
const NORMAL_MS = 1000;
const RECOVERY_MS_MAX = 60_000;
const STEP_MS = 10;
/** Time in which V8 compiles a node, and a new cluster balances its leaders. */
const WARM_UP_MS = 15_000;

const flags = partsAndFlags(
  `usage: deno task bench overload [${WORKLOADS.join("|")} …] [--times N,…] [--down 0,1] ` +
    "[--runs N] [--cores N] [--seconds N] [--against CHECKOUT] [--sdk CHECKOUT]",
  WORKLOADS,
  { cores: 0.2, times: [2, 5], down: [0, 1], runs: 3, seconds: 6, against: "", sdk: "" },
);
const STEP_DURATION_MS = 1000 * flags.seconds;

/** Sends requests and counts their outcomes. */
class Generator {
  readonly #workload: Workload;
  counts: Record<Outcome, number> = { ok: 0, none: 0, unknown: 0 };
  inFlight = 0;
  /** The last time at which a request failed or was slow. */
  abnormalMs = 0;

  constructor(workload: Workload) {
    this.#workload = workload;
  }

  async #send(): Promise<void> {
    const sentMs = performance.now();
    this.inFlight++;
    const outcome = await this.#workload.send();
    this.inFlight--;
    this.counts[outcome]++;
    const nowMs = performance.now();
    if (outcome !== "ok" || nowMs - sentMs > NORMAL_MS) this.abnormalMs = nowMs;
  }

  /**
   * Returns the successes per second during `run`, without its first third, and the cores that this
   * process used in that period.
   */
  async measure(durationMs: number, run: Promise<unknown>) {
    await sleep(durationMs / 3);
    const [sinceMs, before, usage] = [performance.now(), this.counts.ok, process.cpuUsage()];
    await sleep(2 * durationMs / 3);
    const [elapsedMs, { user, system }] = [performance.now() - sinceMs, process.cpuUsage(usage)];
    const rate = 1000 * (this.counts.ok - before) / elapsedMs;
    await run;
    return { rate, cores: (user + system) / 1000 / elapsedMs };
  }

  runClosedLoop(durationMs: number): Promise<unknown> {
    const endMs = performance.now() + durationMs;
    return Promise.all(Array.from({ length: IN_FLIGHT }, async () => {
      while (performance.now() < endMs) await Promise.all([this.#send(), sleep(0)]);
    }));
  }

  /** Sends `rate` requests per second until `isOver`, and returns the rate that it has reached. */
  async runOpenLoop(rate: number, isOver: (elapsedMs: number) => boolean): Promise<number> {
    const startMs = performance.now();
    let sent = 0;
    for (let elapsedMs = 0; !isOver(elapsedMs); elapsedMs = performance.now() - startMs) {
      // A generator that falls behind must still read its responses.
      const due = Math.min(rate * elapsedMs / 1000, sent + rate / 10);
      for (; sent < due; sent++) void this.#send();
      await sleep(STEP_MS);
    }
    return 1000 * sent / (performance.now() - startMs);
  }

  /** Offers `rate` until service is normal. Returns how long that took, or Infinity. */
  async recover(rate: number): Promise<number> {
    const startMs = this.abnormalMs = performance.now();
    const isNormal = () => performance.now() - this.abnormalMs > NORMAL_MS && this.inFlight < rate;
    await this.runOpenLoop(rate, (elapsedMs) => isNormal() || elapsedMs > RECOVERY_MS_MAX);
    return isNormal() ? this.abnormalMs - startMs : Infinity;
  }
}

/** Runs each multiple of the capacity `--runs` times. It ends early if service does not recover. */
async function measureCells(generator: Generator, bystander: Bystander | undefined) {
  const cells = new Map(flags.times.map((times) => [times, [] as Run[]]));
  const capacityMs = 2 * STEP_DURATION_MS / 3;
  for (let run = 0; run < flags.runs; run++) {
    const closed = await generator.measure(capacityMs, generator.runClosedLoop(capacityMs));
    const capacity = closed.rate;
    for (const [times, runs] of cells) {
      generator.counts = { ok: 0, none: 0, unknown: 0 };
      await bystander?.takeReport();
      const offering = generator.runOpenLoop(
        times * capacity,
        (elapsedMs) => elapsedMs > STEP_DURATION_MS,
      );
      const open = await generator.measure(STEP_DURATION_MS, offering);
      const lightMs = bystander?.medianMs;
      const recoveryMs = await generator.recover(capacity / 2);
      const { none, unknown } = generator.counts;
      runs.push({
        capacity,
        offered: await offering / capacity,
        goodput: open.rate / capacity,
        generatorCores: Math.max(closed.cores, open.cores),
        recoveryMs,
        lightMs,
        counts: { failed: none + unknown, unknown, ...await bystander?.takeReport() },
      });
      if (recoveryMs === Infinity) return cells;
    }
  }
  return cells;
}

function describeTarget(hosts: readonly string[], nodes: readonly TestNode[] = []): Target {
  const redisPorts = nodes.map(({ redis }) => redis.plain);
  return { hosts, redisPorts, timeoutMs: TIMEOUT_MS, sdk: flags.sdk };
}

async function measure(kind: string, checkout: string | undefined) {
  await using stack = new AsyncDisposableStack();
  const quotas = stack.use(new CpuQuotas(flags.cores, { isWholeProcess: true }));
  const etcd = kind === "etcd" ? stack.use(await EtcdCluster.start(3)) : undefined;
  const cluster = etcd
    ? undefined
    : stack.use(TestCluster.start({ nodes: 3, partitions: 8, redis: true, checkout }));
  await cluster?.ready(120_000);
  const rows = [];
  let isWarm = false;
  for (const down of (etcd ? [0] : [0, 1]).filter((count) => flags.down.includes(count))) {
    await using clients = new AsyncDisposableStack();
    const nodes = cluster?.nodes.slice(down);
    const hosts = nodes?.map(({ http }) => http) ?? etcd!.clients.map((url) => new URL(url).host);
    const workload = await connectWorkload(kind, describeTarget(hosts, nodes), clients);
    const generator = new Generator(workload);
    if (!isWarm) {
      // The compiler does its work before the quota applies.
      await generator.runClosedLoop(etcd ? STEP_DURATION_MS : WARM_UP_MS);
      const pids = etcd?.pids.values() ?? cluster!.nodes.map(({ process }) => process!.pid);
      for (const pid of pids) quotas.limit(pid);
      isWarm = true;
    }
    if (down > 0) await cluster!.kill(cluster!.nodes[0]);
    // The gates need a moment to adapt to the quota, and the groups to fail over.
    await generator.runClosedLoop(STEP_DURATION_MS);
    const bystander = nodes && clients.use(await Bystander.start(nodes));
    const name = [kind, ...down > 0 ? ["one down"] : [], ...checkout ? ["other"] : []].join(", ");
    for (const [times, runs] of await measureCells(generator, bystander)) {
      if (runs.length > 0) rows.push({ workload: name, ...summarize(times, runs) });
    }
  }
  return rows;
}

const rows = [];
for (const kind of flags.parts) {
  if (kind === "etcd" && !hasPrograms("etcd")) {
    console.log("skipped: needs etcd (apt-get install etcd-server): no comparison");
    continue;
  }
  rows.push(...await measure(kind, undefined));
  if (kind !== "etcd" && flags.against !== undefined) {
    rows.push(...await measure(kind, flags.against));
  }
}
printTable(rows);
writeJson("overload", rows);
const plot = fileURLToPath(new URL("../../out/bench/overload.svg", import.meta.url));
const series = Array.from(Map.groupBy(rows, ({ workload }) => workload), ([name, steps]) => (
  { name, points: steps.map(({ offered, goodput }) => [offered, goodput] as const) }
));
const chart = { title: "Goodput ÷ capacity", xLabel: "Offered load ÷ capacity", series };
Deno.writeTextFileSync(plot, drawChart(chart));
console.log(
  "\nOffered load and goodput are medians, as multiples of the capacity. Counts are totals. A " +
    `saturated generator may have limited its row. The plot is ${plot}`,
);
// Requests to a cluster that never recovered may still be open.
Deno.exit();
