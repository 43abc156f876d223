// A distant read replica coordinates nothing, so the work that it serves does not slow the core.

import { assert, assertEquals } from "@std/assert";
import { connect, type Kv } from "../../../../src/client/mod.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { startCommand } from "./command_rows.ts";
import { type Scene, until, withScene } from "./scene.ts";

const ROUND_TRIP_MS = 300;
const KEYS = [..."abcdef"].map((letter) => `shared/${letter}`);

/** Moves the read replica far away, and returns a client that reaches only that node. */
async function connectAtEdge({ cluster, names: [edge, ...voters], urls }: Scene): Promise<Kv> {
  for (const voter of voters) {
    cluster.network.slow(edge, voter, ROUND_TRIP_MS / 2);
    cluster.network.slow(voter, edge, ROUND_TRIP_MS / 2);
  }
  await sleep(1000);
  const toEdge = (url, init) => fetch(String(url).replace(/^http:\/\/\w+:?\d*/, urls[0]), init);
  return await connect(urls[0], { fetch: toEdge, fetchMayResend: false });
}

/** Returns the 99th percentile of the latency of writes in the core. */
async function measureWrites({ other }: Scene): Promise<number> {
  const durationsMs: number[] = [];
  const endMs = performance.now() + 8000;
  await Promise.all(KEYS.map(async (key, i) => {
    for (; performance.now() < endMs; await sleep(20 + i)) {
      const startMs = performance.now();
      await other.set(key, "core");
      durationsMs.push(performance.now() - startMs);
    }
  }));
  return durationsMs.sort((a, b) => a - b)[Math.floor(0.99 * durationsMs.length)];
}

Deno.test("scans, transactions and a backup at a distant read replica leave writes fast", () =>
  withScene({ victim: "read replica", fault: "killed" }, async (scene, kill) => {
    const edge = await connectAtEdge(scene);
    const backup = startCommand("backup", "backup", "--follow", "-e", scene.urls[0]);
    await until(() => backup.text.includes("all partitions are copied"));
    const served = { scans: 0, transactions: 0 };
    let withReplicaMs: number;
    {
      await using _scans = repeat(async () => {
        await Array.fromAsync(edge.list({ prefix: "shared/" }, { snapshot: true }));
        served.scans++;
      });
      await using _transactions = repeat(async () => {
        const atomic = edge.atomic();
        for (const key of KEYS) atomic.set(key, "edge");
        if ((await atomic.commit()).ok) served.transactions++;
      });
      withReplicaMs = await measureWrites(scene);
    }
    backup.pressCtrlC();
    assertEquals(await backup.exitCode, 0, backup.text);
    kill();
    const withoutMs = await measureWrites(scene);
    const figures = JSON.stringify({ withReplicaMs, withoutMs, ...served });
    console.log(figures);
    assert(served.scans >= 8 && served.transactions >= 16, figures);
    assert(withReplicaMs <= 2 * withoutMs, figures);
  }));

Deno.test("a read replica's transactions apply once while their coordinators crash", () =>
  withScene({ victim: "read replica", fault: "killed" }, async (scene) => {
    const edge = await connectAtEdge(scene);
    let commits = 0;
    {
      await using _transactions = repeat(async () => {
        const atomic = edge.atomic();
        for (const key of KEYS) atomic.increment(key, 1);
        assert((await atomic.commit()).ok);
        commits++;
      });
      for (const node of scene.cluster.nodes.slice(0, 3)) {
        await sleep(1000);
        node.crash();
        await sleep(1500);
        scene.cluster.scheduler.schedule(0, () => node.start());
      }
    }
    assert(commits >= 10, `${commits} commits`);
    for (const key of KEYS) assertEquals(Number((await scene.other.get(key)).value), commits);
  }));
