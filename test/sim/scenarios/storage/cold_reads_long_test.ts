// Tests every read path on cold data and slow disks. The harness asserts that no read blocks the
// event loop and that no election takes place.

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  type Block,
  BLOCK_TYPES_HEADER,
  BlockReader,
  BlockType,
  ContentSum,
  decodeRecords,
} from "../../../../src/backup/mod.ts";
import { VALUE_FETCHED_BYTES_MAX } from "../../../../src/base/limits.ts";
import type { Failure, ReadManyResponse } from "../../../../src/node/service.ts";
import { Encoding, MutationType } from "../../../../src/kv_connect/messages.ts";
import { MessageWriter } from "../../../../src/kv_connect/protobuf.ts";
import { listFields } from "../../workloads/api/http_user.ts";
import { type ColdCluster, READ_DELAY_MS, withColdCluster } from "../../drivers/cold_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { keyAt } from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";

const KEYS = range(0, 48).map(keyAt);
const valueOf = (key: string) => `${key} `.padEnd(300, key.at(-1));
const VALUES = KEYS.map(valueOf);
const [KEY] = KEYS;
const valuesIn = (entries) => entries.map(({ value }) => value);

async function fill(cold: ColdCluster, keys = KEYS): Promise<void> {
  await cold.run(() => Promise.all(keys.map((key) => cold.kv.set(key, valueOf(key)))));
  await cold.cool();
}

/** Scans in pages through one node, and returns the values. */
async function scan(cold: ColdCluster, node, query: string): Promise<string[]> {
  const values: string[] = [];
  for (let cursor = "";;) {
    const page = await cold.http(node, `/keys?prefix=key&limit=20&${query}${cursor}`);
    assertEquals(page.status, 200, page.text);
    values.push(...valuesIn(page.json().keys));
    if (!page.json().cursor) return values;
    cursor = `&cursor=${page.json().cursor}`;
    query = query.replace("=new", `=${page.json().snapshot}`);
  }
}

Deno.test("HTTP reads and scans serve cold values on every node", async () => {
  await withColdCluster(async (cold) => {
    await fill(cold);
    for (const node of cold.nodes) {
      for (
        const query of ["", "?consistency=stale", "?consistency=stale&maxStaleness=5", "?limit=5"]
      ) {
        const get = async () => (await cold.http(node, `/key/${KEY}${query}`)).json().value;
        await cold.expectCold(`GET${query}`, get, VALUES[0]);
      }
      for (const query of ["reverse=false", "consistency=stale", "snapshot=new"]) {
        await cold.expectCold(`scan with ${query}`, () => scan(cold, node, query), VALUES);
      }
      await cold.expectCold(
        "reverse scan",
        () => scan(cold, node, "reverse=true"),
        VALUES.toReversed(),
      );
    }
  });
});

