// Tests that the released `bench:NAME` tasks still lead to their scripts.

import { assert, assertEquals } from "@std/assert";
import config from "../../deno.json" with { type: "json" };
import { CATALOGUE } from "../../scripts/bench/catalogue.ts";

Deno.test("every benchmark alias names a benchmark whose script exists", () => {
  const aliases = Object.entries(config.tasks).filter(([task]) => task.startsWith("bench:"));
  assert(aliases.length > 0);
  for (const [task, command] of aliases) {
    const name = task.slice("bench:".length);
    assertEquals(command.split(" ").at(-1), name);
    const script = new URL(`../../scripts/bench/${CATALOGUE[name].script}`, import.meta.url);
    assert(Deno.statSync(script).isFile, name);
  }
});
