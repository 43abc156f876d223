// Real clients in Sentinel mode keep working while each node of a real cluster is killed in turn.

import { assertEquals } from "@std/assert";
import { TextLineStream } from "@std/streams";
import { Cluster, Redis } from "ioredis";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { lacks, SYSTEM_PYTHON } from "../../support/needs.ts";

/** Client that writes to its own set. */
interface Writer extends AsyncDisposable {
  /** Adds a member. Returns the size of the set and the port of the node that replied. */
  add(member: string): Promise<[size: number, port: number]>;
}

function openIoredis(ports: readonly number[]): Writer {
  const sentinels = ports.map((port) => ({ host: "127.0.0.1", port }));
  const client = new Redis({ sentinels, name: "mymaster" });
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