Deno.test("the SDK reads, compares and updates cold values", async () => {
  await withColdCluster(async (cold) => {
    const { kv } = cold;
    const expect = (what, action, expected) =>
      cold.expectCold(what, () => cold.run(action), expected);
    const grouped = KEYS.map((key) => `{group}${key}`);
    await fill(cold, [...KEYS, ...grouped]);
    const list = async (prefix, options) =>
      valuesIn(await Array.fromAsync(kv.list({ prefix }, options)));
    await expect(
      "get",
      async () => valuesIn(await Promise.all(KEYS.map((key) => kv.get(key)))),
      VALUES,
    );
    await expect("getMany", async () => valuesIn(await kv.getMany(KEYS)), VALUES);
    await expect("list", () => list("key", {}), VALUES);
    for (const options of [{}, { consistency: "stale" }, { snapshot: true }]) {
      await expect("list in one partition", () => list("{group}", options), grouped.map(valueOf));
    }
    await expect("cache", async () => {
      const cache = await kv.cache({ prefix: "key" });
      const entry = await kv.get(KEY, { consistency: "stale" });
      await cache.close();
      return entry.value;
    }, VALUES[0]);
    for (const keys of [KEYS.slice(0, 8), grouped.slice(0, 8)]) {
      const values = keys.map(valueOf);
      const gets = keys.map((key) => ({ op: "get", key }));
      for (const [wrong, succeeded] of [["", true], ["x", false]] as const) {
        const compare = keys.map((key) => ({ key, value: valueOf(key) + wrong }));
        for (const then of [[], gets, [{ op: "put", key: "{group}written", json: 1 }]]) {
          await expect(
            "comparisons",
            async () => (await kv.txn({ if: compare, then })).succeeded,
            succeeded,
          );
        }
      }
      await expect(
        "read-only transact",
        () => kv.transact(async (tx) => await Promise.all(keys.map((key) => tx.get(key)))),
        values,
      );
      await expect("transact", async () => {
        await kv.transact(async (tx) => {
          tx.set("{group}copy", await tx.get(keys[1]) + await tx.get(keys[2]));
        });
        return (await kv.get("{group}copy")).value;
      }, values[1] + values[2]);
    }
    await expect(
      "transact over a range",
      () => kv.transact(async (tx) => valuesIn(await tx.list({ prefix: "key" }))),
      VALUES,
    );
    await expect("touch", async () => {
      await kv.touch(KEY, 600_000);
      return (await kv.get(KEY)).value;
    }, VALUES[0]);
  });
});

Deno.test("leases, elections and queues work on cold values", async () => {
  await withColdCluster(async (cold) => {
    const { kv } = cold;
    const expect = (what, action, expected) =>
      cold.expectCold(what, () => cold.run(action), expected);
    const leadership = await cold.run(() => kv.elect("primary", VALUES[0], { ttlMs: 60_000 }));
    await expect("leader", async () => (await kv.leader("primary"))?.value, VALUES[0]);
    await cold.run(() => leadership.release());
    const queue = kv.queue("jobs");
    await cold.run(() => queue.send(VALUES[1]));
    await expect("queue", async () => {
      const job = await queue.tryReceive();
      await job.done();
      return job.value;
    }, VALUES[1]);
  });
});

Deno.test("Redis commands, transactions and scripts work on cold values", async () => {
  await withColdCluster(async (cold) => {
    await fill(cold);
    const chain = range(0, 24).map((i) => `{c}${i}`.padEnd(40, "."));
    const [a, b] = VALUES;
    for (const [i, node] of cold.nodes.entries()) {
      const user = await RedisUser.connect(cold.cluster, node);
      const expect = (expected, ...request) =>
        cold.expectCold(`${request[0]} on ${node.name}`, () => user.call(...request), expected);
      await user.pipeline([
        ["DEL", "{c}h", "{c}l", "{c}z"],
        ["HSET", "{c}h", "f", a],
        ["RPUSH", "{c}l", a, b],
        ["ZADD", "{c}z", 1, a],
        ["MSET", "{c}s", a, "{c}t", b, "other", b],
        ["MSET", ...chain.flatMap((key, i) => [key, chain[i + 1] ?? a])],
      ]);
      await expect(a, "GET", KEY);
      await expect(VALUES, "MGET", ...KEYS);
      await expect(300, "STRLEN", KEY);
      await expect(["f", a], "HGETALL", "{c}h");
      await expect(1, "HSET", "{c}h", "g", b);
      await expect([a, b], "HMGET", "{c}h", "f", "g");
      await expect(["{c}l", a], "BLPOP", "{c}l", 1);
      await expect("3", "ZINCRBY", "{c}z", 2, a);
      await expect(301, "APPEND", "{c}s", "!");
      await expect(`${a}!`, "GETSET", "{c}s", a);
      await expect(1, "COPY", KEY, `copy${i}`);
      await expect(a, "GETDEL", `copy${i}`);
      await cold.expectCold(
        "MULTI",
        () => user.transaction([["HDEL", "{c}h", "f"], ["GET", "{c}t"], ["GET", "other"]]),
        [1, b, b],
      );
      const concatenate = "return redis.call('GET', KEYS[1]) .. redis.pcall('GET', KEYS[2])";
      await expect(a + b, "EVAL", concatenate, 2, "{c}s", "{c}t");
      await expect(a + b, "EVAL", concatenate, 2, KEYS[0], KEYS[1]);
      // Without a replica, the number of rounds is limited in either tier.
      if (!cold.hosted(node, cold.kv.partitionOf("{c}"))) continue;
      const probe = "return {redis.call('EXISTS', KEYS[1]), redis.call('TTL', KEYS[1])";
      const count = await cold.countReads(async () =>
        assertEquals(await user.call("EVAL", `${probe}}`, 1, "{c}t"), [1, -1])
      );
      assertEquals(count, 0);
      await expect([1, -1, b], "EVAL", `${probe}, redis.call('GET', KEYS[1])}`, 1, "{c}t");
      const follow = "local k = KEYS[1] for i = 1, 24 do k = redis.pcall('GET', k) end return k";
      await expect(a, "EVAL", follow, 1, chain[0]);
    }
  });
});

