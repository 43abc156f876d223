// Tests the SLOWLOG subcommands.

import { assertEquals, assertThrows } from "@std/assert";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { handle } from "./calls.ts";

Deno.test("SLOWLOG GET returns ten entries, the given number, or all for -1", () => {
  const entry = { id: 1, wallMs: 2999, durationUs: 3, words: ["w"], address: "a", clientName: "n" };
  const context = { slowLog: { list: () => new Array(12).fill(entry) } };
  const get = (count) => handle("respond", `SLOWLOG GET${count}`, { context });
  assertEquals(["", " 11", " -1"].map((count) => get(count).length), [10, 11, 12]);
  assertEquals(get(" 1"), [[1, 2, 3, ["w"], "a", "n"]]);
  assertThrows(() => get(" 1 1"), CommandError, "wrong number of arguments");
});
