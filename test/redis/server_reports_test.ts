// Tests what INFO, CLIENT, CLUSTER and SENTINEL report, and which errors failures become.

import { assertEquals, assertMatch, assertObjectMatch } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import type { ClusterView } from "../../src/node/service.ts";
import { ClusterTopology } from "../../src/redis/cluster_topology.ts";
import { failureReply } from "../../src/redis/errors.ts";
import { KeyCounts } from "../../src/redis/key_counts.ts";
import { failureOf, FakeNode, PARTITION } from "../http/fake_node.ts";
import { replies, type TestClient } from "./client.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";
import { SteppedClock } from "./stepped_clock.ts";

/** Returns the `name:value` or `name=value` fields of a text reply. */
async function readFields(client: TestClient, request: string): Promise<Record<string, string>> {
  const [text] = await replies(client, request);
  const fields = String(text).matchAll(/([\w|-]+)[:=](\S*)/g);
  return Object.fromEntries(fields.map(([, name, value]) => [name, value]));
}

/** Makes the node one of five: a and b lead slots, c is down, d is idle and e is a read replica. */
function joinCluster(node: FakeNode, hasGap = false): void {
  const view = node.cluster();
  const members = [..."abcde"].map((nodeId) => ({
    ...view.members[0],
    nodeId,
    reachable: nodeId !== "c",
    ...(nodeId === "e" && { role: "read-replica" as const }),
  }));
  const replicas = ["a", "b", "c"];
  const routing: ClusterView["routing"] = [
    { partition: PARTITION, slots: [[101, 16384], [0, 100]], replicas, leader: "a" },
    { partition: PARTITION + 1, slots: [[100, 101]], replicas, leader: hasGap ? "gone" : "b" },
  ];
  node.cluster = () => ({ ...view, members, routing });
  const reports = new Map(
    members.map(({ nodeId }) => [nodeId, { report: { redis: `${nodeId}:7` } }]),
  );
  Object.assign(node.overview, { reports: () => reports });
}

const toId = (nodeId: string) => nodeId.padEnd(40, "0");

Deno.test("INFO returns the requested sections in a fixed order", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const all =
    "Server Clients Memory Persistence Stats Replication CPU Commandstats Cluster Keyspace";
  const defaults = all.replace(" Commandstats", "");
  for (
    const [request, expected] of [
      ["INFO", defaults],
      ["INFO default", defaults],
      ["INFO ALL", all],
      ["INFO everything", all],
      ["INFO default commandstats", all],
      ["INFO cpu Server other", "Server CPU"],
    ]
  ) {
    const [text] = await replies(client, request);
    assertEquals(String(text).match(/(?<=# )\w+/g)!.join(" "), expected);
  }
});

Deno.test("INFO reports uptime, the first port, and memory with its peak", async () => {
  const clock = new ManualClock();
  let usedBytes = 0;
  await using test = await TestRedisServer.open({ clock, memoryBytes: () => usedBytes });
  const client = await test.client();
  for (
    const [bytes, used, peak] of [
      [1023, "1023B", "1023B"],
      [1024, "1.00K", "1.00K"],
      [2 ** 50, "1024.00T", "1024.00T"],
      [1.5 * 2 ** 20, "1.50M", "1024.00T"],
    ] as const
  ) {
    usedBytes = bytes;
    const fields = await readFields(client, "INFO memory");
    assertEquals([fields.used_memory_human, fields.used_memory_peak_human], [used, peak]);
  }
  clock.nowMs = 86_401_999;
  assertObjectMatch(await readFields(client, "INFO"), {
    uptime_in_seconds: "86401",
    uptime_in_days: "1",
    tcp_port: "1",
    used_cpu_user: "1.500000",
  });
});

Deno.test("INFO counts clients by state, and forgets those that disconnect", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client, other] = [await test.client(), await test.client()];
  const awaitCounts = (expected: string) =>
    until(`the counts are ${expected}`, 10_000, async () => {
      const info = await readFields(client, "INFO clients stats");
      return expected === [
        ...[info.connected_clients, info.blocked_clients, info.tracking_clients],
        ...[info.pubsub_channels, info.pubsub_patterns, info.pubsubshard_channels],
        info.tracking_total_keys,
      ].join(" ");
    });
  await replies(other, "HELLO 3", "CLIENT TRACKING ON", "MGET a b c d");
  other.send("SUBSCRIBE a\r\nPSUBSCRIBE a b\r\nSSUBSCRIBE a b c\r\nBLPOP list 0\r\n");
  await awaitCounts("2 1 1 1 2 3 4");
  assertObjectMatch(await readFields(client, "CLIENT LIST TYPE pubsub"), {
    flags: "Pbt",
    sub: "1",
    psub: "2",
    ssub: "3",
    cmd: "blpop",
    redir: "0",
    resp: "3",
  });
  other.close();
  await awaitCounts("1 0 0 0 0 0 0");
});

