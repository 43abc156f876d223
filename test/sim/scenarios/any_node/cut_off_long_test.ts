// Tests when a node counts as cut off, and what a node in a minority still serves.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { withIdleCluster, withSdkCluster } from "../checked_cluster.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { until } from "./scene.ts";

/** Returns the list to which every node's changes of the state are appended. */
function recordChanges(nodes: readonly SimNode[]): string[] {
  const changes: string[] = [];
  for (const node of nodes) node.api.onCutOffChange((is) => changes.push(`${node.name} ${is}`));
  return changes;
}

Deno.test("an idle node is cut off within 4 s, and until it reaches a majority again", () =>
  withIdleCluster({ nodes: 3, partitions: 2 }, async (cluster) => {
    const changes = recordChanges(cluster.nodes);
    for (const isOneWay of [false, true]) {
      if (isOneWay) { for (const to of ["n1", "n2"]) cluster.network.blackhole("n0", to); }
      else cluster.network.partition(["n0"], ["n1", "n2"]);
      await cluster.run(4000);
      assertEquals(changes, ["n0 true"]);
      await cluster.run(20_000);
      assertEquals(changes.splice(0), ["n0 true"]);
      cluster.network.healAll();
      await cluster.run(5000);
      assertEquals(changes.splice(0), ["n0 false"]);
    }
  }));

Deno.test("a broken link, a short outage and the node's own pause cut no node off", () =>
  withIdleCluster({ nodes: 3, partitions: 2 }, async (cluster) => {
    const { network, nodes } = cluster;
    cluster.join("e0", "read-replica");
    await cluster.settle();
    const changes = recordChanges(nodes);
    network.partition(["n0"], ["n1"]);
    network.partition(["e0"], ["n0", "n1"]);
    await cluster.run(10_000);
    network.healAll();
    await cluster.run(5000);
    network.partition(["n0"], ["n1", "n2"]);
    await cluster.run(1200);
    network.healAll();
    await cluster.run(5000);
    nodes[0].process!.incarnation.pause();
    await cluster.run(10_000);
    nodes[0].process!.incarnation.resume();
    await cluster.run(5000);
    assertEquals(changes, []);
  }));

Deno.test("a read replica is cut off with the only voter that it reaches", () =>
  withIdleCluster({ nodes: 3, partitions: 2, deadAfterMs: 5000 }, async (cluster) => {
    cluster.join("e0", "read-replica");
    await cluster.settle();
    const changes = recordChanges(cluster.nodes);
    cluster.network.partition(["n0", "e0"], ["n1", "n2"]);
    await cluster.run(4000);
    assertEquals(changes.sort(), ["e0 true", "n0 true"]);
  }));

Deno.test("a voter that only a read replica reaches is replaced", () =>
  withIdleCluster({ nodes: 4, partitions: 2, deadAfterMs: 5000 }, async (cluster) => {
    cluster.join("e0", "read-replica");
    await cluster.settle();
    const count = () => cluster.replicaCounts(cluster.nodes[0]).n3;
    assert(count() > 0);
    cluster.network.partition(["n3"], ["n0", "n1", "n2"]);
    await cluster.until("n3 has no replica", 40_000, () => count() === 0);
  }));

