// Tests that scripts are atomic at their edges: listings, keys that expire or that they do not
// name, and deadlines that move between partitions.

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../../src/base/levels.ts";
import {
  EXPIRY_HOLD_MS,
  REDIS_LISTED_KEYS_MAX,
  TXN_RANGE_COMPARES_MAX,
} from "../../../../src/base/limits.ts";
import { TestClient } from "../../../redis/client.ts";
import { Incarnation } from "../../world/clock.ts";
import { meterCpu } from "../../world/cpu_meter.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster, withSdkCluster } from "../checked_cluster.ts";
import { times } from "../../../support/arrays.ts";

interface Scene {
  readonly cluster: IdleCluster;
  connect(node: number): Promise<TestClient>;
  sleep(delayMs: number): Promise<void>;
  /** Repeats `step` until the returned function is called, which returns its longest duration. */
  repeat(pauseMs: number, step: (round: number) => Promise<unknown>): () => Promise<number>;
}

/** Runs `body` as a client process of a cluster of three nodes. */
async function simulate(partitions: number, body: (scene: Scene) => Promise<void>): Promise<void> {
  await withIdleCluster({ nodes: 3, partitions, redis: true }, async (cluster) => {
    const { scheduler, nodes } = cluster;
    const { api } = nodes[0];
    const isRaised = () => api.dataPartitions().every((i) => api.levelOf(i) >= NEWEST_LEVEL);
    await cluster.until("the newest feature level", 30_000, isRaised);
    const process = new Incarnation(scheduler, "clients");
    const sleep = (delayMs: number) => new Promise<void>((go) => process.schedule(delayMs, go));
    const connect = (node: number) => cluster.dialRedis(cluster.nodes[node], 90, process);
    const repeat: Scene["repeat"] = (pauseMs, step) => {
      let [isOver, longestMs] = [false, 0];
      const loop = (async () => {
        for (let round = 0; !isOver; round++, await sleep(pauseMs)) {
          const startMs = scheduler.nowMs;
          await step(round);
          longestMs = Math.max(longestMs, scheduler.nowMs - startMs);
        }
      })();
      return () => (isOver = true, loop.then(() => longestMs));
    };
    const done = new Promise((end) =>
      process.run(() => end(body({ cluster, connect, sleep, repeat })))
    );
    await scheduler.settle(done, 120_000);
  });
}

const COUNTS = {
  KEYS: "local n = #redis.call('KEYS', 'slot:*')",
  "KEYS without a prefix": "local n = #redis.call('KEYS', '*slot:*')",
  DBSIZE: "local n = redis.call('DBSIZE')",
  SCAN: `local n, at = 0, '0'
    repeat local page = redis.call('SCAN', at, 'COUNT', 1) at, n = page[1], n + #page[2] until at == '0'`,
};

for (const [i, [name, count]] of Object.entries(COUNTS).entries()) {
  Deno.test(`a semaphore that counts its holders with ${name} admits two of six`, () =>
    simulate([1, 3][i % 2], async ({ connect }) => {
      const script = `${count} if n >= 2 then return 0 end redis.call('SET', ARGV[1], 1) return 1`;
      const clients = await Promise.all(times(6, (i) => connect(i % 3)));
      const replies = clients.map((client, i) => client.call("EVAL", script, 0, `slot:${i}`));
      assertEquals((await Promise.all(replies)).toSorted(), [0, 0, 0, 0, 1, 1]);
    }));
}

/** Stores one key more than a listing can compare. One `MSET` cannot write that many. */
async function storeTooManyKeys(client) {
  const pairs = times(REDIS_LISTED_KEYS_MAX + 1, (i) => [`k${i}`, 1]);
  while (pairs.length > 0) await client.call("MSET", ...pairs.splice(0, 10_000).flat());
}

Deno.test("slow scripts that list too many keys to compare are atomic, and hold up only a commit", () =>
  simulate(2, async ({ connect, repeat }) => {
    const [other, ...clients] = await Promise.all(times(4, (i) => connect(i % 3)));
    await storeTooManyKeys(other);
    // Each further listing takes a round trip, so the script lasts without using much CPU time.
    const script = `local n = #redis.call('KEYS', '*slot:*')
      local untilS = redis.call('TIME')[1] + 3
      repeat redis.call('KEYS', 'none') until redis.call('TIME')[1] + 0 >= untilS
      if n >= 2 then return 0 end redis.call('SET', ARGV[1], 1) return 1`;
    const stop = repeat(50, (i) => other.call("SET", `unrelated:${i}`, 1));
    assertEquals(await clients[0].call("EVAL", script, 0, "slot:first"), 1);
    const longestMs = await stop();
    const replies = clients.map((client, i) => client.call("EVAL", script, 0, `slot:${i}`));
    assertEquals((await Promise.all(replies)).toSorted(), [0, 0, 1]);
    assert(longestMs < 200, `an unrelated write took ${longestMs} ms`);
  }));

