// Tests the Redis frontend during startup, before the node has the partition map to route keys.

import { assertEquals, assertRejects } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { LimitingNode, TestRedisServer } from "./harness.ts";

class StartingNode extends LimitingNode {
  readonly #known = [...this.stores.keys()];
  override partitions: readonly number[] = [];
  waits = 0;
  comes = true;

  /** Delivers the map to waiting commands. `partitionOf` also delivers it, just after a lookup. */
  override awaitMap(): Promise<boolean> {
    this.waits++;
    if (this.comes) this.partitions = this.#known;
    return super.awaitMap();
  }

  override partitionOf(key: string): number {
    if (this.hasMap) return super.partitionOf(key);
    queueMicrotask(() => this.partitions = this.#known);
    return 0;
  }
}

Deno.test("commands that arrive before the partition map are routed to the correct partitions", async () => {
  const node = new StartingNode();
  await using test = await TestRedisServer.open({ service: node });
  const clients = [await test.client(), await test.client()];
  const [near, far] = clients;
  assertEquals(await Promise.all([near.call("INCR", "near"), far.call("INCR", "far")]), [1, 1]);
  assertEquals(await Promise.all([near.call("GET", "near"), far.call("GET", "far")]), ["1", "1"]);
});

Deno.test("without a partition map, data commands return CLUSTERDOWN and connection commands succeed", async () => {
  const node = new StartingNode();
  node.comes = false;
  await using test = await TestRedisServer.open({ service: node });
  const client = await test.client();
  assertEquals(await client.call("CLIENT", "GETNAME"), null);
  assertEquals(node.waits, 0);
  for (
    const line of ["GET a", "WATCH a", "KEYS *", "DBSIZE", "FLUSHALL", "CLUSTER SLOTS", "PING"]
  ) {
    await assertRejects(() => client.call(...line.split(" ")), ServerError, "CLUSTERDOWN", line);
  }
  assertEquals(await client.call("MULTI"), "OK");
  await assertRejects(() => client.call("SET", "a", "1"), ServerError, "CLUSTERDOWN");
  await assertRejects(() => client.call("EXEC"), ServerError, "EXECABORT");
});
