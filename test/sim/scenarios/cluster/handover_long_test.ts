// Tests the latency of a lock handover in simulated time. It should cost little more than the
// commit that releases the lock.

import { assert } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

const CLIENTS = 5;
const PUTS = 300;
const HANDOVERS = 300;
/**
 * Maximum handover latency, in puts. It exceeds 1 because a release can wait for a batch of other
 * clients' requests.
 */
const PUTS_MAX = 1.5;

Deno.test("a lock passes to the next waiter in the commit that releases it", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { scheduler } = cluster;
    const { process, config } = cluster.findLeader(1)!;
    const send = (method: string, path: string, document: unknown) =>
      new Promise<{ token: number }>((resolve) =>
        process!.incarnation.run(async () => {
          const headers = { "content-type": "application/json" };
          const init = { method, headers, body: JSON.stringify(document) };
          const response = await process!.handler!(
            new Request(`http://${config.http}${path}`, init),
          );
          assert(response.ok, `${method} ${path}: ${response.status}`);
          resolve(await response.json());
        })
      );
    let startedMs = scheduler.nowMs;
    const write = async () => {
      for (let i = 0; i < PUTS; i++) await send("PUT", "/key/a", i);
    };
    await scheduler.settle(write());
    const putMs = (scheduler.nowMs - startedMs) / PUTS;

    startedMs = scheduler.nowMs;
    let [last, count] = [0, 0];
    const contend = async () => {
      while (count < HANDOVERS) {
        const { token } = await send("POST", "/lock", { name: "n", wait: 20 });
        assert(token > last, `fencing token ${token} was issued after ${last}`);
        last = token;
        count++;
        await send("POST", "/lock/release", { name: "n", token });
      }
    };
    await scheduler.settle(Promise.all(Array.from({ length: CLIENTS }, contend)));
    const ratio = (scheduler.nowMs - startedMs) / count / putMs;
    assert(ratio < PUTS_MAX, `a handover takes as long as ${ratio.toFixed(2)} puts`);
  });
});
