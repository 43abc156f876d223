// Tests that a follower's clients do not pay for commit notices that wait for other traffic.

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withRedisCluster } from "../redis/placement.ts";
import { range } from "../../../support/arrays.ts";

Deno.test("a follower that nobody has read for long serves reads and blocked clients promptly", () =>
  withRedisCluster({ nodes: 3, partitions: 1 }, async ({ locate, dial }) => {
    const { leader, followers } = locate("count");
    const [writer, reader] = [await dial(leader), await dial(followers[0])];
    const writeUnread = async () => {
      for (const _ of range(100)) await writer.call("INCR", "count");
    };
    /** Returns the simulated time that twenty jobs take to reach a blocked client. */
    const measureHandoversMs = async () => {
      let totalMs = 0;
      for (const job of range(20)) {
        const popping = reader.call("BLPOP", "jobs", 0);
        await sleep(30);
        const startMs = performance.now();
        await writer.call("RPUSH", "jobs", job);
        assertEquals(await popping, ["jobs", `${job}`]);
        totalMs += performance.now() - startMs;
      }
      return totalMs;
    };
    const freshMs = await measureHandoversMs();
    await writeUnread();
    assertEquals(await reader.call("GET", "count"), "100");
    await writeUnread();
    const laterMs = await measureHandoversMs();
    assert(laterMs < 1.3 * freshMs, `${laterMs} ms against ${freshMs} ms`);
  }));
