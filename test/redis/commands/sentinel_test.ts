// Tests SENTINEL. Each node reports itself as the master while it can reach a majority.

import { assertEquals } from "@std/assert";
import { checkHealth, connectable } from "../../../src/redis/commands/sentinel.ts";
import { replies } from "../client.ts";
import { joinCluster } from "../fake_cluster.ts";
import { TestRedisServer } from "../harness.ts";

Deno.test("a node reports its advertised address for any master name", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client({ isClusterMode: true });
  for (
    const [address, expected] of [
      ["db1:6379", ["db1", "6379"]],
      ["[::1]:6379", ["::1", "6379"]],
      ["0.0.0.0:6379", ["h", "6379"]], // The host of the node's HTTP API.
    ] as const
  ) {
    test.door.advertisedAddress = address;
    assertEquals(await client.call("SENTINEL", "get-master-addr-by-name", "any"), [...expected]);
  }
});

Deno.test("a node that does not reach a majority sends clients to the next sentinel", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("HELLO", 3);
  const view = test.node.cluster();
  const observe = async (reachable: readonly boolean[]) => {
    const others = reachable.map((reachable, i) => ({
      ...view.members[0],
      nodeId: `other${i}`,
      reachable,
    }));
    test.node.cluster = () => ({ ...view, members: [...view.members, ...others] });
    const [address, masters, quorum] = await replies(
      client,
      "SENTINEL get-master-addr-by-name mymaster",
      "SENTINEL masters",
      "SENTINEL ckquorum mymaster",
    );
    const [master] = masters as Map<string, string>[];
    return [address, master.get("name"), master.get("flags"), String(quorum).split(" ")[0]];
  };
  assertEquals(await observe([true, false]), [["127.0.0.1", "1"], "mymaster", "master", "OK"]);
  assertEquals(await observe([false, false]), [
    null,
    "mymaster",
    "s_down,o_down,master",
    "NOQUORUM",
  ]);
});

Deno.test("the other sentinels and the quorum omit read replicas", async () => {
  await using test = await TestRedisServer.openUnhurried();
  joinCluster(test.node);
  const client = await test.client();
  await client.call("HELLO", 3);
  const sentinels = await client.call("SENTINEL", "SENTINELS", "m") as Map<string, string>[];
  assertEquals(
    sentinels.map((sentinel) => `${sentinel.get("ip")} ${sentinel.get("flags")}`),
    ["b sentinel", "c s_down,sentinel,disconnected", "d sentinel"],
  );
  const master = await client.call("SENTINEL", "MASTER", "m") as Map<string, string>;
  assertEquals([master.get("quorum"), master.get("num-other-sentinels")], ["3", "3"]);
});

Deno.test("a wildcard host becomes the HTTP host of the same node, if that is a member", () => {
  const members = [{ nodeId: "a", http: "first:80" }, { nodeId: "b", http: "second:80" }];
  const context = { service: { cluster: () => ({ members }) } };
  const hosts = [["b", "::"], ["b", "own"], ["gone", "::"]]
    .map(([nodeId, host]) => connectable(context, nodeId, { host, port: 1 }).host);
  assertEquals(hosts, ["second", "own", "::"]);
});

Deno.test("a node is up once it has a map and reaches a majority of the undrained members", () => {
  const members = [{ reachable: true }, { state: "drained" }, { role: "read-replica" }];
  for (const hasMap of [false, true]) {
    assertEquals(checkHealth({ service: { hasMap, cluster: () => ({ members }) } }), {
      memberCount: 1,
      reachableCount: 1,
      quorum: 1,
      isUp: hasMap,
    });
  }
});

Deno.test("a node remembers the master names that clients have asked for", async () => {
  await using test = await TestRedisServer.openUnhurried();
  await replies(await test.client(), "SENTINEL MASTER a", "SENTINEL get-master-addr-by-name b");
  assertEquals(test.door.topology.masterNames(), ["a", "b"]);
});
