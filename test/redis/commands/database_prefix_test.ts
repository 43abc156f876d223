// Tests that a command in a database other than 0 reaches the store with prefixed keys.

import { assertEquals, assertThrows } from "@std/assert";
import { inDatabase } from "../../../src/redis/commands/database_prefix.ts";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";

const [A, B] = ["redis-select-3/a", "redis-select-3/b"];
const KEYS = { keys: { first: 1, last: -1, step: 1 } };
const adapt = (handlers) => inDatabase(3, { command: { ...KEYS, ...handlers }, words: [] }).command;

Deno.test("database 0 rejects keys with the prefix of another, but not values", () => {
  const check = (request) => inDatabase(0, COMMAND_TABLE.find(request.split(" ")));
  for (const request of [`SET k ${A}`, `COPY a b DB 3 ${A}`]) {
    assertEquals(check(request).database, 0);
  }
  for (const request of [`MGET k ${A}`, `COPY a ${A}`, `EVAL script 1 ${A}`]) {
    assertThrows(() => check(request), CommandError, "reserved for another database");
  }
});

Deno.test("operations get the prefix, including the source of a move", () => {
  const operations = [
    { kind: "get", key: "a" },
    { kind: "move", key: "b", from: "a" },
    { kind: "x" },
  ];
  const expected = [{ kind: "get", key: A }, { kind: "move", key: B, from: A }, { kind: "x" }];
  assertEquals(adapt({ operations: () => ({ operations }) }).operations().operations, expected);
  const decide = (_records, _timeMs, listsOf) => ({ operations, lists: listsOf("b") });
  const revision = adapt({ readModifyWrite: () => ({ keys: ["a"], decide }) }).readModifyWrite();
  assertEquals(
    [revision.keys, revision.decide([], 0, (key) => key)],
    [[A], { operations: expected, lists: B }],
  );
});

Deno.test("a blocked command waits for prefixed keys, and sees them without their prefix", () => {
  const methods = "heldBy text sizeBytes find open openString changed replace".split(" ");
  const edit = (keys) => ({
    keys,
    run: (
      collections,
    ) => [keys, collections.need(keys), ...methods.map((m) => collections[m]("a"))],
  });
  const blocked = adapt({
    collection: edit,
    blockingCall: () => ({ keys: ["a", "b"], collection: edit }),
  }).blockingCall();
  const attempt = blocked.collection([B]);
  const echoing = Object.fromEntries(["need", ...methods].map((name) => [name, (key) => key]));
  assertEquals([blocked.keys, attempt.keys], [[A, B], [B]]);
  assertEquals(attempt.run(echoing), [["b"], [B], ...methods.map(() => A)]);
});