/** Runs `step` once, just before the first node sends a commit that has a reservation. */
function interceptReservedCommit({ nodes }: IdleCluster, step: () => Promise<unknown>): void {
  const { api } = nodes[0];
  let isFirst = true;
  for (const name of ["write", "transact"]) {
    const send = api[name].bind(api);
    api[name] = async (command, idempotency, options) => {
      if (options.reservation !== undefined && isFirst) await (isFirst = false, step());
      return await send(command, idempotency, options);
    };
  }
}

/** Makes the leaders forget their reservations, as a change of leader does. */
function dropReservations({ nodes }: IdleCluster): void {
  for (const { process } of nodes) {
    const { api, hosting } = process!.running!.node;
    for (const partition of api.dataPartitions()) {
      hosting.data(partition)?.data.reservations.reset();
    }
  }
}

for (const partitions of [1, 2]) {
  Deno.test(`a huge listing of ${partitions} partitions misses no write during its commit`, () =>
    simulate(partitions, async ({ cluster, connect }) => {
      const [client, other] = [await connect(0), await connect(1)];
      await storeTooManyKeys(other);
      interceptReservedCommit(cluster, () => {
        dropReservations(cluster);
        return other.call("SET", "k:late", 1);
      });
      const script = "local n = #redis.call('KEYS', 'k*') redis.call('SET', 'count', n) return n";
      assertEquals(await client.call("EVAL", script, 0), REDIS_LISTED_KEYS_MAX + 2);
    }));
}

Deno.test("a script that lists several partitions renames a large collection, and misses no write", () =>
  simulate(3, async ({ cluster, connect }) => {
    const [client, other] = [await connect(0), await connect(1)];
    // The list is too large to be copied.
    for (let i = 0; i < 10; i++) await other.call("RPUSH", "{a}old", "x".repeat(1_000_000));
    interceptReservedCommit(cluster, () => {
      dropReservations(cluster);
      return other.call("MSET", ...times(9, (i) => [`k${i}`, 1]).flat());
    });
    const script = "redis.call('RENAME', KEYS[1], KEYS[2]) return #redis.call('KEYS', 'k*')";
    assertEquals(await client.call("EVAL", script, 2, "{a}old", "{a}new"), 9);
    assertEquals(await other.pipeline([["EXISTS", "{a}old"], ["LLEN", "{a}new"]]), [0, 10]);
  }));

Deno.test("a script with more patterns than a commit compares finishes beside other writers", () =>
  simulate(3, async ({ connect, repeat }) => {
    const [client, ...others] = await Promise.all(times(5, (i) => connect(i % 3)));
    const stops = others.map((other, i) => repeat(0, () => other.call("SET", `m:${i}`, 1)));
    const script = `redis.call('KEYS', 'a:*')
      for i = 0, ARGV[1] do redis.call('KEYS', 'u:' .. i .. ':*') end
      return redis.call('SET', 'total', 0)`;
    assertEquals(await client.call("EVAL", script, 0, TXN_RANGE_COMPARES_MAX), "OK");
    await Promise.all(stops.map((stop) => stop()));
  }));

Deno.test("a script deletes a listed key that has a lease", () =>
  withSdkCluster({ nodes: 3, partitions: 3, redis: true }, async ({ cluster, connect }) => {
    await using kv = await connect();
    await using lease = await kv.lease("owner{a}", { ttlMs: 60_000 });
    await kv.set("service:{a}", "x", { lease });
    const client = await cluster.dialRedis(cluster.nodes[0]);
    const script = "return redis.call('DEL', unpack(redis.call('KEYS', 'service:*')))";
    assertEquals([await client.call("EVAL", script, 0), await client.call("KEYS", "s*")], [1, []]);
  }));

Deno.test("a read replica commits a script whose listing is checked against the history", () =>
  simulate(3, async ({ cluster, connect, sleep }) => {
    const edge = cluster.join("n3", "read-replica");
    while (!edge.process?.running?.node.api.ready().ready) await sleep(100);
    const client = await connect(3);
    // The partitions' revisions differ, and each has a write after the lowest of them.
    for (let i = 0; i < 30; i++) await client.call("SET", i % 2 ? `k${i}` : "k", 1);
    await client.call("RPUSH", "{a}old", "x".repeat(100_000));
    const script = "redis.call('RENAME', KEYS[1], KEYS[2]) return #redis.call('KEYS', 'k*')";
    assertEquals(await client.call("EVAL", script, 2, "{a}old", "{a}new"), 16);
  }));

