// Tests DBSIZE in a transaction: it is atomic, and costs neither the keys' names nor a pause.

import { assert, assertEquals } from "@std/assert";
import { Meter } from "../../costs/meter.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";
import { times } from "../../../support/arrays.ts";

const exec = async (client, ...commands) =>
  (await client.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1);

const CLUSTERS = {
  "three nodes": { nodes: 3, gathersLeaders: true },
  "five nodes": { nodes: 5, gathersLeaders: false },
};

function withClients(options, body) {
  return withSdkCluster(
    { partitions: 4, redis: true, ...options },
    async ({ cluster, connect }) => {
      const clients = await Promise.all(
        times(5, (i) => cluster.dialRedis(cluster.nodes[i % options.nodes])),
      );
      await body(clients, cluster, connect);
    },
  );
}

/** Repeats `step` while `work` runs, and returns the number of steps. */
async function repeatDuring(step, work) {
  let [count, isOver] = [0, false];
  const loop = (async () => {
    while (!isOver) await step(count++);
  })();
  await work().finally(() => isOver = true);
  await loop;
  return count;
}

function measurePeerBytes({ network, nodes }) {
  const links = nodes.flatMap((from) => nodes.map((to) => network.link(from.name, to.name)));
  return links.reduce((sum, link) => sum + link.forwardBytes + link.backwardBytes, 0);
}

for (const [name, options] of Object.entries(CLUSTERS)) {
  Deno.test(`DBSIZE in MULTI sends no names and holds up no updates, on ${name}`, () =>
    withClients(options, async ([client, writer], cluster) => {
      using _constantDelays = new Meter(cluster.network, cluster.nodes);
      const keys = times(2000, (i) => `${i}`.padEnd(100));
      await client.call("MSET", ...keys.flatMap((key) => [key, 1]));
      await sleep(500);
      const beforeBytes = measurePeerBytes(cluster);
      assertEquals(await exec(client, ["GET", keys[0]], ["DBSIZE"]), ["1", 2000]);
      assertEquals(await exec(client, ["SET", "new", 1], ["DBSIZE"]), ["OK", 2001]);
      const sentBytes = measurePeerBytes(cluster) - beforeBytes;
      assert(sentBytes < keys.join("").length / 2, `${sentBytes} bytes`);

      const measureRate = (step) => repeatDuring(step, () => sleep(400));
      const update = (i) => writer.call("SET", keys[1 + i % 50], i);
      const count = async () =>
        assertEquals(await exec(client, ["GET", keys[0]], ["DBSIZE"]), ["1", 2001]);
      const alone = [await measureRate(update), await measureRate(count)];
      const together = await Promise.all([update, count].map(measureRate));
      assert(
        together[0] > 0.9 * alone[0] && together[1] > 0.7 * alone[1],
        `${together} of ${alone}`,
      );

      // A quiet database needs no reservation, so a count costs what an empty listing does.
      const write = (listing) => measureRate(() => exec(client, ["SET", "new", 1], listing));
      assert(await write(["DBSIZE"]) > 0.9 * await write(["KEYS", "none*"]));
    }));
}

for (const [name, options] of Object.entries(CLUSTERS)) {
  Deno.test(`DBSIZE in MULTI agrees with the keys that it reads, on ${name}`, () =>
    withClients(options, async ([reader, lister, marker, mover, adder]) => {
      // The database always has these four keys, and `extra` more.
      await reader.call("MSET", "extra", 0, "mark", 0, "token:0", 1, "fixed", 1);
      const move = async (i) => {
        await exec(mover, ["DEL", `token:${i % 7}`], ["SET", `token:${(i + 1) % 7}`, 1]);
        await sleep(i % 5 * 15);
      };
      const add = async (i) => {
        await exec(adder, ["SET", `added:${i}`, 1], ["INCR", "extra"]);
        await exec(adder, ["DEL", `added:${i}`], ["DECR", "extra"]);
        await sleep(i % 4 * 25);
      };
      const check = async (client, more, pauseMs) => {
        const [before, extra, after] = await exec(
          client,
          ["DBSIZE"],
          ["GET", "extra"],
          ["DBSIZE"],
          ...more,
        );
        assertEquals([before, after], [4 + +extra, 4 + +extra]);
        await sleep(pauseMs);
      };
      const steps = [
        move,
        add,
        () => check(reader, [], 1),
        () => check(lister, [["KEYS", "fix*"]], 20),
        (i) => check(marker, [["SET", "mark", i]], 150),
      ];
      await Promise.all(steps.map((step) => repeatDuring(step, () => sleep(2000))));
    }));
}

