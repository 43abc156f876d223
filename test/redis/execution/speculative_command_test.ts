// Tests the speculative form of store operations.

import { assertEquals } from "@std/assert";
import { fromOperationPlan } from "../../../src/redis/execution/speculative_command.ts";
import { NULL_ARRAY, OK } from "../../../src/redis_data/resp/reply.ts";
import { put } from "../doubles.ts";

Deno.test("a plan declares its required keys, and runs only while they are unchanged", () => {
  const command = fromOperationPlan({ operations: [put()], requires: new Map([["watched", 1]]) });
  const execute = (areUnchanged) =>
    command.execute({
      slices: { run: (body) => body() },
      areUnchanged: () => areUnchanged,
      run: () => OK,
    });
  assertEquals([command.keys, execute(true), execute(false)], [["watched", "k"], OK, NULL_ARRAY]);
});
