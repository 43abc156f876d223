// Compatibility test. Runs `kv` and the edge proxy of the last release, as real processes, against
// a current node at the newest feature level.

import { assertEquals, assertMatch } from "@std/assert";
import { Redis } from "ioredis";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { EdgeProcess } from "../../../scripts/support/edge_process.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { run } from "../../../scripts/support/run.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { buildRelease, commitNamed, RELEASES } from "../../support/earlier_version.ts";

const WAIT_MS_MAX = 90_000;

const commit = commitNamed(RELEASES.at(-1)!.commit);
const ignore = commit === undefined;
if (ignore) console.log("skipped: this clone's history lacks the last release");

async function startNode() {
  const cluster = TestCluster.start({ nodes: 1, partitions: 2, redis: true });
  await cluster.ready(WAIT_MS_MAX).catch(async (error) => {
    await cluster[Symbol.asyncDispose]();
    throw error;
  });
  return cluster;
}

Deno.test("kv of the last release reads, writes, backs up and restores", { ignore }, async () => {
  const cwd = buildRelease(commit!);
  await using cluster = await startNode();
  const [{ http }] = cluster.nodes;
  await using client = await connect(http);
  const kv = (...args) =>
    run(Deno.execPath(), ["task", "--quiet", "kv", ...args, "-e", http], { cwd });

  await kv("put", "a", "1", "--ttl", "1h");
  assertEquals((await kv("incr", "b", "2")).trim(), "2");
  assertMatch(await kv("scan"), /^a\b.*\b1\b.*\nb\b.*\b2\b/m);
  assertMatch(await kv("status"), /\bn1\b/);
  await kv("backup", `${cluster.dir}/all.kvb`);
  await kv("del", "--all");
  assertEquals(await client.count(), 0);
  await kv("restore", `${cluster.dir}/all.kvb`);
  assertEquals((await client.getMany(["a", "b"])).map(({ value }) => `${value}`), ["1", "2"]);
});

Deno.test("a proxy of the last release loads, follows and forwards", { ignore }, async () => {
  const root = `${buildRelease(commit!)}/`;
  await using cluster = await startNode();
  const [node] = cluster.nodes;
  await using kv = await connect(node.http);
  const writer = new Redis(node.redis.plain);
  using _ = { [Symbol.dispose]: () => writer.disconnect() };
  await writer.mset("prices/deleted", "1", "prices/kept", "2", "prices/renamed", "3");

  const proxy = `127.0.0.1:${freePorts(1)[0]}`;
  const flags = ["--name", "shop", "--upstream", node.http, "--prefix", "prices/", "--http", proxy];
  await using _edge = new EdgeProcess(`${cluster.dir}/edge`, flags, { root });
  const scan = async (address) => {
    const url = `http://${address}/keys?prefix=prices/&consistency=stale`;
    const page = await fetch(url).then((response) => response.json(), () => ({}));
    return page.keys?.map(({ key, value, revision }) => ({ key, value, revision }));
  };
  const awaitCopy = (what) =>
    until(what, WAIT_MS_MAX, async () => {
      return JSON.stringify(await scan(proxy)) === JSON.stringify(await scan(node.http));
    });
  await awaitCopy("the proxy has loaded its copy");

  await writer.del("prices/deleted");
  await writer.rename("prices/renamed", "prices/moved");
  await writer.hset("prices/hash", { tea: "4" });
  await writer.expire("prices/kept", 3600);
  const put = await fetch(`http://${proxy}/key/prices/forwarded`, { method: "PUT", body: "5" });
  assertEquals(put.status, 201, await put.text());
  assertEquals((await kv.get("prices/forwarded")).value, "5");
  await awaitCopy("the proxy has followed the changes");

  // Only the proxy's own copy can still respond.
  const expected = await scan(node.http);
  await cluster.kill(node);
  assertEquals([expected.length, await scan(proxy)], [4, expected]);
});