Deno.test("Deno KV reads, checks and watches cold values", async () => {
  await withColdCluster(async (cold) => {
    const { databaseId } = (await cold.post(cold.nodes[0], "/kv/db", { supportedVersions: [3] }))
      .json();
    const call = async (node, action: string, message: MessageWriter) => {
      const headers = { "x-denokv-database-id": databaseId };
      const response = await cold.http(node, `/kv/db/${action}`, {
        method: "POST",
        headers,
        body: message.take(),
      });
      assertEquals(response.status, 200, response.text);
      return response.bytes;
    };
    const set = (message: MessageWriter, key: string) => {
      const value = new MessageWriter().latin1(1, valueOf(key)).number(2, Encoding.Bytes).take();
      return message.bytes(
        2,
        new MessageWriter().latin1(1, key).bytes(2, value).number(3, MutationType.Set).take(),
      );
    };
    await call(cold.nodes[0], "atomic_write", KEYS.reduce(set, new MessageWriter()));
    const text = (entry) => new TextDecoder().decode(listFields(entry, 2)[0]);
    for (const [i, node] of cold.nodes.entries()) {
      let entries;
      await cold.expectCold("snapshot_read", async () => {
        const all = new MessageWriter().latin1(1, "key").latin1(2, "kez").number(3, 100).take();
        const [output] = listFields(
          await call(node, "snapshot_read", new MessageWriter().bytes(1, all)),
          1,
        );
        return (entries = listFields(output, 1)).map(text);
      }, VALUES);
      const check = new MessageWriter().latin1(1, KEYS[i]).bytes(2, listFields(entries[i], 4)[0]);
      const written = await call(
        node,
        "atomic_write",
        set(new MessageWriter().bytes(1, check.take()), KEYS[i]),
      );
      assertEquals(listFields(written, 2).length, 1, "the check failed");
      await cold.expectCold("watch", async () => {
        const body = new MessageWriter().bytes(1, new MessageWriter().latin1(1, KEY).take()).take();
        const headers = { "x-denokv-database-id": databaseId };
        const frame = await cold.run(() =>
          cold.readFirstChunk(node, "/kv/db/watch", { method: "POST", headers, body })
        );
        return text(listFields(listFields(frame.subarray(4), 2)[0], 2)[0]);
      }, VALUES[0]);
    }
  });
});

