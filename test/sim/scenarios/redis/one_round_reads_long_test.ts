// Tests that multi-partition reads take one round, and still see one state
// (invariant: one-round-reads).

import { assertEquals, assertLess, assertNotEquals } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { addDistantReplica, withRedisCluster } from "./placement.ts";

const TRIP_MS = 100;
const GET_BOTH = "return {redis.call('GET', KEYS[1]), redis.call('GET', KEYS[2])}";

/** Ways to read two strings. The last replies hold the two values. */
const READS = {
  MGET: (a, b) => [["MGET", a, b]],
  pipeline: (a, b) => [["GET", a], ["GET", b]],
  MULTI: (a, b) => [["MULTI"], ["GET", a], ["GET", b], ["EXEC"]],
  EVAL: (a, b) => [["EVAL", GET_BOTH, 2, a, b]],
  EVAL_RO: (a, b) => [["EVAL_RO", GET_BOTH, 2, a, b]],
};

const readBoth = async (client, form, a, b) =>
  (await client.pipeline(READS[form](a, b))).flat().slice(-2);

async function countTrips(run) {
  const startMs = performance.now();
  await run();
  return Math.round((performance.now() - startMs) / TRIP_MS);
}

/** Runs a program with a client of a distant read replica, and a client near the leaders. */
function withDistantClient(program) {
  return withRedisCluster({ nodes: 3, partitions: 2, checksInvariants: false }, async (scene) => {
    const dialFar = await addDistantReplica(scene, TRIP_MS);
    const keys = (stem) => [1, 2].map((partition) => scene.cluster.findKey(partition, stem));
    const near = await scene.dial(scene.cluster.nodes[0]);
    await program({ far: await dialFar(), near, keys });
  });
}

Deno.test("a distant read of several keys takes one round trip beside writes of other keys", () =>
  withDistantClient(async ({ far, near, keys }) => {
    const [strings, sets, absent, busy] = ["string", "set", "absent", "busy"].map(keys);
    await near.pipeline([...strings.map((key) => ["SET", key, 1]), ["SADD", sets[0], "m"]]);
    await using _ = repeat(async () => {
      for (const key of busy) await near.call("INCR", key);
      await sleep(60);
    });
    const cases = [
      ...Object.values(READS).map((read) => [read(...strings), ["1", "1"]]),
      ...Object.values(READS).map((read) => [read(...absent), [null, null]]),
      [[["EXISTS", ...strings, ...absent]], [2]],
      [[["SUNION", ...sets]], ["m"]],
    ];
    for (const [commands, expected] of cases) {
      // After a pause, the node must also ask for the partitions' times.
      for (const pauseMs of [600, 0]) {
        await sleep(pauseMs);
        const trips = await countTrips(async () => {
          assertEquals((await far.pipeline(commands)).flat().slice(-expected.length), expected);
        });
        assertEquals(trips, 1, `${commands.join(" ")} after ${pauseMs} ms`);
      }
    }
  }));

Deno.test("a distant read that keeps losing to writers locks its keys early", () =>
  withDistantClient(async ({ far, near, keys }) => {
    const [a, b] = keys("k");
    await using _ = repeat(() => near.call("MSET", a, performance.now(), b, performance.now()));
    await sleep(300);
    const trips = await countTrips(async () => {
      assertEquals(new Set(await far.call("MGET", a, b)).size, 1);
    });
    assertLess(trips, 7);
  }));

Deno.test("a node without replicas reads unchanged keys in one round trip", () =>
  withRedisCluster({ nodes: 5, partitions: 8 }, async (scene) => {
    const { cluster: { network, nodes }, dial, findKey, locate, partitionOf } = scene;
    const [own] = locate("a").outsiders;
    const isElsewhere = (key) => locate(key).outsiders.includes(own);
    const b = findKey("b", (key) => isElsewhere(key) && partitionOf(key) !== partitionOf("a"));
    const [writer, reader] = [await dial(locate("a").leader), await dial(own)];
    await writer.call("MSET", "a", 1, b, 2);
    for (const node of nodes) network.slow(own.name, node.name, TRIP_MS / 2);
    await reader.call("MGET", "a", b);
    const usualTrips = await countTrips(() => reader.call("GET", "a"));
    for (const form of Object.keys(READS)) {
      const read = async () => assertEquals(await readBoth(reader, form, "a", b), ["1", "2"]);
      assertEquals(await countTrips(read), usualTrips, form);
    }
  }));

/**
 * Runs `race` for each way to read. The readers' node leads the partition of `near`, and its read
 * of `far` arrives much later. Each writer is at the leader of its key.
 */
function withRaces(race) {
  return withRedisCluster({ nodes: 3, partitions: 3, gathersLeaders: false }, async (scene) => {
    const { cluster: { network }, dial, locate } = scene;
    const findLeaders = () => [1, 2].map((one) => locate(scene.cluster.findKey(one, "k")).leader);
    while (new Set(findLeaders().filter(Boolean)).size < 2) await sleep(1000);
    const [own, other] = findLeaders();
    network.slow(own.name, other.name, TRIP_MS);
    const [nearWriter, farWriter] = [await dial(own), await dial(other)];
    for (const form of Object.keys(READS)) {
      const [near, far] = [1, 2].map((partition) => scene.cluster.findKey(partition, form));
      const read = async () => await readBoth(await dial(own), form, far, near);
      await race({ form, near, far, nearWriter, farWriter, read });
    }
  });
}

Deno.test("a read does not see the later of two updates without the earlier", () =>
  withRaces(async ({ form, near, far, nearWriter, farWriter, read }) => {
    await Promise.all([nearWriter.call("SET", near, "old"), farWriter.call("SET", far, "old")]);
    await sleep(600);
    const reading = read();
    await sleep(20);
    await nearWriter.call("SET", near, "new");
    await farWriter.call("SET", far, "new");
    assertNotEquals(await reading, ["new", "old"], form);
  }));

Deno.test("a read does not miss both a key that is deleted and its earlier replacement", () =>
  withRaces(async ({ form, near, far, nearWriter, farWriter, read }) => {
    await farWriter.call("SET", far, 1);
    await sleep(600);
    const reading = read();
    await sleep(20);
    await nearWriter.call("SET", near, 1);
    await farWriter.call("DEL", far);
    assertNotEquals(await reading, [null, null], form);
  }));

Deno.test("a read does not miss both a key that expires and its earlier replacement", () =>
  withRaces(async ({ form, near, far, nearWriter, farWriter, read }) => {
    await farWriter.call("SET", far, 1, "PX", 680);
    await sleep(600);
    const reading = read();
    await sleep(20);
    await nearWriter.call("SET", near, 1);
    assertNotEquals(await reading, [null, null], form);
  }));
