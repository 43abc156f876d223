// Real clients in Sentinel mode keep working while their node is killed, paused or isolated.

import { assertEquals } from "@std/assert";
import { TextLineStream } from "@std/streams";
import { Cluster, Redis } from "ioredis";
import { DenoNetwork } from "../../../src/platform/deno/mod.ts";
import { Relay } from "../../transport/relay.ts";
import { TestCluster, type TestNode } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { lacks, SYSTEM_PYTHON } from "../../support/needs.ts";

/** Client that writes to its own set. */
interface Writer extends AsyncDisposable {
  /** Adds a member. Returns the size of the set and the port of the node that replied. */
  add(member: string): Promise<[size: number, port: number]>;
}

function openIoredis(ports: readonly number[]): Writer {
  const sentinels = ports.map((port) => ({ host: "127.0.0.1", port }));
  const client = new Redis({
    sentinels,
    name: "mymaster",
    failoverDetector: true,
    sentinelCommandTimeout: 2000,
  });
  client.on("error", () => {});
  return {
    async add(member) {
      await client.sadd("ioredis", member);
      const [, port] = /tcp_port:(\d+)/.exec(await client.info("server"))!;
      return [await client.scard("ioredis"), Number(port)];
    },
    [Symbol.asyncDispose]: () => Promise.resolve(client.disconnect()),
  };
}

function openRedisPy(ports: readonly number[]): Writer {
  const args = [`${import.meta.dirname}/sentinel_client.py`, ...ports.map(String)];
  const child = new Deno.Command(SYSTEM_PYTHON, { args, stdin: "piped", stdout: "piped" }).spawn();
  const input = child.stdin.getWriter();
  const lines = child.stdout.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream())
    .getReader();
  return {
    async add(member) {
      await input.write(new TextEncoder().encode(`${member}\n`));
      const { value } = await lines.read();
      if (value === undefined) throw new Error("the Python client has failed");
      return value.split(" ").map(Number) as [number, number];
    },
    async [Symbol.asyncDispose]() {
      await input.close().catch(() => {});
      await lines.cancel();
      await child.status;
    },
  };
}

/** Makes a node the meta group's leader, which the sentinels name as the master. */
async function makeMaster(cluster: TestCluster, node: TestNode): Promise<void> {
  const body = JSON.stringify({ partition: 0, to: node.name });
  const init = { method: "POST", headers: { "content-type": "application/json" }, body };
  await until(`${node.name} is the master`, 30_000, async () => {
    await (await fetch(`http://${node.http}/cluster/transfer`, init)).body?.cancel();
    return await cluster.leader(0) === node;
  });
}

Deno.test({
  name: "ioredis and redis-py in Sentinel mode survive the loss of each node in turn",
  ignore: lacks("redis-py"),
  async fn() {
    await using cluster = TestCluster.start({ nodes: 3, partitions: 2, redis: true });
    await cluster.ready();
    const ports = cluster.nodes.map(({ redis }) => redis.plain);
    await using ioredis = openIoredis(ports);
    await using redisPy = openRedisPy(ports);

    let count = 0;
    /** Writes with both clients, checks that no write is lost, and returns the ports in use. */
    const write = async () => {
      count++;
      const results = await Promise.all([ioredis, redisPy].map((one) => one.add(`m${count}`)));
      assertEquals(results.map(([size]) => size), [count, count]);
      return results.map(([, port]) => port);
    };
    const interrupted = new Set<number>();
    for (const node of cluster.nodes) {
      (await write()).forEach((port, i) => port === node.redis.plain && interrupted.add(i));
      await cluster.kill(node);
      for (let i = 0; i < 10; i++) await write();
      cluster.spawn(node);
      await cluster.ready();
    }
    assertEquals(interrupted.size, 2, "each client has lost the node that it was using");

    // The plain port still serves as the seed of a cluster client.
    const seeded = new Cluster([{ host: "127.0.0.1", port: ports[0] }]);
    try {
      assertEquals([await seeded.scard("ioredis"), await seeded.scard("python")], [count, count]);
    } finally {
      seeded.disconnect();
    }
  },
});

for (const fault of ["killed", "paused", "isolated"]) {
  Deno.test({
    name: `ioredis and redis-py in Sentinel mode leave a node that is ${fault}`,
    ignore: lacks("redis-py"),
    async fn() {
      await using cluster = TestCluster.start({ nodes: 3, partitions: 2, redis: true });
      const [first] = cluster.nodes;
      // All links from and to the first node pass through proxies.
      await using stack = new AsyncDisposableStack();
      const proxies = await Promise.all(
        cluster.nodes.map(async ({ peer }) =>
          stack.adopt(
            await new Relay(new DenoNetwork(), peer).listen("127.0.0.1:0"),
            (proxy) => proxy.close(),
          )
        ),
      );
      for (const node of cluster.nodes) {
        const overrides = cluster.nodes.map(({ name }, i) => `${name}=${proxies[i].address}`);
        await cluster.kill(node);
        cluster.spawn(node, [
          "--dial-override",
          node === first ? overrides.slice(1).join() : overrides[0],
        ]);
      }
      await cluster.ready();
      await makeMaster(cluster, first);
      const ports = cluster.nodes.map(({ redis }) => redis.plain);
      const writers = [stack.use(openIoredis(ports)), stack.use(openRedisPy(ports))];
      for (const writer of writers) assertEquals(await writer.add("before"), [1, ports[0]]);

      if (fault === "killed") await cluster.kill(first);
      else if (fault === "paused") cluster.signal(first, "SIGSTOP");
      else for (const proxy of proxies) proxy.cut();
      const startedMs = performance.now();
      await Promise.all(writers.map(async (writer, i) => {
        const [size, port] = await writer.add("after");
        console.log(
          `${["ioredis", "redis-py"][i]}: ${Math.round(performance.now() - startedMs)} ms`,
        );
        assertEquals([size, port === ports[0]], [2, false]);
      }));
      if (fault === "paused") cluster.signal(first, "SIGCONT");
    },
  });
}
