// Survival and capacity of nodes with default flags in small containers, beside Redis.
//
// `survival` puts a full cluster through the loads that need most memory, and then a grid of crowds
// of clients. It fails if a node is killed. `--scenes` selects only loads, and `--cells` only crowds.
// `capacity` measures how many values fit, without a cache rule and as a busy cache, and fails if
// they are too few. `connections` measures an idle Redis connection and a broadcast, and `http` the
// costs of HTTP connections. All need Linux and the right to create memory cgroups.

import { type Capacity, measurePontoon, measureRedis } from "./containers/capacity.ts";
import { Containers, MiB } from "./containers/containers.ts";
import { runSurvival } from "./containers/survival.ts";
import { partsAndFlags } from "./support/flags.ts";
import { needPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";
import { measureConnections } from "./containers/connections.ts";
import { runGrid } from "./containers/grid.ts";
import { measureHttpSizes, measureNewConnections } from "./containers/http_connections.ts";

const USAGE = "usage: deno task bench containers [survival] [capacity] [connections] [http] " +
  "[--sizes 256,512] [--values 1024] [--nodes 3] [--scenes REGEXP] [--cells REGEXP] " +
  "[--grid-sizes 256,512,1024] [--clients 5000,10] [--kilobytes 2000,1] [--seconds 2] " +
  "[--checkout DIR] [--against DIR]";
/** MiB of 1 KiB values that must fit, by the MiB of the container. */
const CAPACITY_MIB_MIN: Readonly<Record<number, number>> = { 256: 70, 512: 250 };
/** Fraction of what fits without a rule that a busy cache must keep. */
const CACHE_SHARE_MIN = 0.8;

const flags = partsAndFlags(USAGE, ["survival", "capacity", "connections", "http"], {
  sizes: [256, 512],
  values: [1024],
  nodes: 3,
  scenes: "",
  cells: "",
  "grid-sizes": [256, 512, 1024],
  clients: [5000, 10],
  kilobytes: [2000, 1],
  seconds: 2,
  checkout: "",
  against: "",
});
const failures: string[] = [];

function judgeCapacity(sizeMiB: number, valueBytes: number, own: Capacity): void {
  const where = `${valueBytes}-byte values in ${sizeMiB} MiB`;
  const leastMiB = valueBytes === 1024 ? CAPACITY_MIB_MIN[sizeMiB] ?? 0 : 0;
  if (own.durableBytes < leastMiB * MiB) failures.push(`${where}: less than ${leastMiB} MiB fit`);
  if (own.cacheBytes < CACHE_SHARE_MIN * own.durableBytes) {
    failures.push(`${where}: the cache keeps too little`);
  }
  if (own.cacheErrors > 0) failures.push(`${where}: the cache rejected ${own.cacheErrors} writes`);
}

async function reportCapacity(): Promise<void> {
  const rows = [];
  const toMiB = (sizeBytes: number) => Math.round(sizeBytes / MiB);
  for (const sizeMiB of flags.sizes) {
    for (const valueBytes of flags.values) {
      using containers = new Containers(sizeMiB);
      const own = await measurePontoon(containers, valueBytes, flags.checkout);
      console.error(
        `${sizeMiB} MiB: ${toMiB(own.durableBytes)} MiB fit, and ${
          toMiB(own.cacheBytes)
        } as a cache`,
      );
      const redis = await measureRedis(containers, valueBytes);
      judgeCapacity(sizeMiB, valueBytes, own);
      rows.push({
        "container, MiB": sizeMiB,
        "value, bytes": valueBytes,
        "fit, MiB": toMiB(own.durableBytes),
        "cache, MiB": toMiB(own.cacheBytes),
        "cache at least": toMiB(own.cacheBytesMin),
        "Redis: fit": toMiB(redis.durableBytes),
        "Redis: cache": toMiB(redis.cacheBytes),
      });
    }
  }
  printTable(rows);
  writeJson("containers-capacity", rows);
}

async function reportSurvival(): Promise<void> {
  const rows = [];
  const { cells, scenes, nodes } = flags;
  const runLoads = (containers: Containers) =>
    runSurvival(containers, nodes, new RegExp(scenes ?? ""));
  const runCrowds = (containers: Containers) => runGrid(containers, flags);
  const runs = [
    ...(cells && !scenes ? [] : flags.sizes).map((sizeMiB) => ({ sizeMiB, run: runLoads })),
    ...(scenes && !cells ? [] : flags["grid-sizes"]).map((sizeMiB) => ({
      sizeMiB,
      run: runCrowds,
    })),
  ];
  for (const { sizeMiB, run } of runs) {
    using containers = new Containers(sizeMiB);
    for await (const result of run(containers)) {
      const { scene, peakBytes, outcome, failure } = result;
      if (failure !== undefined) failures.push(`${scene} in ${sizeMiB} MiB: ${failure}`);
      const peakMiB = Math.round(peakBytes / MiB);
      console.error(`${sizeMiB} MiB, ${scene}: peak ${peakMiB} MiB, ${failure ?? outcome}`);
      rows.push({
        "container, MiB": sizeMiB,
        scene,
        "peak, MiB": peakMiB,
        end: failure ?? outcome,
      });
    }
  }
  printTable(rows);
  writeJson("containers-survival", rows);
}

if (flags.parts.some((part) => part === "capacity" || part === "connections")) {
  needPrograms("redis-server", "redis-server");
}
if (flags.parts.includes("survival")) await reportSurvival();
if (flags.parts.includes("capacity")) await reportCapacity();
if (flags.parts.includes("connections")) printTable(await measureConnections(flags.checkout));
if (flags.parts.includes("http")) {
  printTable(await measureHttpSizes(flags.checkout));
  printTable(await measureNewConnections(flags.against));
}
for (const failure of failures) console.error(`FAILED: ${failure}`);
Deno.exit(failures.length > 0 ? 1 : 0);
