// The cost of overwrites in a nearly full cluster, against an almost empty one with the same limit.
//
// The two clusters get random overwrites from the SDK in alternating rounds. CPU time counts from
// the first round to the last, so it includes the snapshots and collections between the rounds.
//
//   deno task bench full-node [--sizes BYTES,…] [--memory MIB] [--fill SHARE] [--rounds N]
//     [--seconds S]

import { connect, type Kv } from "../../src/client/mod.ts";
import { cpuMs, TestCluster } from "../support/cluster.ts";
import { readFlags } from "./support/flags.ts";
import { alternateRounds, closedLoop, type Loop, median, ratio } from "./support/measure.ts";
import { fetchMetrics } from "./support/metrics.ts";
import { printTable, writeJson } from "./support/report.ts";

const flags = readFlags({ sizes: [1024, 65_536], memory: 512, fill: 0.85, rounds: 6, seconds: 2 });
const MiB = 1024 * 1024;
/** Size of the empty cluster's data, and of each step that fills the other. */
const STEP_BYTES = 4 * MiB;
const IN_FLIGHT = 32;
const WARM_UP_SECONDS = 6;

interface Subject {
  overwrite(seconds: number): Promise<Loop>;
  measureCpuMs(): number;
  readonly dataBytes: number;
}

/** Returns a value that does not compress. */
function createValue(sizeBytes: number): Uint8Array {
  return Uint8Array.from({ length: sizeBytes }, () => Math.random() * 256);
}

/** Writes new keys until the fullest node reaches `fill`, and returns their number. */
async function fillTo(cluster: TestCluster, kv: Kv, value: Uint8Array, fill: number) {
  const length = Math.ceil(STEP_BYTES / value.length);
  for (let count = 0;;) {
    await Promise.all(Array.from({ length }, () => kv.set(`key/${count++}`, value)));
    const metrics = await Promise.all(cluster.nodes.map((node) => fetchMetrics(node)));
    if (metrics.some(({ memory_fill_ratio }) => memory_fill_ratio >= fill)) return count;
  }
}

async function start(
  stack: AsyncDisposableStack,
  sizeBytes: number,
  fill: number,
): Promise<Subject> {
  const cluster = stack.use(
    TestCluster.start({ nodes: 3, partitions: 8, flags: ["--memory-max", `${flags.memory}M`] }),
  );
  await cluster.ready();
  const kv = stack.use(await connect(cluster.nodes.map(({ http }) => http)));
  const value = createValue(sizeBytes);
  const keyCount = await fillTo(cluster, kv, value, fill);
  const write = () => kv.set(`key/${Math.floor(Math.random() * keyCount)}`, value);
  await closedLoop(IN_FLIGHT, WARM_UP_SECONDS, write);
  return {
    overwrite: (seconds) => closedLoop(IN_FLIGHT, seconds, write),
    measureCpuMs: () => cluster.nodes.reduce((sum, { process }) => sum + cpuMs(process!.pid), 0),
    dataBytes: keyCount * sizeBytes,
  };
}

async function compare(sizeBytes: number): Promise<Record<string, unknown>> {
  await using stack = new AsyncDisposableStack();
  const full = await start(stack, sizeBytes, flags.fill);
  const empty = await start(stack, sizeBytes, 0);
  const [fullStartMs, emptyStartMs] = [full.measureCpuMs(), empty.measureCpuMs()];
  const loops = await alternateRounds(flags.rounds, {
    full: () => full.overwrite(flags.seconds),
    empty: () => empty.overwrite(flags.seconds),
  });
  const countWrites = (all: readonly Loop[]) => all.reduce((sum, { count }) => sum + count, 0);
  const listRates = (all: readonly Loop[]) => all.map(({ perSecond }) => perSecond);
  const fullCostMs = (full.measureCpuMs() - fullStartMs) / countWrites(loops.full);
  const emptyCostMs = (empty.measureCpuMs() - emptyStartMs) / countWrites(loops.empty);
  return {
    "value bytes": sizeBytes,
    "values when full, MiB": Math.round(full.dataBytes / MiB),
    "empty, per second": Math.round(median(listRates(loops.empty))),
    "rate, full ÷ empty": ratio(listRates(loops.full), listRates(loops.empty)).toFixed(2),
    "CPU time, full ÷ empty": (fullCostMs / emptyCostMs).toFixed(2),
  };
}

const rows: Record<string, unknown>[] = [];
for (const sizeBytes of flags.sizes) rows.push(await compare(sizeBytes));
printTable(rows);
writeJson("full-node", rows);
