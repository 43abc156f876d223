// Tests that a cluster at its memory limit can be emptied, and that only draining uses its reserve.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { times } from "../../../support/arrays.ts";

const MiB = 1024 * 1024;
const OPTIONS = { nodes: 3, partitions: 4, redis: true, memoryMaxBytes: 8 * MiB };
const random = new SeededRandom(1);
/** A value that compresses little. */
const PAYLOAD = Array.from({ length: 60_000 }, () => String.fromCharCode(40 + random.int(80))).join(
  "",
);

async function connect(cluster: IdleCluster): Promise<RedisUser> {
  return await RedisUser.connect(cluster, cluster.nodes[0]);
}

/** Stores payloads until the cluster keeps refusing them, after it has trimmed its histories. */
async function fill(cluster: IdleCluster, user: RedisUser): Promise<void> {
  for (let i = 0, refusals = 0; refusals < 3; i++) {
    assert(i < 2000, "the memory limit was never reached");
    const reply = await user.call("SET", `payload:${i}`, PAYLOAD);
    refusals = reply === "OK" ? 0 : refusals + 1;
    if (refusals > 0) await cluster.run(500);
  }
}

/** A worker's step: pops a job, and locks and logs it under keys of other partitions. */
const TAKE = `local id = redis.call('RPOPLPUSH', 'wait', 'active')
  redis.call('SET', 'lock:' .. id, 'token', 'PX', 30000)
  redis.call('XADD', 'events', '*', 'active', id)
  return id`;

Deno.test("a full cluster serves pops, trims, removals and workers, but no additions", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const user = await connect(cluster);
    await user.pipeline([
      ["RPUSH", "wait", ...times(400, (i) => `job-${i}`)],
      ["SET", "meta", 1],
      ["SADD", "set", "a", "b"],
      ["HSET", "hash", "a", 1, "b", 2],
      ["ZADD", "zset", 1, "a", 2, "b", 3, "c"],
      ...times(2, (i) => ["XADD", "short", `1-${i + 1}`, "f", "v"]),
      ...times(2, (i) => ["XADD", "long", `1-${i + 1}`, "f", PAYLOAD]),
      ...["short", "long"].map((key) => ["XGROUP", "CREATE", key, "g", 0]),
    ]);
    await fill(cluster, user);
    const expected: [string, unknown][] = [
      ["LPOP wait", "job-0"],
      ["BRPOP wait 1", ["wait", "job-399"]],
      ["LTRIM wait 1 -1", "OK"],
      ["LMOVE wait other LEFT LEFT", "job-2"],
      ["SREM set a", 1],
      ["HDEL hash a", 1],
      ["ZPOPMIN zset", ["a", "1"]],
      ["ZREMRANGEBYRANK zset 0 0", 1],
      ["EXPIRE hash 100", 1],
      ...["short", "long"].flatMap((key): [string, unknown][] => [
        [`XREADGROUP GROUP g c COUNT 1 STREAMS ${key} >`, [[key, [["1-1", [
          "f",
          key === "short" ? "v" : PAYLOAD,
        ]]]]]],
        [`XACK ${key} g 1-1`, 1],
        [`XDEL ${key} 1-1`, 1],
      ]),
    ];
    for (const [line, reply] of expected) {
      assertEquals(await user.call(...line.split(" ")), reply, line);
    }
    for (let i = 398; i > 390; i--) assertEquals(await user.call("EVAL", TAKE, 0), `job-${i}`);
    const merged = await user.pipeline([["DEL", "meta"], ["SET", "{meta}new", PAYLOAD, "NX"]]);
    assertStringIncludes(String(merged), "1,error: OOM");
    const besidePop = await user.pipeline([["LPOP", "wait"], ["SET", "{wait}new", PAYLOAD]]);
    assertStringIncludes(String(besidePop), "job-3,error: OOM");
    const spanning = (
      call: string,
      key: string,
    ) => ["EVAL", `return redis.call(${call})`, 9, key, ..."abcdefgh", "v"];
    const mergedAcross = await user.pipeline([
      spanning("'DEL', KEYS[1]", "set"),
      spanning("'SET', KEYS[1], ARGV[1]", "{set}new"),
    ]);
    assertStringIncludes(String(mergedAcross), "1,error: OOM");
    assertEquals(await user.call("SET", "lock:job-398", "token", "PX", 60_000), "OK");
    for (const line of ["RPUSH wait new", "HSET hash c 3", "XADD short * f v", "SET new v PX 99"]) {
      assertStringIncludes(String(await user.call(...line.split(" "))), "OOM", line);
    }
  });
});

Deno.test("requests that remove a little and add a lot stop at the reserve, before workers do", async () => {
  await withIdleCluster({ ...OPTIONS, partitions: 1 }, async (cluster) => {
    const user = await connect(cluster);
    await user.call("RPUSH", "wait", ...times(400, String));
    await fill(cluster, user);
    let count = 0;
    const swap = () => user.transaction([["LPOP", "wait"], ["SET", `more:${count}`, PAYLOAD]]);
    while (Array.isArray(await swap())) assert(++count < 100, "the reserve has no bound");
    assert(count > 0, "the reserve admitted nothing");
    assertEquals(await user.call("LPOP", "wait"), String(count));
    assertEquals(await user.call("EVAL", TAKE, 0), "399");
  });
});

Deno.test("a full cluster admits HTTP writes that shorten, move or claim a value", async () => {
  await withIdleCluster({ ...OPTIONS, partitions: 1 }, async (cluster) => {
    const user = await connect(cluster);
    await user.call("MSET", "list", "[1,2,3]", "message", "attempt 1", "old", "value");
    await fill(cluster, user);
    const put = (key: string, value: string, more = {}) => ({ op: "put", key, value, ...more });
    const run = async (then: object[], compare: object[] = []) =>
      (await cluster.post(cluster.nodes[1], "/txn", { if: compare, then })).json.code;
    const claim = [put("message", "attempt 2"), put("claim", "", { ttl: 5 })];
    assertEquals(await run([put("list", "[1,2]")]), undefined);
    assertEquals(await run([put("list", "[1,2,3]")]), "memory-full");
    assertEquals(await run([{ op: "delete", key: "old" }, put("new", "value")]), undefined);
    assertEquals(await run([{ op: "delete", key: "old" }, put("newer", "value")]), "memory-full");
    assertEquals(await run(claim.slice(1)), "memory-full");
    assertEquals(await run(claim, [{ key: "message", exists: true }]), undefined);
  });
});
