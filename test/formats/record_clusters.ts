// Records the fixtures for `clusters_long_test.ts`: the disks of a simulated cluster that stops in
// the middle of a random run at an old feature level. Only a release that writes at such a level can
// run it. It was run once for each row of `RUNS`, in a checkout of 0.10.0:
//
//   deno run -A --no-check --lock=deno.lock test/formats/record_clusters.ts NAME FOLDER

import { utf8Bytes } from "../../src/base/bytes.ts";
import { ReplicaManager } from "../../src/node/hosting/replica_manager.ts";
import { initialMap } from "../../src/partition/mod.ts";
import { stateHash } from "../../src/store/mod.ts";
import { runSchedule } from "../sim/run.ts";
import { drawSchedule } from "../sim/schedule.ts";
import { Scheduler } from "../sim/world/scheduler.ts";
import { SimNode } from "../sim/world/sim_node.ts";
import { packFiles } from "./archive.ts";

const RUNS = {
  level_1: { level: 1, theme: "whole-api" },
  level_6: { level: 6, theme: "whole-api" },
  level_9: { level: 9, theme: "spread-transactions" },
  level_15: { level: 15, theme: "whole-api" },
  level_15_transactions: { level: 15, theme: "spread-transactions" },
  level_20_transactions: { level: 20, theme: "spread-transactions" },
  level_23_zones: { level: 23, theme: "whole-api", zones: [..."aabbc"] },
  level_25: { level: 25, theme: "whole-api" },
  level_27: { level: 27, theme: "whole-api" },
  level_29: { level: 29, theme: "whole-api" },
};
/** The first level with two-phase commit. */
const TRANSACTIONS = 9;
const FAULTS = ["crash", "stop", "snapshot", "transfer"];
const PARTITIONS = 3;
const LOAD_MS = 4321;

const [name, folder] = Deno.args;
const { level, theme, zones } = RUNS[name];
const nodeCount = zones?.length ?? 3;

const nodes = new Set<SimNode>();
const { start } = SimNode.prototype;
SimNode.prototype.start = function () {
  if (zones && !nodes.has(this)) this.reconfigure({ zone: zones[nodes.size] });
  nodes.add(this);
  start.call(this);
};

let genesis;
const { start: startReplicas } = ReplicaManager.prototype;
ReplicaManager.prototype.start = function (given, ...rest) {
  genesis ??= given;
  return startReplicas.call(this, given, ...rest);
};

const listRunning = () => [...nodes].flatMap(({ process }) => process?.running?.node ?? []);
const listReplicas = () =>
  listRunning().flatMap(({ hosting }) => [...hosting.all()]).filter(({ kind }) => kind === "data");
const countLocked = () =>
  new Set(
    listReplicas().filter(({ data }) => data.store.transactions.locks.size > 0)
      .map(({ partition }) => partition),
  ).size;

function save(nowMs: number): void {
  const manifest = {
    level,
    nodes: nodeCount,
    partitions: PARTITIONS,
    zones,
    nowMs,
    genesis,
    lockedPartitions: countLocked(),
    firstVoters: initialMap(genesis).partitions
      .map(({ replicas }) => replicas.map(({ nodeId }) => nodeId)),
    states: listReplicas().map(({ partition, replica: { appliedIndex }, data: { store } }) => ({
      partition,
      appliedIndex,
      hash: stateHash(store.freeze()),
    })),
  };
  const files = [...nodes].flatMap((node) =>
    [...node.files()].map(([path, bytes]) => [`${node.name}/${path}`, bytes])
  );
  const archive = packFiles([["manifest.json", utf8Bytes(JSON.stringify(manifest))], ...files]);
  Deno.writeFileSync(`${folder}/${name}.zst`, archive);
  console.log(
    name,
    archive.length,
    manifest.lockedPartitions,
    manifest.states.map((one) => one.appliedIndex),
  );
}

const { options, faults, ...drawn } = drawSchedule(level, { theme });
const { runFor } = Scheduler.prototype;
Scheduler.prototype.runFor = async function (durationMs) {
  if (durationMs !== LOAD_MS) return await runFor.call(this, durationMs);
  await runFor.call(this, durationMs);
  await this.runUntil("prepares are open", 20_000, () => level < TRANSACTIONS || countLocked() > 1);
  save(this.nowMs);
  Deno.exit(0);
};

const { failure } = await runSchedule({
  ...drawn,
  options: {
    ...options,
    nodes: nodeCount,
    spares: 0,
    readReplicas: 0,
    partitions: PARTITIONS,
    replication: 3,
    gathersLeaders: false,
    leadersAt: undefined,
    lostNode: -1,
    limits: {},
    safetyMs: LOAD_MS,
    beginsOld: true,
    oldLevel: level,
  },
  faults: faults.filter((fault) =>
    FAULTS.includes(fault.kind) && (fault.node ?? 0) < nodeCount &&
    (fault.partition ?? 0) <= PARTITIONS
  ),
});
throw new Error(`Cannot record ${name}: ${JSON.stringify(failure)}`);