Deno.test("a count that no instant had is not returned, although every partition repeats it", () =>
  withClients(CLUSTERS["three nodes"], async ([client, mover], cluster) => {
    const { api } = cluster.nodes[0];
    const [first, second] = [1, 2].map((partition) => cluster.findKey(partition));
    await client.call("SET", first, 1);
    // The only key moves to each of the two partitions just before that is counted.
    const scanPage = api.scanPage.bind(api);
    let previous = Promise.resolve();
    api.scanPage = (partition, query, ...rest) => {
      if (partition > 2 || query.snapshotId !== undefined) {
        return scanPage(partition, query, ...rest);
      }
      const [from, to] = partition === 1 ? [second, first] : [first, second];
      return previous = previous.then(() => exec(mover, ["DEL", from], ["SET", to, 1]))
        .then(() => scanPage(partition, query, ...rest));
    };
    assertEquals(await exec(client, ["GET", "absent"], ["DBSIZE"]), [null, 1]);
  }));

const EXPIRING = {
  "a TTL": (kv) => kv.set("brief", "1", { ttlMs: 1000 }),
  "a lease": (kv) =>
    kv.txn({
      then: [
        { op: "grant", key: "brief", ttl: 1 },
        { op: "put", key: "brief", value: "1", lease: "new" },
      ],
    }),
};

for (const [name, putBrief] of Object.entries(EXPIRING)) {
  Deno.test(`a transaction does not count a key that ${name} has ended before its write`, () =>
    withClients(CLUSTERS["five nodes"], async ([client, other], cluster, connect) => {
      await client.pipeline(times(50, (i) => ["SET", `k${i}`, 1, "EX", 900]));
      await putBrief(await connect());
      // The commit follows a reader that has found neither the key nor the transaction's write.
      const { api } = cluster.nodes[0];
      const scanPage = api.scanPage.bind(api);
      let seen;
      const read = () =>
        sleep(2500).then(() => other.pipeline([["GET", "brief"], ["GET", "mark"]]));
      api.scanPage = async (...args) =>
        (await Promise.all([scanPage(...args), seen ??= read()]))[0];
      assertEquals(await exec(client, ["DBSIZE"], ["SET", "mark", 1]), [50, "OK"]);
      assertEquals(await seen, [null, null]);
    }));
}

for (const [name, options] of Object.entries(CLUSTERS)) {
  Deno.test(`DBSIZE in MULTI does not count a key that it reads as expired, on ${name}`, () =>
    withClients(options, async ([reader, writer, mover]) => {
      // A key that keeps moving makes the reader use a snapshot.
      await mover.call("SET", "token:0", 1);
      const move = (i) => exec(mover, ["DEL", `token:${i % 2}`], ["SET", `token:${1 - i % 2}`, 1]);
      await repeatDuring(move, async () => {
        for (let ttlMs = 1; ttlMs <= 80; ttlMs++) {
          await writer.call("SET", "brief", 1, "PX", ttlMs);
          for (let count, exists = 1; exists === 1;) {
            [count, exists] = await exec(reader, ["DBSIZE"], ["EXISTS", "brief"]);
            assertEquals(count, 1 + exists, `with a TTL of ${ttlMs} ms`);
          }
        }
      });
    }));
}

Deno.test("a transaction that counts and writes finishes while keys keep expiring", () =>
  withClients(CLUSTERS["three nodes"], async ([client]) => {
    await client.pipeline(times(1500, (i) => ["SET", `k${i}`, 1, "PX", 1000 + i]));
    await sleep(1000);
    for (let i = 0, before = 1501; i < 3; i++) {
      const [, count] = await exec(client, ["SET", "mark", i], ["DBSIZE"]);
      assert(count > 1 && count < before, `${count} after ${before}`);
      before = count;
    }
  }));

Deno.test("WATCH guards a transaction that counts keys", () =>
  withClients(CLUSTERS["three nodes"], async ([client, other]) => {
    for (const command of [["GET", "a"], ["SET", "a", 1]]) {
      await client.call("WATCH", "watched");
      await other.call("INCR", "watched");
      assertEquals(await exec(client, ["DBSIZE"], command), null);
    }
    assertEquals(await client.call("DBSIZE"), 1);
  }));
