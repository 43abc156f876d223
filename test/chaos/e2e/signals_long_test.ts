// Tests that no process survives when the runner or its `deno task` parent is signalled, even with
// paused nodes, and that a catchable signal still produces a report.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { ChaosProcess, processesWith, until } from "../chaos_process.ts";

const GONE_TIMEOUT_MS = 20_000;
const ARGS = ["--nemesis", "pause-all", "--time-limit", "60s", "--rate", "20", "--seed", "5"];

for (
  const [target, signal] of [
    ["task", "SIGINT"],
    ["runner", "SIGTERM"],
    ["task", "SIGKILL"],
    ["runner", "SIGKILL"],
  ] as const
) {
  Deno.test({
    name: `no process survives when the ${target} gets ${signal} while nodes are paused`,
    ignore: Deno.build.os !== "linux",
    async fn() {
      // One node is sufficient and starts fastest. Only the first case uses three.
      const nodes = target === "task" && signal === "SIGINT" ? 3 : 1;
      const tool = new ChaosProcess([...ARGS, "--nodes", `${nodes}`]);
      try {
        await tool.prints("active faults: pause-all");
        Deno.kill(target === "task" ? tool.child.pid : tool.runner(), signal);
        await until(
          "all processes have exited",
          GONE_TIMEOUT_MS,
          () => processesWith(tool.dir).length === 0,
        );
        if (signal === "SIGKILL") return assertEquals((await tool.ended()).code, 137);
        const { output } = await tool.ended();
        assertStringIncludes(output, "the run was interrupted");
        const run = `${tool.dir}/pontoon-register-pause-all-5`;
        const results = JSON.parse(Deno.readTextFileSync(`${run}/results.json`));
        assertEquals([results.valid, results.interrupted], ["unknown", true]);
        assert(Deno.statSync(`${run}/index.html`).size > 10_000);
      } finally {
        await tool.dispose();
      }
    },
  });
}
