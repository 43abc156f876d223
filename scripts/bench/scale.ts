// Measures how three nodes scale with 1 to 256 partitions: throughput of puts and linearizable gets
// sent to the leader or to any node, the cost of idle groups, and the impact of adding a node under
// load.
//
//   deno task bench:scale [PART…] [options]

import { sleep, until } from "../support/wait.ts";
import { cpuMs, residentBytes, type TestCluster } from "../support/cluster.ts";
import { fill } from "./support/fill.ts";
import { measureGrowths } from "./support/scale_out.ts";
import { median } from "./support/measure.ts";
import { partsAndFlags } from "./support/flags.ts";
import { needPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";
import { keysByLeader, startEven, throughput, VALUE, viewOf } from "./support/scale_cluster.ts";

const HELP = `Usage: deno task bench:scale [PART…] [options]

  throughput   puts and gets, sent to each key's leader and to any node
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

needPrograms("wrk", "wrk");

// ------------------------------------------------------------------------------------------ throughput

interface Rate {
  readonly perSecond: number;
  /** Ratio to the rate of a single partition loaded through its leader, measured just before. */
  readonly ratio: number;
  /** The same ratio if both rates were limited only by the CPU time of the busiest node. */
  readonly cpuRatio: number;
}

/** Result of each round, keyed by "partitions|connections|target|operation". */
const rates = new Map<string, Rate[]>();

/**
 * Measures in alternation with a single-partition cluster, because machine speed varies within a
 * minute.
 */
async function measureThroughput(partitions: number): Promise<void> {
  await using cluster = await startEven(partitions);
  await using single = partitions === 1 ? undefined : await startEven(1);
  const keysOf = async (one: TestCluster) => {
    const keys = await keysByLeader(one.nodes[0]);
    // Create all keys first, so that no get returns 404.
    const all = [...keys.values()].flat();
    await fill(one.nodes[0].http, all.length, (i) => ({ key: all[i], value: VALUE }));
    return keys;
  };
  const keys = await keysOf(cluster);
  const singleKeys = single && await keysOf(single);
  for (const connections of flags.connections) {
    for (const put of [true, false]) {
      let base = single &&
        await throughput(single, singleKeys!, { target: "leader", put, connections, seconds });
      for (const target of ["leader", "any"] as const) {
        const rate = await throughput(cluster, keys, { target, put, connections, seconds });
        base ??= rate;
        const operation = put ? "put" : "get";
        const key = `${partitions}|${connections}|${target}|${operation}`;
        rates.set(key, [...rates.get(key) ?? [], {
          perSecond: rate.perSecond,
          ratio: rate.perSecond / base.perSecond,
          cpuRatio: base.busiestUs / rate.busiestUs,
        }]);
        console.log(
          `${partitions} partitions x ${connections}, to ${target}, ${operation}: ` +
            `${rate.perSecond | 0}/s, one group ${base.perSecond | 0}/s`,
        );
      }
    }
  }
}

function throughputRows(): Record<string, unknown>[] {
  return [...rates].map(([key, values]) => {
    const [partitions, connections, target, operation] = key.split("|");
    const bar = partitions !== "16" || operation !== "put" ? "" : target === "leader" ? 1 : 0.5;
    return {
      partitions: Number(partitions),
      connections: Number(connections),
      "sent to": target === "leader" ? "the key's leader" : "any node",
      operation,
      "per second": Math.round(median(values.map(({ perSecond }) => perSecond))),
      "x one group": median(values.map(({ ratio }) => ratio)).toFixed(2),
      bar,
      "x by busiest node's CPU": median(values.map(({ cpuRatio }) => cpuRatio)).toFixed(2),
    };
  });
}

// ------------------------------------------------------------------------------------------------ idle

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

// ------------------------------------------------------------------------------------------------ run

const report: Record<string, unknown> = {};
if (parts.includes("throughput")) {
  for (let round = 1; round <= rounds; round++) {
    console.log(`round ${round} of ${rounds}`);
    for (const partitions of flags.partitions) await measureThroughput(partitions);
  }
  const rows = throughputRows();
  printTable(rows);
  report.throughput = rows;
}
if (parts.includes("idle")) {
  const rows = await measureIdle();
  printTable(rows);
  report.idle = rows;
}
if (parts.includes("growth")) report.growth = await measureGrowths(rounds);
writeJson("scale", report);
