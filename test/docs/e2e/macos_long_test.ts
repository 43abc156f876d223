// Runs the README and the failover tutorial as on macOS, without /proc and without Linux's tools.

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { lacks } from "../../support/needs.ts";
import { codeBlocks } from "../../support/pages.ts";
import { parseSteps } from "../page_steps.ts";
import { Terminal } from "../terminal.ts";

const ignore = Deno.build.os !== "linux" ||
  ["curl", "mariadbd", "pgrep", "redis-server"].some((need) => lacks(need));

Deno.test("the imitation hides /proc and Linux's tools from a command", { ignore }, async () => {
  await using terminal = new Terminal({ imitatesMacos: true });
  const source = `import { existsSync } from "node:fs";
    const status = await Deno.readTextFile("/proc/self/status").catch(() => "unreadable");
    console.log(Deno.build.os, existsSync("/proc/self"), status);`;
  await terminal.perform({ file: "probe.ts", source });
  await terminal.perform({ command: "deno run -A probe.ts; command -v setsid", exitCode: 1 });
  assertEquals(terminal.lastOutput, "darwin false unreadable\n");
});

for (const page of ["README.md", "docs/tutorials/failover.md"]) {
  Deno.test(`the commands of ${page} work as on macOS`, { ignore }, async () => {
    await using terminal = new Terminal({ imitatesMacos: true });
    for (const step of parseSteps(codeBlocks(page))) await terminal.perform(step);
  });
}

Deno.test("Redis is tested without network namespaces by default", { ignore }, async () => {
  await using terminal = new Terminal({ imitatesMacos: true });
  const command =
    "deno task chaos --system redis-sentinel --nemesis none --rate 50 --time-limit 2s";
  await terminal.perform({ command, exitCode: 0, output: "… held: …" });
});

Deno.test("a fault that needs Linux says so before a node starts", { ignore }, async () => {
  await using terminal = new Terminal({ imitatesMacos: true });
  for (const nemesis of ["clock-jump", "full-disk", "power-cut", "partition", "loss"]) {
    const command = `deno task chaos --system redis-sentinel --nemesis ${nemesis} 2>&1`;
    await terminal.perform({ command, exitCode: 2 });
    assertMatch(terminal.lastOutput, /Cannot .*Linux/);
    assertNotMatch(terminal.lastOutput, /running/);
  }
});