Deno.test("a minority serves the partitions whose majority it has, and sends other clients away", () =>
  withSdkCluster({ nodes: 5, partitions: 5 }, async ({ cluster, fetch, connect }) => {
    const { routing, members } = cluster.view(cluster.nodes[0]);
    const listHosts = ({ replicas }) =>
      replicas.map((id) => members.find((m) => m.nodeId === id)!.name);
    const minority = listHosts(routing[0]).slice(0, 2);
    const majority = members.map(({ name }) => name).filter((name) => !minority.includes(name));
    const lost = routing.find((one) =>
      listHosts(one).filter((n) => minority.includes(n)).length === 1
    )!;
    const victim = cluster.nodes.find(({ name }) =>
      minority.includes(name) && listHosts(lost).includes(name)
    )!;
    const keyOf = ({ partition }) => cluster.findKey(partition);
    const url = `http://${victim.name}:80`;
    const watch = (query: string) =>
      fetch(`${url}/watch?${query}`).then(({ body }) =>
        Array.fromAsync(body!, (chunk) => new TextDecoder().decode(chunk))
      );
    const ended: string[] = [];
    for (const query of [`key=${keyOf(routing[0])}`, `key=${keyOf(lost)}`, "prefix="]) {
      watch(query).then((texts) => ended.push(`${query} ${texts.join().includes("no-leader")}`));
    }
    const kv = await connect();
    const poll = `${url}/watch?until=now&after=${(await kv.changes({ prefix: "" })).cursor}`;
    const nearMinority = await connect({
      async fetch(to, init) {
        if (!minority.includes(new URL(String(to)).hostname)) await sleep(20);
        return await fetch(to, init);
      },
    });
    for (const _ of cluster.nodes) await nearMinority.count({ prefix: "none/" });
    const cache = await nearMinority.cache({ prefix: "k" });
    cluster.network.partition(minority, majority);
    await sleep(5000);
    assert(!victim.api.isCutOff);
    assertEquals(ended.sort(), [`key=${keyOf(lost)} true`, "prefix= true"]);
    const put = (key: string) => fetch(`${url}/key/${key}`, { method: "PUT", body: "1" });
    assertEquals((await put(keyOf(routing[0]))).status, 201);
    const startMs = performance.now();
    assertStringIncludes(await (await put(keyOf(lost))).text(), "use another node");
    assert(performance.now() - startMs < 50);
    assertEquals((await fetch(`${poll}&prefix=`)).status, 200);
    assertEquals((await fetch(`${poll}&key=${keyOf(lost)}`)).status, 503);
    for (const partition of [routing[0], lost]) await kv.set(keyOf(partition), 2);
    await sleep(10_000);
    assertEquals(cache.size, 2, "the cache has asked both sides");
  }));

Deno.test("a client without a majority keeps its stale reads, gets errors, and recovers", () =>
  withSdkCluster({ nodes: 3, partitions: 2 }, async ({ cluster, connect }) => {
    const warnings: string[] = [];
    const log = (level, message) => level === "warn" && warnings.push(message);
    const kv = await connect({ hooks: { log }, timeoutMs: 3000 });
    await kv.set("k", 1);
    const watch = kv.watch({ key: "k" });
    await watch.ready;
    const event = watch.next();
    const limited = kv.watch({ key: "k" }, { reconnectTimeoutMs: 2000 });
    await limited.ready;
    const ending = limited.next().catch((error) => error);
    cluster.network.partition(["n0"], ["n1", "n2"]);
    cluster.network.partition(["n1"], ["n2"]);
    const cutMs = performance.now();
    await until(() => warnings.length > 0);
    const { code, retryable, message } = await ending;
    assert(performance.now() - cutMs < 10_000);
    assertEquals([code, retryable], ["deadline", true]);
    assertStringIncludes(message, "cut off");
    assertEquals((await kv.get("k", { consistency: "stale" })).value, 1);
    for (
      const failing of [kv.set("k", 2), kv.cache({ prefix: "k" })].map((p) => p.catch((e) => e))
    ) {
      const error = await failing;
      assertEquals([error.outcome, error.retryable], ["none", true]);
      assertStringIncludes(error.message, "cut off");
    }
    cluster.network.healAll();
    await kv.set("k", 3, { timeoutMs: 10_000 });
    assertEquals((await kv.watch({ key: "k" }, { after: limited.cursor }).next()).value.value, 3);
    assertEquals([(await event).value.value, warnings.length], [3, 1]);
  }));

Deno.test("a watch whose nodes all hang warns on the console within 10 s", () =>
  withSdkCluster({ nodes: 3, partitions: 1 }, async ({ cluster, connect }) => {
    const watch = (await connect()).watch({ key: "k" });
    await watch.ready;
    watch.next();
    const { warn } = console;
    const warnings: string[] = [];
    console.warn = (text) => warnings.push(text);
    for (const node of cluster.nodes) node.process!.incarnation.pause();
    await sleep(10_000).finally(() => console.warn = warn);
    assertStringIncludes(warnings.join(), "waiting for a node");
  }));

Deno.test("a node that wakes from a hang does not remove the lock that its waiter has won", () =>
  withSdkCluster({ nodes: 3, partitions: 1 }, async ({ cluster, connect }) => {
    const [first, second] = [await connect(), await connect()];
    const held = await first.lock("job", { ttlMs: 60_000 });
    const waiting = second.lock("job", { ttlMs: 60_000 });
    await sleep(500);
    const { incarnation } = cluster.findLeader(1)!.process!;
    incarnation.pause();
    await held.release();
    const won = await waiting;
    incarnation.resume();
    await sleep(3000);
    assert(!won.signal.aborted);
    assertEquals(await first.tryLock("job"), undefined);
  }));
