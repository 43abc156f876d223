// The clients of the table of costs, which are at their node's site. A local message takes 1 ms.

import { assert } from "@std/assert";
import { ServerError } from "../../../src/redis_data/resp/reply_parser.ts";
import { TestClient } from "../../redis/client.ts";
import type { SdkCluster } from "../drivers/sdk_cluster.ts";
import { Incarnation } from "../world/clock.ts";
import { SeededRandom } from "../world/random.ts";
import { simulatedFetch } from "../world/runtime.ts";
import type { SimNode } from "../world/sim_node.ts";
import type { Clients } from "./operations.ts";

/** Random source whose every number is 0.9, which makes `simulatedFetch` take 1 ms. */
class ConstantRandom extends SeededRandom {
  override float(): number {
    return 0.9;
  }
}

export async function connectTo(context: SdkCluster, node: SimNode): Promise<Clients> {
  const { cluster, connect, createFetchAt } = context;
  const { geography } = cluster.network;
  const site = geography.findSite(node.name);
  const process = new Incarnation(cluster.scheduler, `client of ${node.name}`);
  const schedule = (delayMs: number, callback: () => void) => process.schedule(delayMs, callback);
  if (geography.hasSites) geography.place(process.name, site);
  const fetch = geography.hasSites
    ? createFetchAt(site)
    : simulatedFetch(schedule, new ConstantRandom(1), cluster.nodes, () => 0);
  const url = `http://${node.name}:80`;
  const client = new TestClient(
    await cluster.network.forNode(process).dial(`${node.name}:90`, 100),
  );
  return {
    kv: await connect({ fetch }, [url]),
    async redis(commands) {
      const replies = await client.pipeline(commands);
      const error = replies.flat().find((reply) => reply instanceof ServerError);
      if (error !== undefined) throw error;
    },
    async http(method, path, body) {
      const response = await fetch(url + path, body === undefined ? { method } : { method, body });
      assert(response.ok, await response.text());
    },
  };
}

/** Returns a hash tag of one of the first partitions. */
export function findTag({ kv }: Clients, partition: number): string {
  return [..."abcdefgh"].map((tag) => `{${tag}}`).find((tag) => kv.partitionOf(tag) === partition)!;
}
