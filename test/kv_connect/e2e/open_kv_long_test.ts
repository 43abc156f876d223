// Tests the unmodified `Deno.openKv()` client against a real cluster, including node crashes.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { startBalancer } from "../../../scripts/support/reverse_proxy.ts";
import { lacks } from "../../support/needs.ts";

Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");

/** Opens a database through one node. Deno's client logs its retries to standard error. */
const open = (cluster, node, name = "shop") =>
  Deno.openKv(`http://${cluster.nodes[node].http}/kv/${name}`);

Deno.test("writes through one node are visible to get, list and watch on another", async () => {
  await using cluster = TestCluster.start({ nodes: 3 });
  await cluster.ready();
  await useTwoConnections(cluster.nodes.map(({ http }) => `http://${http}`));
});

Deno.test({
  name: "get, list, watch and atomic operations work behind a round-robin TCP balancer",
  ignore: lacks("haproxy"),
  async fn() {
    await using cluster = TestCluster.start({ nodes: 3 });
    await cluster.ready();
    await using balancer = await startBalancer(cluster.nodes.map(({ http }) => http));
    await useTwoConnections([balancer.url, balancer.url]);
  },
});

async function useTwoConnections(urls: readonly string[]): Promise<void> {
  using first = await Deno.openKv(`${urls[0]}/kv/shop`);
  using second = await Deno.openKv(`${urls[1]}/kv/shop`);
  const watch = second.watch([["user", 7]]).getReader();
  assertEquals((await watch.read()).value?.[0].value, null);
  const { versionstamp } = await first.set(["user", 7], { name: "Ada", since: new Date(0) });
  assertEquals((await watch.read()).value?.[0].value, { name: "Ada", since: new Date(0) });
  await watch.cancel();
  const { ok } = await second.atomic().check({ key: ["user", 7], versionstamp })
    .sum(["visits"], 2n).set(["user", 8], "Grace").commit();
  assert(ok);
  assertEquals(
    (await second.atomic().check({ key: ["user", 8], versionstamp }).commit()).ok,
    false,
  );
  const users = await Array.fromAsync(first.list({ prefix: ["user"] }), ({ key }) => key[1]);
  assertEquals(users, [7, 8]);
  assertEquals((await first.get(["visits"])).value, new Deno.KvU64(2n));
  // Concurrent `number` and `bigint` sums give the same results as a local database.
  const add = (value, key = "plain") =>
    first.atomic().mutate({ type: "sum", key: [key], value }).commit();
  await Promise.all(Array.from({ length: 10 }, (_, i) => add(BigInt(i) - 20n)));
  assertEquals((await second.get(["plain"])).value, -155n);
  await add(2n ** 100n);
  assertEquals((await second.get(["plain"])).value, 2n ** 100n - 155n);
  await Promise.all([add(1.5, "number"), add(2, "number")]);
  assertEquals((await second.get(["number"])).value, 3.5);
  await add(5n, "visits");
  assertEquals((await second.get(["visits"])).value, new Deno.KvU64(7n));
  await assertRejects(() => add(1), Error, "two numbers of the same type");
  using other = await Deno.openKv(`${urls[0]}/kv/another`);
  assertEquals((await other.get(["visits"])).value, null);
}

Deno.test("a read replica serves eventual reads and watches, also without the voters", async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  cluster.join("edge", cluster.nodes[0], ["--role", "read-replica"]);
  await cluster.ready();
  const eventual = { consistency: "eventual" } as const;
  using kv = await open(cluster, 1, "shop:eventual");
  const watch = kv.watch([["a"]]).getReader();
  assertEquals((await watch.read()).value?.[0].value, null);
  await kv.set(["a"], 1);
  assertEquals((await watch.read()).value?.[0].value, 1);
  await watch.cancel();
  await assertRejects(() => kv.get(["a"]));
  using strong = await open(cluster, 1);
  assertEquals((await strong.get(["a"])).value, 1);
  await cluster.kill(cluster.nodes[0]);
  assertEquals((await kv.get(["a"], eventual)).value, 1);
  assertEquals((await Array.fromAsync(kv.list({ prefix: [] }, eventual))).length, 1);
});

Deno.test("a failing sum aborts the whole atomic operation, and the client throws", async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  using kv = await open(cluster, 0);
  await kv.set(["text"], "no number");
  const commit = kv.atomic().set(["before"], 1).sum(["text"], 1n);
  await assertRejects(() => commit.commit(), Error, "does not hold a KvU64");
  assertEquals((await kv.get(["before"])).value, null);
  const wrongName = `http://${cluster.nodes[0].http}/kv/no%20name`;
  await assertRejects(() => Deno.openKv(wrongName), TypeError);
});

Deno.test("sums are applied exactly once while the other nodes are killed in turn", async () => {
  await using cluster = TestCluster.start({ nodes: 3 });
  await cluster.ready();
  using kv = await open(cluster, 0);
  let stopped = false;
  let sums = 0n;
  const clients = Array.from({ length: 4 }, async () => {
    while (!stopped) {
      await kv.atomic().sum(["count"], 1n).commit();
      sums++;
    }
  });
  for (const node of [cluster.nodes[1], cluster.nodes[2]]) {
    await cluster.kill(node);
    const before = sums;
    await until("sums continue without the node", 20_000, () => sums > before + 20n);
    cluster.spawn(node);
    await cluster.ready();
  }
  stopped = true;
  await Promise.all(clients);
  assertEquals((await kv.get(["count"])).value, new Deno.KvU64(sums));
});

Deno.test("a handle with too many watches gets an error, and its other calls still work", async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  const url = `http://${cluster.nodes[0].http}/kv/rooms`;
  using kv = await Deno.openKv(url);
  using other = await Deno.openKv(url);
  const watch = (handle, room) => handle.watch([["room", room]]).getReader();
  const readers = Array.from({ length: 230 }, (_, room) => watch(kv, room));
  const opened = await Promise.allSettled(readers.map((reader) => reader.read()));
  const errors = opened.flatMap(({ reason }) => reason?.message ?? []);
  assertEquals(errors.length, 230 - 199);
  assert(errors.every((message) => message.includes("Deno.openKv() again")), errors[0]);
  const open = readers.filter((_, room) => opened[room].status === "fulfilled");
  await kv.set(["room", readers.indexOf(open[0])], "hello");
  assertEquals((await open[0].read()).value[0].value, "hello");
  open.push(watch(other, 0));
  await open.at(-1).read();
  await Promise.all(open.splice(0).map((reader) => reader.cancel()));
  const isAccepted = async () => {
    const reader = watch(kv, 0);
    return await reader.read().then(() => reader.cancel()).then(() => true, () => false);
  };
  await until("ended watches free their places", 30_000, isAccepted);
});
