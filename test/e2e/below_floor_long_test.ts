// What works with real clusters below the serving floor (invariant: serving-floor).

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { clusterView, isReady, TestCluster } from "../../scripts/support/cluster.ts";
import { run as runProgram } from "../../scripts/support/run.ts";
import { until } from "../../scripts/support/wait.ts";
import { connect } from "../../src/client/mod.ts";
import { run } from "../cli/terminal.ts";
import {
  findCheckout,
  ignore,
  insist,
  LAST,
  Ledger,
  LEVEL_1,
  LEVEL_15,
  LEVEL_29,
  listUrls,
  request,
  restart,
  startRelease,
  WAIT_MS_MAX,
} from "./old_releases.ts";

const NEVER = ["--raise-level-after", "never"];

for (const commit of [LEVEL_1, LEVEL_15]) {
  Deno.test(`data of ${commit} can be read and saved before the raise`, { ignore }, async () => {
    await using cluster = await startRelease(commit);
    const [n1, ...others] = cluster.nodes;
    for (const key of "abc") await insist(n1, "PUT", `/key/${key}`, "1");
    await restart(cluster, cluster.nodes, { flags: NEVER });
    const kv = async (...args) => {
      const { code, out, err } = await run([...args, "-e", listUrls(cluster).join()]);
      assertEquals(code, 0, err);
      return out + err;
    };
    const awaitReads = () => until("a read works", WAIT_MS_MAX, async () => {
      const reads = cluster.nodes.map((node) => request(node, "GET", "/keys").catch(() => {}));
      return (await Promise.all(reads)).every((read) => read?.json.keys?.length === 3);
    });
    await awaitReads();
    assertMatch(await kv("get", "a"), /^1/);
    const save = async (tool, ...args) => {
      await kv(tool, `${cluster.dir}/${tool}.kvb`, ...args);
      assertMatch(await kv("verify", `${cluster.dir}/${tool}.kvb`), /\b3 keys/);
    };
    await save("backup");
    await Promise.all(others.map((node) => cluster.kill(node)));
    await until("no partition has a leader", WAIT_MS_MAX, async () => {
      const { nodeId, partitions } = await clusterView(n1.http);
      return partitions.every(({ leaderNodeId }) => leaderNodeId !== nodeId);
    });
    await save("recover", "--lost", others.map(({ name }) => name).join());
    await restart(cluster, others, { flags: NEVER });
    await awaitReads();
    const { status, json } = await request(n1, "PUT", "/key/d", "1");
    assertEquals([status, json.outcome, await isReady(n1.http)], [503, "none", false]);
    assertMatch(json.detail, /feature level \d+,.*kv level raise/);
    await kv("level", "raise");
    await cluster.ready(WAIT_MS_MAX);
    await kv("put", "d", "1");
  });
}

Deno.test(
  "a rolling upgrade from 0.8.0 says why it fails, and rolls back",
  { ignore },
  async () => {
    await using cluster = await startRelease(LEVEL_29);
    const [n1, n2] = cluster.nodes;
    await assertRejects(() => connect(n2.http), Error, "runs Pontoon 0.8.0");
    for (const command of [["get", "a"], ["status"], ["backup", `${cluster.dir}/backup.kvb`]]) {
      const { code, err } = await run([...command, "-e", n2.http]);
      assert(code !== 0 && err.includes("runs Pontoon 0.8.0"), err);
    }
    await restart(cluster, [n1]);
    const saysWhy = () => Deno.readTextFileSync(n1.logFile).includes("one node at a time");
    await until("the node says why", WAIT_MS_MAX, saysWhy);
    assertEquals(await isReady(n1.http), false);
    await until("the others serve", WAIT_MS_MAX, async () => {
      return (await request(n2, "PUT", "/key/a", "1")).status < 300;
    });
    await restart(cluster, [n1], { checkout: findCheckout(LEVEL_29) });
    await cluster.ready(WAIT_MS_MAX);
    assertEquals((await request(n1, "GET", "/key/a")).status, 200);
  },
);

Deno.test("kv follow of 0.10.0 migrates an older cluster into new nodes", { ignore }, async () => {
  await using source = await startRelease(LEVEL_15, 1);
  await using target = TestCluster.start({ nodes: 1, partitions: 2 });
  const ledger = new Ledger(LEVEL_15);
  await ledger.killUnderLoad(source);
  await restart(source, source.nodes, { checkout: findCheckout(LEVEL_15) });
  await Promise.all([source, target].map((cluster) => cluster.ready(WAIT_MS_MAX)));
  const cwd = findCheckout(LAST);
  const follow = ["task", "--quiet", "kv", "follow", "--state", `${target.dir}/follow.json`];
  follow.push(...listUrls(source), ...listUrls(target));
  const copying = new Deno.Command(Deno.execPath(), { args: follow, cwd, stderr: "null" }).spawn();
  try {
    const isCopied = () => Deno.stat(`${target.dir}/follow.json`).catch(() => false);
    await until("the first copy is complete", WAIT_MS_MAX, isCopied);
  } finally {
    copying.kill("SIGTERM");
    await copying.status;
  }
  await runProgram(Deno.execPath(), [...follow, "--finish"], { cwd });
  await using kv = await connect(listUrls(target));
  await ledger.check(kv);
});
