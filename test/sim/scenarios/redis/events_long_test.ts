// Tests keyspace notifications on five nodes: the leader, its followers, and nodes without a replica.

import { assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { RELEASED_PROTOCOL } from "../../world/released_protocol.ts";
import { withRedisCluster } from "./placement.ts";

const CALL_ALL = "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(words)) end";
const SENDERS = [
  (requests) => requests,
  (requests) => [["MULTI"], ...requests, ["EXEC"]],
  (requests) => [["EVAL", CALL_ALL, 0, JSON.stringify(requests)]],
];
/** Commands on the keys A and B. The long item makes A a large collection. */
const STORY = `SADD B a b; RPUSH A ${"x".repeat(20_000)} y z; LPOP A; SREM B a; EXPIRE A 1000;
  SPOP B; INCR B; RPOP A; PERSIST A; LTRIM A 1 0`;
const EVENTS = {
  A: ["rpush", "lpop", "expire", "rpop", "persist", "ltrim", "del"],
  B: ["sadd", "srem", "spop", "del", "incrby"],
};

/** Sends the story to every node in every way at once. Returns its keys, of two partitions each. */
async function tell({ cluster, dial }, stem) {
  const stories = cluster.nodes.flatMap((node) =>
    SENDERS.map(async (wrap, i) => {
      const [A, B] = [1, 2].map((at) => cluster.findKey(at, `${stem}/${node.name}/${i}/`));
      const requests = STORY.split(/;\s+/)
        .map((line) => line.split(" ").map((word) => ({ A, B })[word] ?? word));
      const replies = await (await dial(node)).pipeline(wrap(requests));
      assertEquals(replies.flat().filter((reply) => reply instanceof Error), []);
      return [[A, EVENTS.A], [B, EVENTS.B]];
    })
  );
  return (await Promise.all(stories)).flat();
}

async function assertEventsOnEveryNode(scene) {
  const heard = await Promise.all(scene.cluster.nodes.map(async (node) => {
    const [subscriber, events] = [await scene.dial(node), new Map()];
    await subscriber.call("PSUBSCRIBE", "__keyspace@0__:*");
    subscriber.onMessage = ([, , channel, name]) =>
      events.getOrInsert(channel.split(":")[1], []).push(name);
    return events;
  }));
  const expected = new Map(await tell(scene, "heard"));
  await sleep(500);
  for (const events of heard) assertEquals(events, expected);
}

Deno.test("every node announces the events of Redis, whichever node has run the commands", () =>
  withRedisCluster({ nodes: 5, partitions: 2 }, assertEventsOnEveryNode));

Deno.test("commands with events work beside older nodes, after a rollback, and during the raise", () =>
  withRedisCluster(
    { nodes: 5, partitions: 2, protocol: RELEASED_PROTOCOL, raiseLevelAfterMs: 3_600_000 },
    async (scene) => {
      const { cluster: { nodes }, locate, restart, fetch } = scene;
      const [old] = locate("k").followers;
      for (const node of nodes) await restart(node, { protocol: undefined });
      await tell(scene, "upgraded");
      await restart(old, { protocol: RELEASED_PROTOCOL });
      await tell(scene, "mixed");
      await restart(old, { protocol: undefined });
      const raising = fetch("http://n0:80/cluster/level", {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ action: "raise" }),
      });
      await tell(scene, "raising");
      assertEquals((await raising).status, 200);
      await sleep(500);
      await assertEventsOnEveryNode(scene);
    },
  ));
