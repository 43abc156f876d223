// Measures one node that holds more data than memory: a load, random reads, random overwrites, and a
// restart after SIGKILL. Every value that is read is verified. Linux only. With `--cluster`, it
// runs `tiering/cluster_run.ts` instead.

import { parseSizeBytes } from "../../src/base/size.ts";
import { cpuMs, peakResidentBytes } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { EtcdCluster } from "./support/etcd.ts";
import { exitWithUsage, parseFlags } from "./support/flags.ts";
import { alternateRounds, median, ratio } from "./support/measure.ts";
import { printTable, writeJson } from "./support/report.ts";
import { measureCluster } from "./tiering/cluster_run.ts";
import { Dataset, STAMP_BYTES } from "./tiering/dataset.ts";
import { ETCD_VALUE_BYTES_MAX, EtcdLane } from "./tiering/etcd_lane.ts";
import { type Cost, measureCost, MeasuredNode } from "./tiering/measured_node.ts";
import { Workload } from "./tiering/workload.ts";

const USAGE = `usage: deno task bench tiering [SIZE] [options]

  SIZE               total size of the values, like 512M or 20G [2G; --fits 128M; --cluster 2.5G]
  --memory-max SIZE  the tiered node's limit [850M, or 4G with --fits]
  --value-bytes N    size of a value [1024]
  --uuid             use UUIDs in keys instead of numbers
  --reads N          random reads before and after the restart [200000]
  --overwrites N     random overwrites; compaction needs more than half the keys [1000000]
  --alone            skip the comparisons: a node without --tiering, and etcd, both up to 2G
  --fits             compare --tiering with no flag instead, on data that fits in memory
  --rounds N         rounds of --fits [5]
  --cluster          run one partition on three nodes instead: under steady writes, followers join,
                     all nodes restart in turn, and a flipped bit is repaired

The data goes to PONTOON_BENCH_DIR, or to the temporary directory.`;

const MiB = 2 ** 20;
const GiB = 2 ** 30;
/** The largest data set that is also loaded into memory and into etcd. */
const COMPARED_BYTES_MAX = 2 * GiB;
/** Number of parts of a long phase. Metrics are sampled, and progress is printed, after each. */
const PARTS = 10;
/** Time in which an idle partition takes the checkpoint that frees its dead files. */
const REST_MS = 15_000;

function parseSize(text: string): number {
  return parseSizeBytes(text) || exitWithUsage(USAGE);
}

const { flags, words } = parseFlags(Deno.args, {
  "memory-max": "",
  "value-bytes": 1024,
  uuid: false,
  reads: 200_000,
  overwrites: 1_000_000,
  alone: false,
  fits: false,
  rounds: 5,
  cluster: false,
}) ?? exitWithUsage(USAGE);
const { reads, overwrites, rounds, "value-bytes": valueBytes } = flags;
const isCount = (n: number) => Number.isSafeInteger(n) && n > 0;
const isValid = [reads, overwrites, rounds, valueBytes - STAMP_BYTES].every(isCount) &&
  valueBytes <= ETCD_VALUE_BYTES_MAX && words.length <= 1 && !(flags.fits && flags.cluster);
if (!isValid) exitWithUsage(USAGE);
const sizeBytes = parseSize(words[0] ?? (flags.fits ? "128M" : flags.cluster ? "2.5G" : "2G"));
const memoryMax = String(parseSize(flags["memory-max"] ?? (flags.fits ? "4G" : "850M")));

type Phase = "load" | "read" | "overwrite";
const PHASES: readonly Phase[] = ["load", "read", "overwrite"];
type Costs = Record<Phase, Cost>;

function createDataset(): Dataset {
  return new Dataset(sizeBytes, valueBytes, flags.uuid ? "uuid" : "numbered");
}

/** Runs the three phases, and calls `onPart` after each part of one. */
async function runPhases(
  pid: number,
  workload: Workload,
  keys: number,
  onPart: (label: string) => Promise<void> = () => Promise.resolve(),
): Promise<Costs> {
  const run = (phase: Phase, count: number, part: (start: number, end: number) => Promise<void>) =>
    measureCost(pid, count, async () => {
      const parts = phase === "read" ? 1 : PARTS;
      for (let i = 0; i < parts; i++) {
        await part(Math.floor(count * i / parts), Math.floor(count * (i + 1) / parts));
        await onPart(`${phase} ${i + 1}/${parts}`);
      }
    });
  return {
    load: await run("load", keys, (start, end) => workload.load(start, end)),
    read: await run("read", reads, () => workload.read(reads)),
    overwrite: await run("overwrite", overwrites, (start, end) => workload.overwrite(end - start)),
  };
}

const formatMiB = (bytes: number) => `${Math.round(bytes / MiB)} MiB`;
/** Formats a ratio, which has no value if all data stayed in memory. */
const formatRatio = (value: number) => Number.isFinite(value) ? value.toFixed(2) : "-";

/** Returns the file bytes per live byte once compaction and the deletion of files have settled. */
async function measureRestingRatio(node: MeasuredNode): Promise<number> {
  for (let previousBytes = NaN;; await sleep(REST_MS)) {
    const metrics = await node.fetchMetrics();
    if (metrics.value_file_bytes === previousBytes) return previousBytes / metrics.cold_bytes;
    previousBytes = metrics.value_file_bytes;
  }
}