Deno.test("operations on metadata read no value", async () => {
  await withColdCluster(async (cold) => {
    const { kv } = cold;
    await cold.run(() => kv.set("expiring", VALUES[0], { ttlMs: 600_000 }));
    for (const node of cold.nodes) {
      await fill(cold);
      const user = await RedisUser.connect(cold.cluster, node);
      const steps = [
        [() => user.call("EXISTS", ...KEYS, "absent"), KEYS.length],
        [() => user.pipeline([["TTL", KEY], ["TYPE", KEY], ["WATCH", KEY], ["UNWATCH"]]), [
          -1,
          "string",
          "OK",
          "OK",
        ]],
        [async () => await user.call("TTL", "expiring") as number > 500, true],
        [
          async () => (await user.call("SCAN", 0, "COUNT", 1000, "TYPE", "string"))[1].length,
          KEYS.length + 1,
        ],
        [async () => (await user.call("KEYS", "key*")).toSorted(), KEYS],
        [async () => (await scan(cold, node, "keysOnly=true")).length, KEYS.length],
        [() => cold.run(() => kv.count({ prefix: "key" })), KEYS.length],
        [
          async () =>
            (await cold.run(() =>
              kv.txn({ if: KEYS.slice(0, 8).map((key) => ({ key, exists: true })) })
            )).succeeded,
          true,
        ],
        [() => user.call("DEL", KEYS[1], KEYS[2]), 2],
        [() => user.call("SET", KEYS[3], "x"), "OK"],
        [
          async () => (await cold.http(node, `/key/${KEYS[4]}`, { method: "DELETE" })).status < 300,
          true,
        ],
        [
          () => cold.run(() => kv.clear({ prefix: "key" }).then(() => kv.count({ prefix: "key" }))),
          0,
        ],
      ] as const;
      for (const [action, expected] of steps) {
        const count = await cold.countReads(async () =>
          assertEquals(await action(), expected, `${action}`)
        );
        assertEquals(count, 0, `${action}`);
      }
    }
  });
});

Deno.test("a backup reads each value once, also when it resumes", async () => {
  await withColdCluster(async (cold) => {
    // These keys fill several fetches, and include inline and hot values.
    const keys = range(0, 2500).map((number) => `{b}${keyAt(number)}`);
    const expected = (key: string) => key.endsWith("7") ? "short" : valueOf(key);
    await cold.run(() => Promise.all(keys.map((key) => cold.kv.set(key, expected(key)))));
    await cold.cool();
    await cold.run(() => cold.kv.set(keys[1000], expected(keys[1000])));
    const partition = cold.kv.partitionOf(keys[0]);
    const node = cold.leaderOf(partition);
    const copy = async (query: string) => {
      const before = cold.total("coldReads");
      const headers = { [BLOCK_TYPES_HEADER]: "all" };
      const { bytes } = await cold.http(node, `/cluster/partitions/${partition}/copy?${query}`, {
        headers,
      });
      const reader = new BlockReader();
      reader.push(bytes);
      const blocks: Block[] = [];
      for (let block; (block = reader.next());) blocks.push(block);
      const parse = ({ payload }) => JSON.parse(new TextDecoder().decode(payload));
      return {
        records: blocks.flatMap(({ type, payload }) =>
          type === BlockType.Records ? decodeRecords(payload) : []
        ),
        begin: parse(blocks[0]),
        end: parse(blocks.at(-1)!),
        reads: cold.total("coldReads") - before,
      };
    };
    const whole = await copy("want=records");
    assertEquals(
      whole.records.map(({ key, value }) => [key, value]),
      keys.map((key) => [key, expected(key)]),
    );
    assertEquals(whole.reads, 2250 - 1);
    const sum = new ContentSum();
    for (const record of whole.records) sum.add(record);
    assertEquals(whole.end.content, sum.content());
    const after64 = new TextEncoder().encode(keys[1499]).toBase64({
      alphabet: "base64url",
      omitPadding: true,
    });
    const resumed = await copy(`copy=${whole.begin.copy}&after64=${after64}`);
    assertEquals([resumed.records, resumed.end], [whole.records.slice(1500), whole.end]);
    const hashed = await copy(`copy=${whole.begin.copy}&want=hash`);
    assertEquals([hashed.records, hashed.end, hashed.reads], [[], whole.end, whole.reads]);
    // A client that leaves must not keep the values that were fetched ahead.
    const headers = { [BLOCK_TYPES_HEADER]: "all" };
    await cold.run(() =>
      cold.readFirstChunk(node, `/cluster/partitions/${partition}/copy`, { headers })
    );
  });
});

