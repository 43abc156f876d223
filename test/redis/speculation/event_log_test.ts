// Tests the events of an execution that has too many of them to keep their order.

import { assertEquals, assertLess } from "@std/assert";
import { REDIS_EVENTS_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { EventLog } from "../../../src/redis/speculation/event_log.ts";
import { listEvents } from "../../../src/redis_data/events.ts";
import { times } from "../../support/arrays.ts";

Deno.test("beyond the limit, a move announces its source, and no other key is logged twice", () => {
  const log = new EventLog({ existed: () => true, findFinal: () => undefined });
  const keys = times(REDIS_EVENTS_SIZE_BYTES_MAX / 512, (i) => String(i).padEnd(1000));
  log.announce("old", "rename_from", true);
  log.announce("new", "rename_to", true);
  for (const key of keys) log.announce(key, "incrby", true);
  log.announce("new", "lpop", true);
  const operations = log.attachTo([
    { kind: "move", key: "new", from: "old" },
    ...keys.map((key) => ({ kind: "increment", key })),
    { kind: "edit", key: "new" },
  ], () => 1);
  const namesByKey = Object.groupBy(operations.flatMap(listEvents), ({ key }) => key);
  assertEquals(
    ["old", "new", ...keys].map((key) => namesByKey[key]?.map(({ name }) => name)),
    [["rename_from"], ["rename_to", "lpop"], ...keys.map(() => ["incrby"])],
  );
  const encoded = operations.map(({ redisEvents }) => redisEvents).join("");
  assertLess(encoded.length, 2 * operations.length);
});
