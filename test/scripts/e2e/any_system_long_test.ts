// Starts the local cluster, writes, kills the leader, and reads. The scheduled workflow runs this
// file on macOS and Windows too, so it uses nothing that only Linux has.

import { assertEquals } from "@std/assert";
import { run } from "../../../scripts/support/run.ts";
import { until } from "../../../scripts/support/wait.ts";
import { freePortRange, processesWith, ROOT } from "../cluster_tool.ts";

const TIMEOUT_MS = 120_000;

/** Lists the processes whose command line contains `marker`. */
async function listProcesses(marker) {
  if (Deno.build.os !== "windows") return processesWith(marker);
  const query = "Get-CimInstance Win32_Process | Select ProcessId,CommandLine | ConvertTo-Json";
  return JSON.parse(await run("powershell", ["-NoProfile", "-Command", query]))
    .filter(({ CommandLine }) => CommandLine?.includes(marker))
    .map(({ ProcessId, CommandLine }) => ({ pid: ProcessId, command: CommandLine }));
}

Deno.test("a write to the local cluster survives the death of its leader", async () => {
  const name = `pontoon-${crypto.randomUUID()}`;
  const dir = Deno.makeTempDirSync({ prefix: name });
  const port = freePortRange(3);
  const endpoints = [0, 1, 2].map((index) => `127.0.0.1:${port + index}`).join();
  const kv = (...args) =>
    run(Deno.execPath(), ["task", "--quiet", "kv", "-e", endpoints, ...args], { cwd: ROOT });
  const launcher = new Deno.Command(Deno.execPath(), {
    args: ["task", "cluster", "--data", dir, "--port", `${port}`, "--no-redis", "--no-restart"],
    cwd: ROOT,
    stdin: "null",
    stdout: "piped",
  }).spawn();
  let output = "";
  const printed = launcher.stdout.pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write: (text) => void (output += text) }));
  const prints = (pattern) =>
    until(`the launcher prints ${pattern}`, TIMEOUT_MS, () => pattern.exec(output) ?? false);
  try {
    await prints(/cluster ready/);
    await kv("put", "greeting", "hello");
    const [, leader] = await prints(/leaders of 8 partitions: .*?(n\d) 8/);
    const nodes = await listProcesses(name);
    Deno.kill(nodes.find(({ command }) => command.includes(`--name ${leader} `)).pid, "SIGKILL");
    await prints(new RegExp(`${leader} died`));
    assertEquals((await kv("--timeout", "60s", "get", "greeting")).trim(), "hello");
    const printToken = 'console.log("PONTOON_LOCK_TOKEN" in Deno.env.toObject() ? "held" : "")';
    assertEquals(await kv("lock", "job", Deno.execPath(), "eval", printToken), "held\n");
  } finally {
    console.log(output);
    await until("all processes have exited", TIMEOUT_MS, async () => {
      const left = await listProcesses(name);
      // A process may exit by itself once its parent has.
      await Promise.allSettled(left.map(({ pid }) => Promise.try(Deno.kill, pid, "SIGKILL")));
      return left.length === 0;
    });
    await Promise.all([launcher.status, printed]);
    Deno.removeSync(dir, { recursive: true });
  }
});
