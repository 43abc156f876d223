// Ties the whole-API workload to the Redis command table: a new command fails here until the model,
// a transcript or a round sends it.

import { assertEquals } from "@std/assert";
import { COMMAND_TABLE } from "../../../../../src/redis/commands/table.ts";
import { runSchedule } from "../../../run.ts";
import { drawSchedule } from "../../../schedule.ts";
import { MODEL_COMMANDS } from "../model/redis.ts";
import { REDIS_ROUNDS } from "./rounds.ts";
import { readTranscripts } from "./transcript.ts";

/** Commands that `../redis_user.ts` sends only for some of the commands that it draws. */
const SENT_BY_THE_CLIENT = ["eval_ro", "evalsha_ro"];

Deno.test("the simulator sends every command of the Redis command table", async () => {
  const sent = new Set([...SENT_BY_THE_CLIENT, ...MODEL_COMMANDS.keys()]);
  const note = ([name, subcommand]: readonly string[]) =>
    sent.add(name.toLowerCase()).add(`${name}|${subcommand}`.toLowerCase());
  for (const { exchanges } of readTranscripts()) for (const { words } of exchanges) note(words);

  const { options: { limits: _, aftermath: __, ...options }, ...rest } = drawSchedule(1, {
    theme: "whole-api",
  });
  // A round draws its commands, so play each several times.
  const redisRounds = [...REDIS_ROUNDS, ...Array(5).fill("pubsub"), ...Array(20).fill("clients")];
  const api = { ...options.api!, redisRounds, outlastsRetention: false };
  const { find } = COMMAND_TABLE;
  COMMAND_TABLE.find = (words) => (note(words), find(words));
  try {
    const { failure } = await runSchedule({
      ...rest,
      options: { ...options, api, tokens: true, lostNode: -1 },
      faults: [],
    });
    assertEquals(failure, undefined);
  } finally {
    COMMAND_TABLE.find = find;
  }
  assertEquals(
    [...COMMAND_TABLE.all()].map(({ name }) => name).filter((one) => !sent.has(one)),
    [],
  );
});