Deno.test("a read returns the state at the end of its wait for the disk", async () => {
  await withColdCluster(async (cold) => {
    const { kv } = cold;
    const changes = [
      [(key) => kv.set(key, "new"), 200, "new"],
      [(key) => kv.delete(key), 404, undefined],
    ] as const;
    for (const [change, status, text] of changes) {
      await fill(cold);
      const leader = cold.leaderOf(kv.partitionOf(KEY));
      leader.valueReadDelayMs = 10 * READ_DELAY_MS;
      const read = cold.send(leader, `/key/${KEY}`);
      await cold.cluster.run(READ_DELAY_MS);
      await cold.run(() => change(KEY));
      const response = await cold.run(() => read);
      assertEquals([response.status, response.json().value], [status, text]);
    }
  });
});

Deno.test("reads of cold and contended keys are atomic, and do not starve", async () => {
  await withColdCluster(async (cold) => {
    const { kv } = cold;
    const still = KEYS.slice(0, 8).map((key) => `{a}${key}`);
    const other = KEYS.find((key) => kv.partitionOf(key) !== kv.partitionOf("{a}"))!;
    await fill(cold, still);
    let isOver = false;
    const write = async () => {
      for (let n = 0; !isOver; n++) {
        await kv.atomic().set("{a}x", n).set("{a}y", n).set(other, n).commit();
      }
    };
    const writers = Promise.all(range(0, 4).map(write));
    for (const node of cold.nodes) {
      const user = await RedisUser.connect(cold.cluster, node);
      const before = cold.total("coldReads");
      const [x, y, ...values] = await user.call("MGET", "{a}x", "{a}y", ...still);
      assertEquals([x, values], [y, still.map(valueOf)]);
      assertEquals(cold.total("coldReads") - before, still.length);
    }
    isOver = true;
    await cold.run(() => writers);
  });
});

Deno.test("a read that outlasts its deadline is reported as not applied", async () => {
  await withColdCluster(async (cold) => {
    await fill(cold);
    for (const node of cold.nodes) node.valueReadDelayMs = 1000;
    const headers = { "pontoon-timeout-ms": "200" };
    for (const node of cold.nodes) {
      for (const path of [`/key/${KEY}`, `/key/${KEY}?consistency=stale`, "/keys?prefix=key"]) {
        const response = await cold.http(node, path, { headers });
        assertEquals([response.status, response.json().outcome], [503, "none"], path);
      }
    }
    await cold.cluster.run(20_000);
  });
});

Deno.test("a read survives the loss of leadership during its wait", async () => {
  await withColdCluster(async (cold) => {
    await fill(cold);
    const partition = cold.kv.partitionOf(KEY);
    const leader = cold.leaderOf(partition);
    const successor = cold.replicasOf(partition).find((node) => node !== leader)!;
    leader.valueReadDelayMs = 1000;
    const read = cold.send(leader, `/key/${KEY}`);
    await cold.cluster.run(READ_DELAY_MS);
    const moved = await cold.post(leader, `/cluster/partitions/${partition}/transfer`, {
      to: successor.name,
    });
    assert(moved.status < 300, moved.text);
    await cold.run(() => cold.kv.set(KEY, "new"));
    assertEquals(
      [cold.leaderOf(partition).name, (await cold.run(() => read)).json().value],
      [successor.name, "new"],
    );
  }, { mayElect: true });
});

