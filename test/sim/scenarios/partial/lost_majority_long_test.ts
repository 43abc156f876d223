// Tests the SDK's errors while a majority hangs and the only live node knows the cause.

import { assertMatch, assertRejects } from "@std/assert";
import { PontoonError } from "../../../../src/client/mod.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

for (const survivor of [0, 1]) {
  Deno.test(`a deadline error names the lost majority, with only n${survivor} running`, () =>
    withSdkCluster(
      { nodes: 3, partitions: 2, gathersLeaders: true },
      async ({ cluster, connect }) => {
        await using early = await connect();
        await early.set("a", 1);
        const paused = cluster.nodes.filter((_, i) => i !== survivor);
        for (const { process } of paused) process.incarnation.pause();
        const explain = async (call) => {
          const { message } = await assertRejects(call, PontoonError, "Deadline exceeded");
          assertMatch(message, /(no-leader|is cut off).*kv status/);
        };
        await explain(() => early.get("a"));
        await explain(() => early.set("a", 2));
        await sleep(5000);
        await using late = await connect();
        await explain(() => late.get("a"));
        await explain(() => late.get("a", { timeoutMs: 1000 }));
        for (const { process } of paused) process.incarnation.resume();
      },
    ));
}
