// Tests Redis pipelines during leader failover, over several seeds.

import { assert, assertEquals } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { preloadInterpreter } from "../../src/redis/lua/scripts.ts";
import { TestClient } from "../redis/client.ts";
import { testSeed } from "../support/seed.ts";
import { Incarnation } from "./clock.ts";
import { withIdleCluster } from "./idle_cluster.ts";

const SEEDS = 4;
const PIPELINE = 20;
/** The three ways to append a word: to a string, to a list, or through a script. */
const WAYS = [
  ["APPEND", "log"],
  ["RPUSH", "list"],
  ["EVAL", "return redis.call('APPEND', KEYS[1], ARGV[1])", "1", "by script"],
];

interface Word {
  readonly word: string;
  /** Whether the write was acknowledged. If false, the word may be missing. */
  readonly isCertain: boolean;
}

/** Asserts that `text` contains every acknowledged word in order, and no word that was not sent. */
function assertHolds(text: string, words: readonly Word[], what: string): void {
  let rest = text;
  for (const { word, isCertain } of words) {
    if (rest.startsWith(word)) rest = rest.slice(word.length);
    else assert(!isCertain, `${what}: ${word} is missing before ${rest.slice(0, 40)}`);
  }
  assertEquals(rest, "", what);
}

Deno.test("pipelined writes stay ordered and are not lost when the leader crashes and restarts", async () => {
  // Otherwise the interpreter would compile in real time while simulated time advances.
  await preloadInterpreter();
  const first = testSeed();
  for (let seed = first; seed < first + SEEDS; seed++) {
    await withIdleCluster({ nodes: 3, partitions: 1, redis: true, seed }, async (cluster) => {
      const { scheduler, network, nodes } = cluster;
      const leader = nodes.find((node) =>
        cluster.replicas([node]).some(({ kind, replica }) => kind === "data" && replica.isLeader)
      )!;
      const requested = nodes.find((node) => node !== leader)!;
      const user = new Incarnation(scheduler, "user");
      let client: TestClient | undefined;
      const dial = () => network.forNode(user).dial(`${requested.name}:90`, 1000);
      user.run(() => void dial().then((connection) => client = new TestClient(connection)));
      await cluster.until("a connection", 5000, () => client !== undefined);

      const sent = WAYS.map((): Word[] => []);
      for (let round = 0; round < 30; round++) {
        if (round === 10) leader.crash();
        if (round === 20) leader.start();
        const words = Array.from({ length: PIPELINE }, (_, i) => `${round}.${i};`);
        let replies: unknown[] | undefined;
        user.run(() =>
          void client!.pipeline(
            words.map((word, i) => [...WAYS[i % WAYS.length], word]),
          ).then((all) => replies = all)
        );
        await cluster.until("all replies", 20_000, () => replies !== undefined);
        let isRejected = false;
        replies!.forEach((reply, i) => {
          const code = reply instanceof ServerError ? reply.message.split(" ")[0] : "";
          assert(
            !isRejected || code !== "",
            `seed ${seed}: a command succeeded after an earlier one failed`,
          );
          isRejected ||= code !== "";
          if (code === "" || code === "UNKNOWN") {
            sent[i % WAYS.length].push({ word: words[i], isCertain: code === "" });
          }
        });
      }
      let found: unknown[] | undefined;
      user.run(() =>
        void client!.pipeline([["GET", "log"], ["LRANGE", "list", "0", "-1"], ["GET", "by script"]])
          .then((all) => found = all)
      );
      await cluster.until("the final reads", 20_000, () => found !== undefined);
      found!.forEach((value, i) => {
        const text = Array.isArray(value) ? value.map(String).join("") : String(value);
        assertHolds(text, sent[i], `${WAYS[i][0]}, seed ${seed}`);
      });
    });
  }
});
