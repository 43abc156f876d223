// Tests that a node does not outlive a runner which is killed while it starts that node.

import { assertEquals } from "@std/assert";
import { denoCommand, ROOT } from "../../chaos/systems/deno_command.ts";
import { processesWith, until } from "./chaos_process.ts";

/** A runner that dies as soon as the first node's process exists, before it has registered it. */
const RUNNER = `
import { ProgramProcess } from "${ROOT}chaos/systems/program/process.ts";
import { ReaperClient } from "${ROOT}chaos/systems/program/reaper_client.ts";
const [dir] = Deno.args;
ProgramProcess.prototype.listen = () => Deno.kill(Deno.pid, "SIGKILL");
new ReaperClient().process({ name: "n1", logFile: dir + "/n1.log" }, () => {})
  .start({ program: "sh", args: ["-c", "sleep 100; :", dir] });
`;

Deno.test("a runner that is killed while a node starts leaves no process", {
  ignore: Deno.build.os !== "linux",
}, async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-reaper-" });
  try {
    Deno.writeTextFileSync(`${dir}/runner.js`, RUNNER);
    const { program, args } = denoCommand(["--allow-all"], `${dir}/runner.js`, [dir]);
    const { signal } = await new Deno.Command(program, { args }).spawn().status;
    assertEquals(signal, "SIGKILL");
    await until("the node has exited", 30_000, () => processesWith(dir).length === 0);
  } finally {
    for (const { pid } of processesWith(dir)) Deno.kill(-pid, "SIGKILL");
    Deno.removeSync(dir, { recursive: true });
  }
});