Deno.test("CLIENT INFO and CLIENT LIST report names, ages and modes", async () => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock });
  const [client, other] = [await test.client(), await test.client()];
  await client.call("PING");
  clock.nowMs = 2000;
  assertEquals(
    await replies(
      client,
      "CLIENT SETNAME n",
      "CLIENT SETINFO lib-name library",
      "CLIENT SETINFO LIB-VER 1.2",
      "CLIENT SETINFO other x",
    ),
    ["OK", "OK", "OK", "ERR Unrecognized option 'other'"],
  );
  assertObjectMatch(await readFields(client, "CLIENT INFO"), {
    flags: "N",
    multi: "-1",
    redir: "-1",
    user: "default",
    name: "n",
    "lib-name": "library",
    "lib-ver": "1.2",
  });
  await replies(client, "CLIENT TRACKING ON BCAST", "MULTI", "GET k");
  clock.nowMs = 5999;
  const expected = { id: "1", age: "5", idle: "3", flags: "xtB", multi: "1" };
  assertObjectMatch(await readFields(other, "CLIENT LIST ID 1"), expected);
});

Deno.test("CLIENT KILL closes the connections that match every filter", async () => {
  for (
    const [filters, reply, closed] of [
      ["ID 2", 1, [2]],
      ["ID 1", 0, []],
      ["ID 1 SKIPME no", 1, [1]],
      ["LADDR 127.0.0.1:2", 1, [3]],
      ["LADDR 127.0.0.1:2 ID 2", 0, []],
      ["ADDR client:1 SKIPME yes", 2, [2, 3]],
      ["ADDR client:2", 0, []],
      ["USER default", 2, [2, 3]],
      ["client:1", "OK", [1]],
    ] as const
  ) {
    await using test = await TestRedisServer.openUnhurried();
    const clients = [];
    for (const isClusterMode of [false, false, true]) {
      clients.push(await test.client({ isClusterMode }));
    }
    assertEquals(await replies(clients[0], `CLIENT KILL ${filters}`), [reply], filters);
    const found = [];
    for (const [i, client] of clients.entries()) {
      if (await Promise.race([client.closed, client.call("PING").catch(() => {})])) continue;
      found.push(i + 1);
    }
    assertEquals(found, [...closed], filters);
  }
});

Deno.test("CLUSTER lists the leaders' slots and omits other read replicas", async () => {
  await using test = await TestRedisServer.openUnhurried();
  joinCluster(test.node);
  const client = await test.client();
  await client.call("HELLO", 3);
  assertEquals(await client.call("CLUSTER", "SLOTS"), [
    [0, 99, ["a", 7, toId("a"), []]],
    [101, 16383, ["a", 7, toId("a"), []]],
    [100, 100, ["b", 7, toId("b"), []]],
  ]);
  assertEquals(String(await client.call("CLUSTER", "NODES")).split("\n"), [
    `${toId("a")} a:7@10007 myself,master - 0 0 3 connected 0-99 101-16383`,
    `${toId("b")} b:7@10007 master - 0 0 3 connected 100`,
    `${toId("c")} c:7@10007 master - 0 0 3 disconnected`,
    `${toId("d")} d:7@10007 master - 0 0 3 connected`,
    "",
  ]);
  const shards = await client.call("CLUSTER", "SHARDS") as Map<string, Map<string, unknown>[]>[];
  assertEquals<unknown>(
    shards.map((shard) => [shard.get("slots"), shard.get("nodes")![0].get("health")]),
    [[[0, 99, 101, 16383], "online"], [[100, 100], "online"]],
  );
  const state = { cluster_state: "ok", cluster_known_nodes: "4", cluster_size: "2" };
  assertObjectMatch(await readFields(client, "CLUSTER INFO"), state);
  assertEquals(await replies(client, "CLUSTER MYID", "WAIT 0 0"), [toId("a"), 1]);
  const sentinels = await client.call("SENTINEL", "SENTINELS", "m") as Map<string, string>[];
  assertEquals(
    sentinels.map((sentinel) => `${sentinel.get("ip")} ${sentinel.get("flags")}`),
    ["b sentinel", "c s_down,sentinel,disconnected", "d sentinel"],
  );
  const master = await client.call("SENTINEL", "MASTER", "m") as Map<string, string>;
  assertEquals([master.get("quorum"), master.get("num-other-sentinels")], ["3", "3"]);
  joinCluster(test.node, true);
  const degraded = { cluster_state: "fail", cluster_slots_assigned: "16383" };
  assertObjectMatch(await readFields(client, "CLUSTER INFO"), degraded);
});