async function measureTiered() {
  const data = createDataset();
  await using node = new MeasuredNode(data, ["--tiering", "--memory-max", memoryMax]);
  await node.ready();
  const fileRatios: number[] = [];
  const sample = async (label: string) => {
    const metrics = await node.fetchMetrics();
    if (metrics.cold_bytes > 0) fileRatios.push(metrics.value_file_bytes / metrics.cold_bytes);
    const sizes = ["memory", "heap", "hot", "cold_index", "cold", "value_file", "log"]
      .map((name) => `${name} ${formatMiB(metrics[`${name}_bytes`])}`);
    console.error(
      `${label}: ${(cpuMs(node.pid) / 1000).toFixed(0)} s of CPU, ` +
        `peak ${formatMiB(node.peakBytes)}, ${
          sizes.join(", ")
        }, ${node.workload.rejections} rejections`,
    );
    return metrics;
  };
  const costs = await runPhases(node.pid, node.workload, data.count, async (label) => {
    await sample(label);
  });
  const before = await node.fetchMetrics();
  const peakBytes = node.peakBytes;
  const restartMs = await node.crashAndRestart();
  await sample("restart");
  await node.workload.readLatest();
  await node.workload.read(reads);
  const after = await sample("read");
  const restingRatio = await measureRestingRatio(node);
  const peak = Math.max(peakBytes, node.peakBytes);
  const rows = [
    ["keys", data.count, ""],
    ["peak resident memory", formatMiB(peak), "under 1024 MiB for 20G"],
    ["  before the kill; after it", `${formatMiB(peakBytes)}; ${formatMiB(node.peakBytes)}`, ""],
    ["restart CPU time", `${(restartMs / 1000).toFixed(1)} s`, "under 10 s"],
    [
      "written per byte of overwrites",
      (costs.overwrite.writtenBytes / valueBytes).toFixed(2),
      "at most 6",
    ],
    ["file bytes per live byte, at rest", formatRatio(restingRatio), "at most 1.6"],
    ["  highest sample under load", formatRatio(Math.max(...fileRatios)), ""],
    ["files compacted", before.value_compactions_total, ""],
    ["index bytes per cold key", formatRatio(before.cold_index_bytes / before.cold_keys), ""],
    ["cold reads", before.cold_reads_total + after.cold_reads_total, ""],
    ["blocking reads", before.cold_blocking_reads_total + after.cold_blocking_reads_total, "0"],
    ["rejected and retried", node.workload.rejections, ""],
  ].map(([figure, measured, target]) => ({ figure, measured, target }));
  printTable(rows);
  return { rows, result: { costs, peakBytes: peak } };
}

/** Runs the phases on a node that must keep all data in memory. */
async function measureInMemory(nodeFlags: readonly string[]) {
  const data = createDataset();
  await using node = new MeasuredNode(data, nodeFlags);
  await node.ready();
  const costs = await runPhases(node.pid, node.workload, data.count);
  if ((await node.fetchMetrics()).cold_keys > 0) {
    throw new Error("The data does not fit in memory: pass a larger --memory-max");
  }
  return { costs, peakBytes: node.peakBytes };
}

async function measureEtcd() {
  const data = createDataset();
  // etcd keeps every revision, in pages that may be half empty.
  const quotaBytes = Math.max(8 * GiB, 3 * (sizeBytes + overwrites * valueBytes));
  await using etcd = await EtcdCluster.start(1, ["--quota-backend-bytes", String(quotaBytes)]);
  const [pid] = etcd.pids.values();
  const workload = new Workload(data, () => EtcdLane.open(new URL(etcd.clients[0]).host, data));
  return { costs: await runPhases(pid, workload, data.count), peakBytes: peakResidentBytes(pid) };
}

async function compareStores(): Promise<void> {
  const { rows, result: tiered } = await measureTiered();
  const results = new Map([["tiered", tiered]]);
  if (!flags.alone && sizeBytes <= COMPARED_BYTES_MAX) {
    console.error("measuring the node in memory");
    results.set("in memory", await measureInMemory([]));
    console.error("measuring etcd");
    results.set("etcd", await measureEtcd());
  }
  const costs = [...results].flatMap(([store, { costs, peakBytes }]) =>
    PHASES.map((phase) => ({
      store,
      phase,
      "per second": Math.round(1e6 / costs[phase].wallUs),
      "CPU µs": costs[phase].cpuUs.toFixed(1),
      "written per byte": (costs[phase].writtenBytes / valueBytes).toFixed(2),
      "peak memory": formatMiB(peakBytes),
      "tiered rate ÷ this": (costs[phase].wallUs / tiered.costs[phase].wallUs).toFixed(2),
      "tiered CPU ÷ this": (tiered.costs[phase].cpuUs / costs[phase].cpuUs).toFixed(2),
    }))
  );
  console.log();
  printTable(costs);
  writeJson("tiering", { sizeBytes, flags, rows, costs });
}

async function compareFlag(): Promise<void> {
  const { on, off } = await alternateRounds(rounds, {
    on: () => measureInMemory(["--memory-max", memoryMax, "--tiering"]),
    off: () => measureInMemory(["--memory-max", memoryMax]),
  });
  const rows = PHASES.map((phase) => {
    const list = (results: typeof on, of: keyof Cost) =>
      results.map(({ costs }) => costs[phase][of]);
    return {
      phase,
      "CPU µs, off": median(list(off, "cpuUs")).toFixed(1),
      "CPU µs, on": median(list(on, "cpuUs")).toFixed(1),
      "CPU on ÷ off": ratio(list(on, "cpuUs"), list(off, "cpuUs")).toFixed(2),
      "time on ÷ off": ratio(list(on, "wallUs"), list(off, "wallUs")).toFixed(2),
      target: "at most 1.05",
    };
  });
  printTable(rows);
  writeJson("tiering-fits", rows);
}

async function reportCluster(): Promise<void> {
  const rows = await measureCluster(createDataset(), ["--tiering", "--memory-max", memoryMax]);
  printTable(rows);
  writeJson("tiering-cluster", { sizeBytes, flags, rows });
}

await (flags.cluster ? reportCluster() : flags.fits ? compareFlag() : compareStores());
