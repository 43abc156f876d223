// Tests the durations and counts that a connection's commands are charged.

import { assertEquals } from "@std/assert";
import { CommandTimer } from "../../../src/redis/connection/command_timer.ts";
import { RedisStats } from "../../../src/redis/stats.ts";
import { OK } from "../../../src/redis_data/resp/reply.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { createClient, spy } from "../doubles.ts";

function createTimer(thresholdUs = 0) {
  const deps = {
    clock: new VirtualClock({ runsDeferred: true }),
    commands: { peek: () => undefined },
    stats: new RedisStats(0),
    slowLog: { thresholdUs, add: spy() },
  };
  const { client } = createClient();
  const timer = new CommandTimer(deps, client);
  const start = (names: string, state = "pending") =>
    names.split(" ").forEach((name) => timer.start(name, [name], state));
  const listLogged = () =>
    deps.slowLog.add.calls.map(([{ name, durationUs }]) => `${name} ${durationUs}`);
  return { ...deps, client, timer, start, listLogged };
}

Deno.test("a blocked command is charged nothing, and an immediate reply only if it is the last", () => {
  const { timer, clock, start, listLogged } = createTimer();
  start("blocked");
  start("early last", "replied");
  timer.block();
  for (let i = 0; i < 3; i++) {
    clock.nowMs++;
    timer.finish(OK, false);
  }
  assertEquals(listLogged(), ["blocked 0", "last 2000"]);
});

Deno.test("a command is logged from the threshold on, and never with a negative threshold", () => {
  for (const [thresholdUs, count] of [[1000, 1], [1001, 0], [-1, 0]]) {
    const { timer, clock, start, listLogged } = createTimer(thresholdUs);
    start("a");
    clock.nowMs = 1;
    timer.finish(OK, false);
    assertEquals(listLogged().length, count);
  }
});
