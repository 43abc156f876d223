// Tests that each remedy for full memory restores writes, and that placement respects the members'
// memory and disks (invariant: moves-leave-room).

import { assert, assertEquals, assertMatch } from "@std/assert";
import { LEADER_DISK_FREE_BYTES_MIN } from "../../../../src/base/limits.ts";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { fetchJson, launch, listUnwritable, listVoters } from "./machines.ts";

const PARTITIONS = 8;
const OPTIONS = { nodes: 3, partitions: PARTITIONS };
const SMALL_MEMORY = { ...OPTIONS, redis: true, memoryMaxBytes: 8 * MiB };
const random = new SeededRandom(1);
/** A value that does not compress. */
const VALUE = Uint8Array.from({ length: 48 * KiB }, () => random.int(256));

const countReplicas = (cluster, name) =>
  listVoters(cluster).slice(1).filter((names) => names.includes(name)).length;

/** Stores values evenly, until `countMax` are stored or the cluster keeps rejecting them. */
async function grow(cluster, countMax = Infinity, prefix = "") {
  const keys = [];
  for (let failures = 0; failures < 4 && keys.length < countMax;) {
    const key = cluster.findTag(1 + keys.length % PARTITIONS) + `${prefix}${keys.length}`;
    const init = { method: "PUT", body: VALUE };
    const { ok } = await cluster.fetch(cluster.nodes[0], `/key/${key}`, init);
    failures = ok ? 0 : failures + 1;
    if (ok) keys.push(key);
    else await cluster.run(1000);
  }
  return keys;
}

async function requireWrites(cluster, limitMs = 30_000) {
  const endMs = cluster.scheduler.nowMs + limitMs;
  while ((await listUnwritable(cluster, cluster.nodes[0])).length > 0) {
    assert(cluster.scheduler.nowMs < endMs, "writes must resume");
    await cluster.run(1000);
  }
}

async function requireKeys(cluster, keys) {
  for (const key of keys) {
    const { value } = await fetchJson(cluster, cluster.nodes[0], `/key/${key}`);
    assert(value === VALUE.toBase64(), `${key} must keep its value`);
  }
}

/** Sends a command for every fifth key, and returns the other keys. */
async function changeFifth(user, keys, name, ...args) {
  const fifth = keys.filter((_, i) => i % 5 === 0);
  assertEquals(await user.pipeline(fifth.map((key) => [name, key, ...args])), fifth.map(() => 1));
  return keys.filter((key) => !fifth.includes(key));
}

/** Each remedy returns the keys that must remain. */
const REMEDIES = {
  "deleting a fifth": (_, user, keys) => changeFifth(user, keys, "DEL"),
  "expiring a fifth": (_, user, keys) => changeFifth(user, keys, "EXPIRE", 2),
  async flushing(_, user) {
    assertEquals(await user.call("FLUSHALL"), "OK");
    return [];
  },
  "adding one node of the same size"(cluster, _, keys) {
    launch(cluster, "added");
    return keys;
  },
};

Deno.test("with full memory, consumers drain their queue, and each remedy restores writes", async () => {
  await withIdleCluster(SMALL_MEMORY, async (cluster) => {
    const user = await RedisUser.connect(cluster, cluster.nodes[0]);
    let keys = [];
    for (const [round, [name, apply]] of Object.entries(REMEDIES).entries()) {
      const [wait, active] = [`{q}wait${round}`, `{q}active${round}`];
      await user.call("RPUSH", wait, "a", "b", "c");
      keys.push(...await grow(cluster, Infinity, `${round}-`));
      assertEquals((await listUnwritable(cluster, cluster.nodes[0])).length, PARTITIONS, name);
      assertEquals(await user.call("LMOVE", wait, active, "LEFT", "RIGHT"), "a", name);
      assertEquals(await user.call("LPOP", wait), "b", name);
      keys = await apply(cluster, user, keys);
      await requireWrites(cluster);
      await requireKeys(cluster, keys);
      const added = await grow(cluster, PARTITIONS, `more${round}-`);
      assertEquals(added.length, PARTITIONS, name);
      keys.push(...added);
    }
  });
});

Deno.test("added nodes restore writes where another program has made every disk low", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const keys = await grow(cluster, 16);
    for (const node of cluster.nodes) node.limitSpace(LEADER_DISK_FREE_BYTES_MIN / 4);
    await cluster.run(5000);
    assertEquals((await listUnwritable(cluster, cluster.nodes[0])).length, PARTITIONS);
    for (const name of ["a", "b", "c"]) launch(cluster, name);
    await requireWrites(cluster, 60_000);
    await requireKeys(cluster, keys);
  });
});

Deno.test("a repair that would fill the survivors waits, and every member says what it needs", async () => {
  const options = { ...SMALL_MEMORY, nodes: 4, deadAfterMs: 5000 };
  await withIdleCluster(options, async (cluster) => {
    await grow(cluster, 165);
    const [lost, ...survivors] = cluster.nodes.toReversed();
    lost.crash();
    await cluster.run(20_000);
    assertEquals(await listUnwritable(cluster, survivors[0]), []);
    for (const node of survivors) {
      const { unfitMoves } = await fetchJson(cluster, node, "/cluster/status");
      assertEquals(unfitMoves.length, countReplicas(cluster, lost.name));
      assertMatch(unfitMoves[0].reason, /has no memory for a replica of \d MiB, and needs \d MiB/);
    }
    launch(cluster, "successor");
    await cluster.until("it is replaced", 30_000, () => countReplicas(cluster, lost.name) === 0);
    await cluster.run(2000);
    assertEquals((await fetchJson(cluster, survivors[0], "/cluster/status")).unfitMoves, undefined);
  });
});

Deno.test("a small disk gets a small share, which shrinks as the data grows, and then rests", async () => {
  let moveCount = 0;
  const onLog = (_node, _message, { event }) => moveCount += Number(event === "move.started");
  await withIdleCluster({ ...OPTIONS, deadAfterMs: 5000, onLog }, async (cluster) => {
    await grow(cluster, 80);
    launch(cluster, "small").limitSpace(LEADER_DISK_FREE_BYTES_MIN + 3 * MiB);
    const settle = async () => {
      await cluster.run(45_000);
      moveCount = 0;
      await cluster.run(45_000);
      assertEquals([moveCount, await listUnwritable(cluster, cluster.nodes[0])], [0, []]);
      return countReplicas(cluster, "small");
    };
    const before = await settle();
    assert(before > 0 && before < 6, `it has ${before} replicas`);
    await grow(cluster, 120, "more");
    const after = await settle();
    assert(after < before, `it has ${after} replicas, and had ${before}`);
  });
});
