// Measures how three nodes scale with 1 to 256 partitions: throughput of puts and linearizable gets
// sent to the leader or to any node, the cost of idle groups, and the impact of adding a node under
// load.
//
//   deno task bench scale [PART…] [options]

import { sleep, until } from "../support/wait.ts";
import { cpuMs, residentBytes } from "../support/cluster.ts";
import { runComparison } from "./runner/runner.ts";
import { pontoon } from "./runner/systems.ts";
import { partsAndFlags } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";
import { startEven, viewOf } from "./support/scale_cluster.ts";
import { measureGrowths } from "./support/scale_out.ts";

const HELP = `Usage: deno task bench scale [PART…] [options]

  throughput   puts and gets, sent to each key's leader (sdk) and to any node (http)
  idle         CPU and memory of 256 quiesced groups per node
  growth       adding a fourth node at 30% of peak load; the control starts an unrelated node
By default, all parts run.

  --partitions LIST   partition counts for throughput [1,3,4,16,64,256]
  --connections LIST  total connections for throughput [66,258]
  --rounds N          rounds of throughput and growth [3]
  --seconds N         duration of one measurement [4]`;
const flags = partsAndFlags(HELP, ["throughput", "idle", "growth"], {
  partitions: [1, 3, 4, 16, 64, 256],
  connections: [66, 258],
  rounds: 3,
  seconds: 4,
});
const { parts, rounds, seconds } = flags;
const IDLE_PARTITIONS = 256;
const IDLE_SECONDS = 20;

async function measureIdle(): Promise<Record<string, unknown>[]> {
  await using cluster = await startEven(IDLE_PARTITIONS);
  const asleep = async () => {
    const views = await Promise.all(cluster.nodes.map(viewOf));
    return views.every(({ partitions }) => partitions.every((one) => one.asleep));
  };
  await until("every group has quiesced", 60_000, asleep);
  const pids = cluster.nodes.map((node) => node.process!.pid);
  const before = pids.map(cpuMs);
  await sleep(IDLE_SECONDS * 1000);
  return cluster.nodes.map(({ name }, i) => ({
    node: name,
    groups: IDLE_PARTITIONS + 1,
    "CPU %": ((cpuMs(pids[i]) - before[i]) / IDLE_SECONDS / 10).toFixed(1),
    "bar %": 3,
    "RSS MB": Math.round(residentBytes(pids[i]) / 1e6),
    "bar MB": 150,
  }));
}

const report: Record<string, unknown> = {};
if (parts.includes("throughput")) {
  const rows = [];
  for (const partitions of flags.partitions) {
    const systems = [...new Set([partitions, 1])].map((count) =>
      pontoon(`${count} partitions`, { partitions: count, clients: ["http", "sdk"] })
    );
    rows.push(
      ...await runComparison({
        systems,
        baselines: ["1 partitions"],
        workloads: ["put", "get"],
        inFlight: flags.connections,
        rounds,
        seconds,
      }),
    );
  }
  report.throughput = rows;
}
if (parts.includes("idle")) {
  const rows = await measureIdle();
  printTable(rows);
  report.idle = rows;
}
if (parts.includes("growth")) report.growth = await measureGrowths(rounds);
writeJson("scale", report);
