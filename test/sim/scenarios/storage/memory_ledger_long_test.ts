// Tests the accounts of a simulated node's memory ledger: how clients fill them, and how the node
// frees them.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import { TestClient } from "../../../redis/client.ts";
import { Incarnation } from "../../world/clock.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const VALUE = new Uint8Array(32 * KiB);

/** Runs `body` on one node whose limit is `limitMiB`. */
function withNode(limitMiB, body) {
  const options = { nodes: 1, partitions: 1, redis: true, memoryMaxBytes: limitMiB * MiB };
  return withSdkCluster(options, ({ cluster, fetch }) => {
    const { handler, running: { node } } = cluster.nodes[0].process;
    const network = cluster.network.forNode(new Incarnation(cluster.scheduler, "redis"));
    const request = (path, init) => fetch(`http://n0:80${path}`, init);
    return body({
      request,
      /** Gets a response whose body the node produces only as it is read. */
      stream: (path, init) => handler(new Request(`http://n0:80${path}`, init)),
      read: () => node.ledger.read(),
      dial: () => network.dial("n0:90", 1000),
      scan: async (query) => {
        const response = await request(`/keys?prefix=k&keysOnly=true&${query}`);
        return { ...await response.json(), status: response.status };
      },
      /** Writes the first `sizeMiB` of the keys. Returns the most that dumps have retained. */
      async write(sizeMiB) {
        let peakBytes = 0;
        for (let i = 0; i < sizeMiB * MiB / VALUE.length; i++) {
          const response = await request(`/key/k${i}`, { method: "PUT", body: VALUE });
          assert(response.ok, await response.text());
          await sleep(10);
          peakBytes = Math.max(peakBytes, node.ledger.read().backups);
        }
        return peakBytes;
      },
    });
  });
}

Deno.test("a finished scan gives way to data, while an export that fits goes on", () =>
  withNode(8, async ({ request, scan, write }) => {
    await write(1.5);
    const finished = await scan("snapshot=new&limit=1000");
    const exporting = await scan("snapshot=new&limit=1");
    await sleep(6000);
    for (let i = 0; i < 9; i++) await write(1.5);
    assertEquals((await scan(`snapshot=${finished.snapshot}&limit=1`)).status, 410);
    const metrics = await (await request("/metrics")).text();
    assert(/^pontoon_memory_account_bytes{account="views".*} [1-9]/m.test(metrics));
    const rest = await scan(`snapshot=${exporting.snapshot}&cursor=${exporting.cursor}&limit=1000`);
    assertEquals([rest.status, rest.keys.length], [200, 47]);
  }));

Deno.test("a dump that outgrows the free memory ends, and no write is rejected", () =>
  withNode(8, async ({ read, stream, write }) => {
    await write(5);
    const dump = (await stream("/cluster/partitions/1/copy")).body.getReader();
    await dump.read();
    assert(await write(5) > MiB);
    await write(5);
    assertEquals(read().backups, 0);
    await assertRejects(async () => {
      while (!(await dump.read()).done);
    });
  }));

Deno.test("the log window follows a small limit", () =>
  withNode(64, async ({ read, write }) => {
    await write(6);
    assert(read().log > 0 && read().log <= MiB, `${read().log} bytes`);
  }));

Deno.test("a Redis upload that stops is disconnected, and one that trickles finishes", () =>
  withNode(64, async ({ dial, read }) => {
    const [stalled, slow] = [new TestClient(await dial()), new TestClient(await dial())];
    for (const client of [stalled, slow]) client.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n");
    await sleep(100);
    assert(read().uploads >= 200_000);
    let isClosed = false;
    stalled.closed.then(() => isClosed = true);
    for (let i = 0; i < 10; i++, await sleep(5000)) slow.send("x".repeat(10_000));
    slow.send("\r\n");
    assertEquals([`${await slow.reply()}`, isClosed], ["OK", true]);
    await sleep(100);
    assertEquals(read().uploads, 0);
  }));

