// Checks the recording from both sides. A seed replays only a few transcripts, so a wrong one would
// otherwise show up as a rare failure.

import { assertEquals } from "@std/assert";
import type { ParsedReply } from "../../../../../src/redis_data/resp/reply_parser.ts";
import { lacks } from "../../../../support/needs.ts";
import { withIdleCluster } from "../../../idle_cluster.ts";
import { SeededRandom } from "../../../world/random.ts";
import { RedisUser } from "../../../drivers/redis_user.ts";
import { startRealServer } from "./real_server.ts";
import { readTranscripts, replay, type Replayer } from "./transcript.ts";

/** Replays every transcript on a connection of its own, and returns the differences. */
async function replayAll(connect: (index: number) => Promise<Replayer["send"]>): Promise<string[]> {
  const differences: string[] = [];
  for (const [i, transcript] of readTranscripts().entries()) {
    const send = await connect(i);
    await send([["HELLO", `${transcript.resp}`]]);
    const replayer = { random: new SeededRandom(i), prefix: `t${i}/`, send, throwIfExplained() {} };
    await replay(transcript, replayer).catch((error) => differences.push(error.message));
  }
  return differences;
}

Deno.test({
  name: "a real Redis server gives the recorded replies",
  ignore: lacks("redis-server") || Deno.build.arch !== "x86_64",
  async fn() {
    await using server = startRealServer();
    const differences = await replayAll(async () => {
      const client = await server.connect();
      return (requests) => client.pipeline(requests);
    });
    assertEquals(differences, []);
  },
});

Deno.test("every node of an idle cluster gives the recorded replies", async () => {
  await withIdleCluster({ nodes: 4, partitions: 3, redis: true, seed: 1 }, async (cluster) => {
    const differences = await replayAll(async (i) => {
      const user = await RedisUser.connect(cluster, cluster.nodes[i % cluster.nodes.length]);
      return (requests) => user.pipeline(requests) as Promise<ParsedReply[]>;
    });
    assertEquals(differences, []);
  });
});
