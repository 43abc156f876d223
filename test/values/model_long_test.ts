// Runs the model of `model.ts` with the production limits, and with shrunk ones.

import { assert } from "@std/assert";
import { lockFlag } from "../../scripts/support/lock_file.ts";
import { testSeed } from "../support/seed.ts";
import { runModel } from "./model.ts";

Deno.test("value files match the model under random faults", async () => {
  const seed = testSeed();
  for (let i = 0; i < 6; i++) await runModel(seed + i, { steps: 400, valueBytes: 300 });
  await runModel(seed, { steps: 200, valueBytes: 400_000 });
});

Deno.test("a crash at any disk call leaves the last checkpoint whole", async () => {
  const seed = testSeed();
  const options = { steps: 80, valueBytes: 700 };
  const calls = await runModel(seed, { ...options, crashAtCall: 0 });
  assert(calls > 0);
  for (let call = 1; call <= calls; call++) await runModel(seed, { ...options, crashAtCall: call });
});

Deno.test("value files match the model with shrunk limits", async () => {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", lockFlag(), "-A", "--no-check", "--import-map=test/sim/import_map.json"],
      ...["test/values/model.ts", String(testSeed()), "20"],
    ],
    cwd: new URL("../../", import.meta.url),
  }).output();
  assert(success, new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr));
});
