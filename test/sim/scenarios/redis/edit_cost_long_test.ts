// Tests that a small edit of a collection costs the same, whatever the size of the collection and
// wherever its keys are. The cost is counted in the bytes that the nodes log and send each other.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

/** Numbers of members. The collections are all large, and the last exceeds 1 MiB. */
const SIZES = [100, 400, 2200];
/** Allowance for heartbeats. The smallest collection has 50,000 bytes. */
const NOISE_BYTES = 3000;
const FILL_COUNT = 100;
const member = (i: number) => String(i).padStart(500, "0");

let addedCount = 0;

/** For each type, the arguments that add member `i`, and a small edit in the middle or at an end. */
const TYPES = {
  list: { fill: "RPUSH", add: (i) => [member(i)], edit: (key) => ["RPOPLPUSH", key, key] },
  set: {
    fill: "SADD",
    add: (i) => [member(i)],
    edit: (key, i) => ["SADD", key, `${member(i)}+${addedCount++}`],
  },
  hash: {
    fill: "HSET",
    add: (i) => [member(i), 1],
    edit: (key, i) => ["HINCRBY", key, member(i), 1],
  },
  zset: {
    fill: "ZADD",
    add: (i) => [i, member(i)],
    edit: (key, i) => ["ZINCRBY", key, 50, member(i)],
  },
  stream: { edit: (key, i) => ["XADD", key, "MINID", i - 19, "*", "f", member(i)] },
};

const FILL_STREAM =
  `for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], i .. '-1', 'f', ARGV[2]) end`;

async function fill(user: RedisUser, type: string, key: string, size: number): Promise<void> {
  if (type === "stream") return void await user.call("EVAL", FILL_STREAM, 1, key, size, member(0));
  const { fill, add } = TYPES[type];
  const pieces = Array.from({ length: size / FILL_COUNT }, (_, piece) => {
    const added = Array.from({ length: FILL_COUNT }, (_, i) => add(piece * FILL_COUNT + i));
    return [fill, key, ...added.flat()];
  });
  await user.pipeline(pieces);
}

const RUN_ALL = "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(words)) end";

/** The ways to send some edits. The script does not declare its keys. */
const FORMS = {
  alone: (edits) => edits,
  MULTI: (edits) => [["MULTI"], ...edits, ["EXEC"]],
  script: (edits) => [["EVAL", RUN_ALL, 0, JSON.stringify(edits.map((edit) => edit.map(String)))]],
};

/** Returns the running totals of the bytes that all nodes write to disk and to their peers. */
function countBytes({ nodes, network }: IdleCluster): { logged: number; sent: number } {
  const totals = { logged: 0, sent: 0 };
  for (const { disk } of nodes) {
    const write = disk.write.bind(disk);
    disk.write = (path, file, bytes, offset) => {
      if (path.includes("wal")) totals.logged += bytes.length;
      write(path, file, bytes, offset);
    };
  }
  network.onSend = ({ from }, _, bytes) => {
    if (!from.startsWith("user")) totals.sent += bytes.length;
  };
  return totals;
}

/** Returns two hash tags whose partitions share as few nodes as possible. */
function chooseTags(cluster: IdleCluster): { tags: string[]; sharedCount: number } {
  const { api } = cluster.nodes[0];
  const homes = api.cluster().routing.map(({ partition, replicas }) => (
    { tag: cluster.findTag(partition), replicas }
  ));
  const pairs = homes.flatMap((a, i) =>
    homes.slice(0, i).map((b) => ({
      tags: [a.tag, b.tag],
      sharedCount: a.replicas.filter((node) => b.replicas.includes(node)).length,
    }))
  );
  return pairs.sort((a, b) => a.sharedCount - b.sharedCount)[0];
}

const TIERED = Object.fromEntries(Array.from({ length: 6 }, (_, i) => [`n${i}`, 1024]));

for (const options of [{ nodes: 3 }, { nodes: 6, budgetBytesOf: TIERED }]) {
  Deno.test(`on ${options.nodes} nodes, a small edit costs the same in a collection of any size`, () =>
    withIdleCluster({ ...options, partitions: 8, redis: true }, async (cluster) => {
      const { tags, sharedCount } = chooseTags(cluster);
      assertEquals(sharedCount, 6 - options.nodes);
      const user = await RedisUser.connect(cluster, cluster.nodes[0]);
      const totals = countBytes(cluster);
      let position = 0;
      /** Returns the lowest costs of three runs, which leaves out snapshots and gossip. */
      const measure = async (createRequests: (position: number) => unknown[][]) => {
        const lowest = { logged: Infinity, sent: Infinity };
        for (let run = 0; run < 3; run++) {
          totals.logged = totals.sent = 0;
          const replies = await user.pipeline(createRequests(20 + position++ % 20));
          assert(!`${replies}`.includes("error"), `${replies}`);
          await cluster.run(20);
          for (const name in lowest) lowest[name] = Math.min(lowest[name], totals[name]);
        }
        return lowest;
      };
      for (const [type, { edit }] of Object.entries(TYPES)) {
        const keysOf = (size: number) => tags.map((tag) => `${tag}${type}:${size}`);
        for (const size of SIZES) for (const key of keysOf(size)) await fill(user, type, key, size);
        await cluster.run(1500);
        for (const [form, wrap] of Object.entries(FORMS)) {
          for (const used of form === "alone" ? [[0], [1]] : [[0], [1], [0, 1]]) {
            const costs = [];
            for (const size of SIZES) {
              const keys = used.map((i) => keysOf(size)[i]);
              costs.push(await measure((i) => wrap(keys.map((key) => edit(key, i)))));
            }
            const what = `${type}, ${form}, partitions ${used}: ${JSON.stringify(costs)}`;
            for (const name of ["logged", "sent"]) {
              const [first, ...others] = costs.map((cost) => cost[name]);
              assert(first > 0 && Math.max(...others) < 1.25 * first + NOISE_BYTES, what);
            }
          }
        }
        await user.call("DEL", ...SIZES.flatMap(keysOf));
      }
    }));
}

Deno.test("commands on huge or random members of a remote collection send a bounded amount", () =>
  withIdleCluster({ nodes: 4, partitions: 1, redis: true }, async (cluster) => {
    const far = cluster.nodes.find((node) => cluster.replicaCounts(node)[node.name] === 0);
    const user = await RedisUser.connect(cluster, far);
    const fields = Array.from({ length: 40 }, (_, i) => `f${i}`);
    for (const field of fields) await user.call("HSET", "hash", field, field.repeat(130_000));
    await fill(user, "set", "set", 1000);
    await cluster.run(1500);
    const totals = countBytes(cluster);
    assertEquals((await user.call("SPOP", "set")).length, member(0).length);
    assert(totals.sent < 20_000, `SPOP has sent ${totals.sent} bytes`);
    assertEquals(await user.call("HDEL", "hash", ...fields.filter((_, i) => i % 2)), 20);
    assert(totals.sent < 4_000_000, `HDEL has sent ${totals.sent} bytes`);
  }));