Deno.test("large Redis replies wait for readers that pause, and small ones do not", () =>
  withNode(64, async ({ dial, read }) => {
    const client = new TestClient(await dial());
    await client.call("MSET", ...["a", "b", "c"].flatMap((key) => [key, "x".repeat(MiB)]));
    const connections = await Promise.all(Array.from({ length: 12 }, dial));
    for (const one of connections) await one.write(new TextEncoder().encode("MGET a b c\r\n"));
    await sleep(2000);
    assert(read().responses > 0 && read().responses <= 16 * MiB, `${read().responses} bytes`);
    assertEquals(await client.call("GET", "absent"), null);
    const replies = await Promise.all(connections.map((one) => new TestClient(one).reply()));
    assert(replies.every((reply) => reply.join("").length === 3 * MiB));
    await sleep(100);
    assertEquals(read().responses, 0);
  }));

Deno.test("large downloads queue behind slow ones, unless they name a timeout", () =>
  withNode(16, async ({ request, stream }) => {
    await request("/key/k", { method: "PUT", body: new Uint8Array(MiB) });
    const download = async (headers) => {
      const response = await stream("/key/k?raw=true", { headers });
      for await (const _ of response.body) await sleep(400);
      return response.status;
    };
    const patient = Array.from({ length: 8 }, () => download({}));
    await sleep(100);
    assertEquals(await download({ "pontoon-timeout-ms": "1000" }), 503);
    assertEquals(await Promise.all(patient), Array(8).fill(200));
  }));

Deno.test("open Redis transactions share the budget of uploads, and all commit", () =>
  withNode(64, async ({ dial, read }) => {
    let [openCount, peakCount] = [0, 0];
    const replies = await Promise.all(Array.from({ length: 12 }, async () => {
      const client = new TestClient(await dial());
      await client.call("MULTI");
      for (let i = 0; i < 12; i++) await client.call("SET", "k", "x".repeat(50 * KiB));
      await client.call("SET", "k", "x".repeat(MiB));
      peakCount = Math.max(peakCount, ++openCount);
      await sleep(2000);
      assert(read().uploads > openCount * MiB);
      openCount--;
      return (await client.call("EXEC")).length;
    }));
    assertEquals(replies, Array(12).fill(13));
    assert(peakCount <= 6, `${peakCount} transactions were open`);
    await sleep(100);
    assertEquals(read().uploads, 0);
  }));

Deno.test("an idle Redis transaction is disconnected only if it blocks another", () =>
  withNode(64, async ({ dial }) => {
    const [idle, other] = [new TestClient(await dial()), new TestClient(await dial())];
    const pairs = (name) => Array.from("012345", (i) => [name + i, "x".repeat(MiB)]).flat();
    await idle.call("MULTI");
    await idle.call("MSET", ...pairs("a"));
    await sleep(40_000);
    assertEquals(`${await idle.call("SET", "b", "v")}`, "QUEUED");
    await other.call("MULTI");
    await other.call("MSET", ...pairs("c"));
    assertEquals(`${await other.call("EXEC")}`, "OK");
    await idle.closed;
    assertEquals(await other.call("EXISTS", "a0", "b", "c0"), 1);
  }));

Deno.test("a script that outgrows the free memory fails, and gives its memory back", () =>
  withNode(16, async ({ dial, read }) => {
    const client = new TestClient(await dial());
    const script = "local s, t = string.rep('x', 2^20), {} " +
      "for i = 1, ARGV[1] do t[i] = s .. i end return #t";
    await assertRejects(() => client.call("EVAL", script, 0, 52), Error, "this node has free");
    assertEquals(await client.call("EVAL", script, 0, 24), 24);
    await sleep(1000);
    assert(read().scripts < 16 * MiB);
  }));

Deno.test("nodes with little memory take turns with large uploads, also without one of them", () =>
  withSdkCluster(
    { nodes: 3, partitions: 3, redis: true, memoryMaxBytes: 24 * MiB },
    async ({ cluster }) => {
      const upload = async (node) => {
        const client = await cluster.dialRedis(node);
        const pairs = Array.from("abc", (key) => [`{${node.name}}${key}`, "x".repeat(MiB)]);
        assertEquals(`${await client.call("MSET", ...pairs.flat())}`, "OK");
      };
      const countRunning = () =>
        cluster.nodes.filter(({ process }) => process?.running.node.ledger.measureCopiesBytes() > 0)
          .length;
      let peakCount = 0;
      {
        await using _ = repeat(() => (peakCount = Math.max(peakCount, countRunning()), sleep(1)));
        await Promise.all(cluster.nodes.map(upload));
      }
      assertEquals(peakCount, 1);
      cluster.nodes[0].crash();
      await sleep(3000);
      await Promise.all(cluster.nodes.slice(1).map(upload));
    },
  ));
