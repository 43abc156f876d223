// Tests the model itself: the replies of a real Redis server to random commands must satisfy it.

import { assertEquals } from "@std/assert";
import { lacks } from "../../../support/needs.ts";
import { testSeed } from "../../../support/seed.ts";
import { SeededRandom } from "../../world/random.ts";
import { KeyGroup } from "./key_group.ts";
import { MODEL_COMMANDS, normalizeReply, parseRequest } from "./model/redis.ts";
import { startRealServer } from "./redis/real_server.ts";

const GROUPS = 800;
const COMMANDS = 50;
/** Bounds that hold however slowly the test runs. */
const CLOCK = { lagMs: 1000, lingerMs: 1000, stableFromMs: 0 };

Deno.test({
  name: "the replies of a real Redis server satisfy the model",
  ignore: lacks("redis-server"),
  async fn() {
    await using server = startRealServer();
    const client = await server.connect();
    try {
      const random = new SeededRandom(testSeed());
      const untested = new Set(MODEL_COMMANDS.keys());
      for (let i = 0; i < GROUPS; i++) {
        const group = new KeyGroup(`g${i}`, random.stream(`g${i}`), {}, Date.now);
        const { redis, history } = group;
        for (let sent = 0; sent < COMMANDS; sent += 5) {
          const commands = [redis.blockingCommand(), ...Array.from("1234", () => redis.command())];
          const entry = history.begin("client", "multi", { kind: "redis", commands });
          // Inside MULTI, blocking commands return immediately and no key expires.
          const replies = (await client.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1);
          const reply = commands.map((words, j) =>
            normalizeReply(words, (replies as unknown[])[j])
          );
          history.end(entry, { reply });
          for (const words of commands) untested.delete(parseRequest(words).name);
        }
        assertEquals(history.check(CLOCK), { undecided: false });
      }
      assertEquals([...untested], []);
    } finally {
      client.close();
    }
  },
});
