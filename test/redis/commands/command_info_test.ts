// Tests how the keys of a request are found.

import { assertEquals } from "@std/assert";
import { extractKeys } from "../../../src/redis/commands/command_info.ts";

Deno.test("key positions count from either end, and stop at the end of the request", () => {
  const words = [..."nabcd"];
  for (
    const [command, keys] of [
      [{}, ""],
      [{ keys: { first: 2, last: 3, step: 1 } }, "bc"],
      [{ keys: { first: 1, last: -1, step: 2 } }, "ac"],
      [{ keys: { first: 1, last: -2, step: 1 } }, "abc"],
      [{ keys: { first: 3, last: 6, step: 1 } }, "cd"],
      [{ keys: { first: 1, last: 1, step: 1 }, keysOf: (all) => all.slice(-1) }, "d"],
    ]
  ) assertEquals(extractKeys(command, words), [...keys]);
});
