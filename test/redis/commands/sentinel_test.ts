// Tests SENTINEL. `sim/scenarios/partial/sentinel_long_test.ts` tests how nodes agree on a master.

import { assertEquals } from "@std/assert";
import { replies } from "../client.ts";
import { joinCluster } from "../fake_cluster.ts";
import { TestRedisServer } from "../harness.ts";

Deno.test("a single node reports its advertised address for any master name", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client({ isClusterMode: true });
  for (
    const [address, expected] of [
      ["db1:6379", ["db1", "6379"]],
      ["[::1]:6379", ["::1", "6379"]],
      ["0.0.0.0:6379", ["h", "6379"]], // The host of the node's HTTP API.
    ] as const
  ) {
    test.door.sentinel.address = address;
    assertEquals(await client.call("SENTINEL", "get-master-addr-by-name", "any"), [...expected]);
  }
});

Deno.test("a node that does not reach a majority sends clients to the next sentinel", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("HELLO", 3);
  const observe = async (isCutOff: boolean) => {
    test.node.setCutOff(isCutOff);
    const [address, masters, quorum] = await replies(
      client,
      "SENTINEL get-master-addr-by-name mymaster",
      "SENTINEL masters",
      "SENTINEL ckquorum mymaster",
    );
    const [master] = masters as Map<string, string>[];
    return [address, master.get("name"), master.get("flags"), String(quorum).split(" ")[0]];
  };
  assertEquals(await observe(false), [["127.0.0.1", "1"], "mymaster", "master", "OK"]);
  assertEquals(await observe(true), [
    null,
    "mymaster",
    "s_down,o_down,master",
    "NOQUORUM",
  ]);
});

Deno.test("the other sentinels and the quorum omit read replicas", async () => {
  await using test = await TestRedisServer.openUnhurried();
  joinCluster(test.node);
  const view = { ...test.node.cluster(), partitions: [{ partition: 0, leaderNodeId: "a" }] };
  test.node.cluster = () => view;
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

Deno.test("a node remembers the latest master names that are single words", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const asked = Array.from({ length: 33 }, (_, i) => `m${i}`);
  for (const name of [...asked, "m5", "two words", ""]) {
    await client.call("SENTINEL", "MASTER", name);
  }
  const { names } = test.door.channels.peers.respond('{"sentinel":true}');
  assertEquals(names, [...asked.slice(1).filter((name) => name !== "m5"), "m5"]);
});
