// Tests the CLUSTER subcommands.

import { assertEquals, assertMatch, assertObjectMatch } from "@std/assert";
import { hashSlot } from "../../../src/base/slot.ts";
import { failureOf, PARTITION } from "../../http/fake_node.ts";
import { replies } from "../client.ts";
import { joinCluster } from "../fake_cluster.ts";
import { TestRedisServer } from "../harness.ts";
import { readFields } from "../report_fields.ts";
import { createPrincipal, handle, show } from "./calls.ts";
import { createKeyspace, shortenPages } from "./fake_keyspace.ts";

const toId = (nodeId: string) => nodeId.padEnd(40, "0");

Deno.test("CLUSTER orders the masters by their slots, and joins adjacent ranges", async () => {
  await using test = await TestRedisServer.openUnhurried();
  joinCluster(test.node);
  const view = test.node.cluster();
  const routing = [["b", 8000, 16384], ["d", 100, 8000], ["d", 0, 100]].map((
    [leader, start, end],
    i,
  ) => ({ partition: i + 1, slots: [[start, end]], replicas: [leader], leader }));
  test.node.cluster = () => ({ ...view, routing });
  const client = await test.client();
  await client.call("HELLO", 3);
  const ranges = await client.call("CLUSTER", "SLOTS");
  assertEquals(ranges.map(([first, last, [host]]) => `${host} ${first}-${last}`), [
    "d 0-7999",
    "b 8000-16383",
  ]);
  const shards = await client.call("CLUSTER", "SHARDS");
  assertEquals(shards.map((shard) => shard.get("slots")), [[0, 7999], [8000, 16383]]);
  const lines = String(await client.call("CLUSTER", "NODES")).trim().split("\n");
  assertEquals(lines.map((line) => `${line[0]}${line.split("connected")[1]}`), [
    "d 0-7999",
    "b 8000-16383",
    "a",
    "c",
  ]);
});

Deno.test("CLUSTER lists the leaders' slots and omits other read replicas", async () => {
  await using test = await TestRedisServer.openUnhurried();
  joinCluster(test.node);
  const client = await test.client();
  await client.call("HELLO", 3);
  assertEquals(await client.call("CLUSTER", "SLOTS"), [
    [0, 99, ["a", 7, toId("a"), []]],
    [100, 100, ["b", 7, toId("b"), []]],
    [101, 16383, ["a", 7, toId("a"), []]],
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
  assertEquals(await replies(client, "CLUSTER MYID"), [toId("a")]);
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

Deno.test("a slot's keys come from the partition that has the slot, if the port serves it", async () => {
  const { node, send } = createKeyspace("far {far}1 a");
  const slot = hashSlot("far");
  const count = (...ranges) => {
    const routing = ranges.map((range, i) => ({ partition: PARTITION + i, slots: [range] }));
    node.cluster = () => ({ routing });
    return send(`CLUSTER COUNTKEYSINSLOT ${slot}`);
  };
  assertEquals(await count([0, slot], [slot, slot + 1]), 2);
  assertEquals(await count([slot + 1, slot + 2], [slot, slot + 1]), 2);
  assertEquals(await count([0, slot]), 0);
  node.partitions = [PARTITION];
  assertEquals(await count([0, slot], [slot, slot + 1]), 0);
});

Deno.test("a slot's keys are read page by page until there are enough, within a token's prefixes", async () => {
  const principal = createPrincipal("p", { prefixes: ["{a}"] });
  const { node, send } = createKeyspace("a {a}1 {a}2 {a}3", { principal });
  shortenPages(node);
  assertEquals(await send(`CLUSTER GETKEYSINSLOT ${hashSlot("a")} 2`), ["{a}1", "{a}2"]);
  assertEquals(node.pages.length, 2);
});

Deno.test("a leader that this node cannot reach is reported as failed", async () => {
  const master = { id: "i", host: "h", port: 1, slots: [[0, 1]], isReachable: false };
  const context = {
    service: {},
    shares: { noteList() {} },
    topology: { refresh() {}, masters: () => [master] },
  };
  const [[, , , [node]]] = show(await handle("steps", "CLUSTER SHARDS", { context }));
  assertEquals(node.slice(-2), ["health", "failed"]);
});

Deno.test("READONLY takes effect only on a read replica, and READWRITE ends it", () => {
  for (const isReadReplica of [false, true]) {
    const call = { client: { isReadOnly: false }, context: { service: { isReadReplica } } };
    const states = ["READONLY", "READWRITE"].map((request) => {
      handle("respond", request, call);
      return call.client.isReadOnly;
    });
    assertEquals(states, [isReadReplica, false]);
  }
});