Deno.test("a read-only listing sees one state while a key moves between partitions", () =>
  simulate(3, async ({ connect, repeat }) => {
    const [mover, reader] = [await connect(0), await connect(1)];
    await mover.call("SET", "token:0", 1);
    const stop = repeat(0, (i) => mover.call("RENAME", `token:${i}`, `token:${i + 1}`));
    for (let i = 0; i < 15; i++) {
      assertEquals(await reader.call("EVAL_RO", "return #redis.call('KEYS', 'token:*')", 0), 1);
    }
    await stop();
  }));

const CLEAR = `local n = 0
  for _, key in ipairs(redis.call('KEYS', KEYS[1])) do n = n + redis.call('DEL', key) end
  return n`;

Deno.test("a script deletes a pattern whose keys come and expire, and holds up no other writer", () =>
  simulate(3, async ({ connect, repeat, sleep }) => {
    const [admin, limiter, other] = await Promise.all(times(3, connect));
    const stopLoad = repeat(
      5,
      (i) => limiter.pipeline(times(5, (n) => ["SET", `rate:${i}:${n}`, 1, "PX", 200 + n])),
    );
    const stopOther = repeat(10, () => other.call("SET", "unrelated", 1));
    await sleep(300);
    assert(await admin.call("EVAL", CLEAR, 1, "rate:*") as number > 20);
    const longestMs = await stopOther();
    await stopLoad();
    assert(longestMs < 50, `an unrelated write took ${longestMs} ms`);
  }));

Deno.test("no reader sees a key gone before a script that saw it commits, and then it expires", () =>
  simulate(1, async ({ cluster, connect, repeat, sleep }) => {
    const [runner, reader] = await Promise.all(times(2, connect));
    const keys = times(40, (i) => `lock:${i}`);
    await runner.pipeline(keys.map((key, i) => ["SET", key, 1, "PX", 100 + 100 * i]));
    const script = `local n = redis.call('EXISTS', unpack(KEYS))
      for i = 1, ARGV[1] do redis.call('PING') end redis.call('SET', 'seen', n) return n`;
    let leastBefore = keys.length;
    const stop = repeat(5, async () => {
      const count = await reader.call("EXISTS", ...keys) as number;
      if (await reader.call("GET", "seen") === null) leastBefore = count;
    });
    const startMs = cluster.scheduler.nowMs;
    let seen: number;
    {
      using _ = meterCpu(cluster.scheduler);
      seen = await runner.call("EVAL", script, keys.length, ...keys, 3000) as number;
    }
    await stop();
    const tookMs = cluster.scheduler.nowMs - startMs;
    assert(
      tookMs > 2 * EXPIRY_HOLD_MS && seen > 0 && seen <= leastBefore,
      `${seen} of ${leastBefore} in ${tookMs} ms`,
    );
    await sleep(30);
    const dueCount = (cluster.scheduler.nowMs - startMs) / 100;
    assertAlmostEquals(await reader.call("EXISTS", ...keys) as number, keys.length - dueCount, 1.5);
  }));

for (const redisPipelines of ["ordered", "unordered"]) {
  Deno.test(`a script runs after all earlier commands of an ${redisPipelines} pipeline`, () =>
    simulate(4, async ({ cluster, connect, sleep }) => {
      cluster.nodes[0].crash();
      cluster.nodes[0].reconfigure({ redisPipelines });
      cluster.nodes[0].start();
      await sleep(3000);
      for (const node of cluster.nodes) node.slowSyncs(5, 60_000);
      const client = await connect(0);
      const get = "return redis.call('GET', ARGV[1])";
      for (let user = 0; user < 6; user++) {
        const writes = times(6, (i) => ["SET", `cache:${user}:${i}`, "x"]);
        const replies = await client.pipeline([
          ...writes,
          ...writes.map(([, key], i) => ["EVAL", get, 1, `other${i}`, key]),
          ["EVAL", CLEAR, 1, `cache:${user}:*`],
        ]);
        assertEquals(replies.slice(6), [...times(6, () => "x"), 6]);
      }
    }));
}

Deno.test("a read-only script finishes at every node beside a writer of a collection too large to fetch", () =>
  simulate(2, async ({ connect, repeat }) => {
    const worker = await connect(0);
    for (let i = 0; i < 16; i++) await worker.call("RPUSH", "queue", "x".repeat(900_000));
    await worker.call("RPUSH", "queue", "a");
    const stop = repeat(0, () => worker.call("LSET", "queue", -1, "b"));
    const script = "local n = redis.call('LLEN', 'queue') return n + #redis.call('KEYS', 'q*')";
    for (let node = 0; node < 3; node++) {
      assertEquals(await (await connect(node)).call("EVAL_RO", script, 0), 18);
    }
    await stop();
  }));
