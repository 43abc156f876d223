// Tests of user-defined nemeses (`--fault`).

import { assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { commandNemesis } from "../../chaos/nemeses/custom_command.ts";
import { findNemeses } from "../../chaos/nemeses/mod.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import { CommandLineError } from "../../chaos/systems/program/shell_split.ts";
import type { NemesisContext, System } from "../../chaos/types.ts";

function arena(dataDir: string): NemesisContext {
  const node = { name: "n1", http: "127.0.0.1:9", directHttp: "127.0.0.1:7", dataDir };
  const system = { nodes: [node], leader: () => Promise.resolve(node) } as unknown as System;
  return { system, random: seededRandom(1), stopped: () => false };
}

Deno.test("a custom fault runs its inject and heal commands for the target node", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon chaos " });
  const names = () => [...Deno.readDirSync(dir)].map(({ name }) => name);
  const [nemesis] = findNemeses(
    ["rules"],
    [`rules: touch '{data}/{name} {port}' / rm '{data}/{name} {port}'`],
  );
  const fault = await nemesis!.inject(arena(dir));
  assertEquals([fault!.targets, names()], [["n1"], ["n1 7"]]);
  assertEquals((await fault!.verify()).bit, true);
  await fault!.heal();
  assertEquals(names(), []);
  Deno.removeSync(dir);
});

Deno.test("a failed injection has no effect, and a failed heal aborts the run", async () => {
  const failed = await commandNemesis("f: ls /no/such/place / false").inject(arena("/"));
  const { bit, detail } = await failed!.verify();
  assertEquals(bit, false);
  assertStringIncludes(detail, "no/such/place");
  await failed!.heal();
  const stuck = await commandNemesis("f: true / ls /no/such/place").inject(arena("/"));
  await assertRejects(() => stuck!.heal(), Error, "Cannot heal the fault f");
});

Deno.test("an invalid fault definition is rejected with the reason", () => {
  for (
    const [text, reason] of [
      ["true / false", "NAME: COMMAND / COMMAND"],
      ["f: true", "NAME: COMMAND / COMMAND"],
      ["f: tc {pid} / true", "unknown placeholder {pid}"],
      ["f: a | b / true", "| needs a shell"],
    ] as const
  ) {
    assertStringIncludes(
      assertThrows(() => commandNemesis(text), CommandLineError).message,
      reason,
    );
  }
});
