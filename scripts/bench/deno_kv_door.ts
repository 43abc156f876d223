// Compares the Deno KV frontend of a three-node cluster with Deno's local file backend, in
// alternating rounds. Measures set, get and atomic check-and-set with 1 and 64 calls in flight, on
// 10,000 random keys with 128-byte values. Then measures how long a client of a follower stalls
// when the leader is killed.
//
//   deno task bench:deno-kv [--rounds 3] [--seconds 3]

import { sleep } from "../support/wait.ts";
import { cpuMs, TestCluster } from "../support/cluster.ts";
import { alternateRounds, closedLoop, median } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";

const KEYS = 10_000;
const VALUE = "x".repeat(128);
const IN_FLIGHT = [1, 64] as const;

/** Duration of the JIT warm-up before each workload is measured. */
const WARM_UP_SECONDS = 2;

type Work = (kv: Deno.Kv) => Promise<unknown>;

const randomKey = (): Deno.KvKey => ["bench", Math.floor(Math.random() * KEYS)];

const WORKS: Readonly<Record<string, Work>> = {
  set: (kv) => kv.set(randomKey(), VALUE),
  get: (kv) => kv.get(randomKey()),
  "check-and-set": async (kv) => {
    const key = randomKey();
    await kv.atomic().check(await kv.get(key)).set(key, VALUE).commit();
  },
};

const KILLS = 6;
const KILL_AFTER_MS = 1500;
const LOOK_MS = 3000;

/**
 * Kills the leader and returns the longest gap between responses to a continuously writing client.
 */
async function longestWaitMs(cluster: TestCluster): Promise<number> {
  const leader = await cluster.leader();
  const requested = cluster.nodes.find((node) => node !== leader)!;
  using kv = await Deno.openKv(`http://${requested.http}/kv/wait`);
  let longestMs = 0;
  let isOver = false;
  const client = (async () => {
    for (let lastMs = performance.now(); !isOver;) {
      await kv.set(["key"], VALUE);
      const nowMs = performance.now();
      longestMs = Math.max(longestMs, nowMs - lastMs);
      lastMs = nowMs;
    }
  })();
  await sleep(KILL_AFTER_MS);
  longestMs = 0;
  await cluster.kill(leader);
  await sleep(LOOK_MS);
  isOver = true;
  await client;
  cluster.spawn(leader);
  await cluster.ready();
  return Math.round(longestMs);
}

const { rounds, seconds } = readFlags({ rounds: 3, seconds: 3 });
Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");
await using cluster = TestCluster.start({ nodes: 3 });
await cluster.ready();
const leader = await cluster.leader();
const { pid } = leader.process!;
using remote = await Deno.openKv(`http://${leader.http}/kv/bench`);
const folder = Deno.makeTempDirSync({ prefix: "pontoon-bench-" });
using file = await Deno.openKv(`${folder}/kv.sqlite3`);
try {
  const rows = [];
  for (const [name, work] of Object.entries(WORKS)) {
    for (const inFlight of IN_FLIGHT) {
      const rate = (kv: Deno.Kv, forSeconds: number) =>
        closedLoop(inFlight, forSeconds, () => work(kv));
      await rate(remote, WARM_UP_SECONDS);
      await rate(file, WARM_UP_SECONDS);
      const costs: number[] = [];
      const rates = await alternateRounds(rounds, {
        cluster: async () => {
          const beforeMs = cpuMs(pid);
          const { count, perSecond } = await rate(remote, seconds);
          costs.push((cpuMs(pid) - beforeMs) * 1000 / count);
          return perSecond;
        },
        local: async () => (await rate(file, seconds)).perSecond,
      });
      const [cluster, local] = [rates.cluster, rates.local].map(median);
      rows.push({
        operation: name,
        "in flight": inFlight,
        "cluster/s": Math.round(cluster),
        "file/s": Math.round(local),
        ratio: Number((cluster / local).toFixed(2)),
        "leader us": Math.round(median(costs)),
      });
    }
  }
  printTable(rows);
  const waits: number[] = [];
  for (let i = 0; i < KILLS; i++) waits.push(await longestWaitMs(cluster));
  console.log(`leader killed: a client waited ${median(waits)} ms (${Math.max(...waits)} at most)`);
  writeJson("deno-kv", { rows, waits });
} finally {
  Deno.removeSync(folder, { recursive: true });
}