Deno.test("CLUSTER counts and lists the keys of one slot", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await replies(client, "MSET {a}1 v {a}2 v b v");
  for (
    const [request, expected] of [
      ["KEYSLOT a", 15495],
      ["COUNTKEYSINSLOT 15495", 2],
      ["COUNTKEYSINSLOT 0", 0],
      ["COUNTKEYSINSLOT 16383", 0],
      ["COUNTKEYSINSLOT 16384", "ERR Invalid slot"],
      ["COUNTKEYSINSLOT -1", "ERR Invalid slot"],
      ["GETKEYSINSLOT 15495 9", ["{a}1", "{a}2"]],
      ["GETKEYSINSLOT 15495 1", ["{a}1"]],
      ["GETKEYSINSLOT 15495 0", []],
      ["GETKEYSINSLOT 15495 -1", "ERR Invalid number of keys"],
    ]
  ) assertEquals(await replies(client, `CLUSTER ${request}`), [expected]);
  test.node.nextFailure = failureOf("no-leader");
  assertMatch(String(await replies(client, "CLUSTER COUNTKEYSINSLOT 0")), /^CLUSTERDOWN /);
});

Deno.test("node reports are awaited for a second, and followed for a minute after their last use", async () => {
  const [node, clock] = [new FakeNode(), new SteppedClock()];
  const topology = new ClusterTopology(node, clock);
  let isRefreshed = false;
  void topology.refresh().then(() => isRefreshed = true);
  await clock.advance(980);
  assertEquals([isRefreshed, topology.moved("a")], [false, undefined]);
  await clock.advance(20);
  assertEquals(isRefreshed, true);
  joinCluster(node);
  for (let round = 0; round < 2; round++) {
    await topology.refresh();
    assertEquals(topology.moved("a")?.text, "MOVED 15495 a:7");
    await clock.advance(59_999);
    assertEquals(node.followers.size, 1);
    await clock.advance(1);
    assertEquals(node.followers.size, 0);
  }
});

Deno.test("each token keeps its 32 most recent master names, which must be single words", () => {
  const topology = new ClusterTopology(new FakeNode(), new SteppedClock());
  const names = Array.from({ length: 33 }, (_, i) => `m${i}`);
  topology.noteMasterName("own", "other");
  for (const name of [...names, "m5", "two words", ""]) topology.noteMasterName(name);
  const kept = names.slice(1).filter((name) => name !== "m5");
  assertEquals(topology.masterNames(), ["own", ...kept, "m5"]);
});

Deno.test("key counts are cached for five seconds, and survive a failed scan", async () => {
  const [node, clock] = [new FakeNode(), new ManualClock()];
  const counts = new KeyCounts(node, clock, 1000);
  await Promise.all([counts.count(), counts.count()]);
  assertEquals(node.pages.length, node.partitions.length);
  const countAfterPut = async (nowMs: number) => {
    const key = `redis-select-15/${clock.nowMs = nowMs}`;
    node.applyAt(key, { kind: "put", key, value: new Uint8Array(1), contentType: "x" });
    await counts.count();
    return counts.all[15].keys;
  };
  assertEquals([await countAfterPut(4999), await countAfterPut(5000)], [0, 2]);
  node.nextFailure = failureOf("no-leader");
  assertEquals([await countAfterPut(10_000), await countAfterPut(15_000)], [2, 4]);
});

Deno.test("a failure's error code invites a retry only if nothing was applied", () => {
  for (
    const [code, expected] of [
      ["no-leader", "CLUSTERDOWN"],
      ["forbidden", "NOPERM"],
      ["disk-full", "MISCONF"],
      ["memory-full", "OOM"],
      ["overloaded", "TRYAGAIN"],
      ["stopping", "TRYAGAIN"],
      ["not-leader", "TRYAGAIN"],
      ["timeout", "TRYAGAIN"],
      ["read-too-large", "ERR"],
    ] as const
  ) {
    const failures = [failureOf(code), failureOf(code, "unknown")];
    assertEquals(failures.map((one) => failureReply(one).text.split(" ")[0]), [
      expected,
      "UNKNOWN",
    ]);
  }
});