Deno.test("a value that no replica can read fails only the requests for its key", async () => {
  await withColdCluster(async (cold) => {
    const [bad, good] = ["{d}bad", "{d}good"];
    await fill(cold, [bad, good]);
    cold.damage(bad);
    for (const node of cold.nodes) {
      for (const path of [`/key/${bad}`, `/key/${bad}?consistency=stale`, "/keys?prefix={d}"]) {
        const response = await cold.http(node, path);
        const { code, outcome } = response.json();
        assertEquals([response.status, code, outcome], [503, "value-damaged", "none"], path);
      }
      const user = await RedisUser.connect(cold.cluster, node);
      const get = "return redis.call('GET', KEYS[1])";
      for (const command of [["GET"], ["EVAL", get, 1]]) {
        const [before, failed, after, exists] = await user.pipeline([
          [...command, good],
          [...command, bad],
          [...command, good],
          ["EXISTS", bad],
        ]);
        assertEquals([before, after], [valueOf(good), valueOf(good)]);
        // After a script, a node without a replica fetches entire records from the leader.
        if (command[0] === "GET" || cold.hosted(node, cold.kv.partitionOf(bad))) {
          assertEquals(exists, 1);
        }
        assertMatch(failed as string, /^error: ERR .* is damaged .*"\{d\}bad"/);
      }
    }
    const read = (key) =>
      cold.kv.get(key, { timeoutMs: 3000 }).then(({ value }) => value, ({ outcome }) => outcome);
    assertEquals(await cold.run(() => Promise.all([good, bad, good].map(read))), [
      valueOf(good),
      "none",
      valueOf(good),
    ]);
    await cold.run(() => cold.kv.set(bad, "replaced"));
    assertEquals(await cold.run(() => read(bad)), "replaced");
  });
});

Deno.test("concurrent large reads share a memory budget, and their records own the values", async () => {
  await withColdCluster(async (cold) => {
    const keys = range(0, 8).map((number) => `{l}${number}`);
    const large = (key: string) => key.padEnd(256 * 1024, key.at(-1));
    for (const key of keys) await cold.run(() => cold.kv.set(key, large(key)));
    await cold.cool();
    const partition = cold.kv.partitionOf(keys[0]);
    const { incarnation, running } = cold.leaderOf(partition).process!;
    const query = { keys, ranges: [], inPlace: true } as const;
    const responses: (ReadManyResponse | Failure)[] = [];
    const options = { forward: "never", timeoutMs: 20_000 } as const;
    for (const _ of range(0, 32)) {
      incarnation.run(async () =>
        responses.push(await running!.node.api.readMany(partition, query, options))
      );
    }
    let peakBytes = 0;
    await cold.cluster.until("all responses", 20_000, () => {
      peakBytes = Math.max(peakBytes, cold.total("fetchedBytes"));
      return responses.length === 32;
    });
    const readBytes = keys.length * 257 * 1024;
    assert(
      peakBytes > readBytes && peakBytes <= VALUE_FETCHED_BYTES_MAX + readBytes,
      `${peakBytes}`,
    );
    await cold.run(() => cold.kv.clear({ prefix: "{l}" }));
    await cold.cool();
    for (const response of responses) {
      assert(response.ok && response.release !== undefined);
      assert(response.records[7]!.value === large(keys[7]));
      response.release();
    }
  });
});

Deno.test("a read moves to another node if its replica is removed during its wait", async () => {
  await withColdCluster(async (cold) => {
    await fill(cold);
    const partition = cold.kv.partitionOf(KEY);
    const from = cold.leaderOf(partition);
    const to = cold.nodes.find((node) => !cold.hosted(node, partition))!;
    from.valueReadDelayMs = 10_000;
    const headers = { "pontoon-timeout-ms": "50000" };
    const paths = [`/key/${KEY}`, `/key/${KEY}?consistency=stale`, `/keys?prefix=${KEY}`];
    const reads = Promise.all(paths.map((path) => cold.send(from, path, { headers })));
    await cold.cluster.run(READ_DELAY_MS);
    from.valueReadDelayMs = READ_DELAY_MS;
    const path = `/cluster/partitions/${partition}/move`;
    const moved = await cold.post(from, path, { from: from.name, to: to.name });
    assert(moved.status < 300, moved.text);
    await cold.cluster.until("the removal", 9000, () => !cold.hosted(from, partition));
    await cold.run(() => cold.kv.set(KEY, "new"));
    const values = (await cold.run(() => reads)).map(({ json }) =>
      (json().keys?.[0] ?? json()).value
    );
    assertEquals(values, ["new", "new", "new"]);
  }, { mayElect: true });
});
