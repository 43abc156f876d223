// Runs etcd-raft's data-driven test scripts against the Raft core, one test step per script.

import { assert, assertEquals } from "@std/assert";
import { lacksData } from "../support/needs.ts";
import { defaultDataFolder, hasData, runAll, runScript } from "./runner.ts";

const folder = defaultDataFolder();

Deno.test("the Raft core passes every etcd-raft conformance script", {
  ignore: lacksData(folder),
}, async (t) => {
  assert(hasData(folder), `no conformance scripts in ${folder}`);
  for (const { name, failure } of runAll(folder)) {
    await t.step(name, () => assertEquals(failure, null));
  }
});

Deno.test("runScript() reports the first line that differs", () => {
  const failure = runScript("confchange", "simple\nv1\n----\nvoters=(2)\n");
  assert(failure !== null);
  assert(failure.includes("expected: voters=(2)"), failure);
  assert(failure.includes("actual:   voters=(1)"), failure);
});
