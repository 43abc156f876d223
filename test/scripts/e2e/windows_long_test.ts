// Runs the launcher, `kv` and the npm package's scripts with the signals of Windows.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { run } from "../../../scripts/support/run.ts";
import { lacks } from "../../support/needs.ts";
import { preload } from "../../support/other_systems/mod.ts";
import { ClusterTool, freePortRange, ROOT } from "../cluster_tool.ts";

const env = { NODE_OPTIONS: preload("windows") };
const ignore = Deno.build.os !== "linux" || lacks("node");

function startKv(args) {
  return new Deno.Command(Deno.execPath(), {
    args: ["task", "--quiet", "kv", ...args],
    cwd: ROOT,
    env,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

Deno.test("Ctrl-C stops the nodes of a cluster gracefully", { ignore }, async () => {
  const args = ["--nodes", "1", "--no-redis", "--port", `${freePortRange(1)}`];
  const cluster = new ClusterTool("task", args, undefined, env);
  try {
    await cluster.prints("cluster ready");
    Deno.kill(-cluster.child.pid, "SIGINT");
    await cluster.prints("\nstopped");
    assertStringIncludes(Deno.readTextFileSync(`${cluster.dataDir}/n1/node.log`), "node.stopped");
  } finally {
    await cluster.dispose();
  }
});

Deno.test("kv lock holds the lock until its command exits", { ignore }, async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  const lock = ["-e", cluster.nodes[0].http, "lock"];
  const holder = startKv([...lock, "job", "sh", "-c", "echo $$; while :; do sleep 0.1; done"]);
  const reader = holder.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const pid = Number((await reader.read()).value);
  const rival = await startKv([...lock, "--wait", "1s", "job", "true"]).output();
  Deno.kill(pid, "SIGTERM");
  await reader.cancel();
  assertEquals([rival.code, await holder.stderr.text(), (await holder.status).code], [5, "", 143]);
});

Deno.test("npx pontoon lets its command clean up after Ctrl-C", { ignore }, async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  const candidate = new Deno.Command("node", {
    args: ["scripts/npm/pontoon.mjs", "kv", "-e", cluster.nodes[0].http, "elect", "cron", "me"],
    cwd: ROOT,
    env: { ...env, PONTOON_DENO: Deno.execPath() },
    detached: true,
    stdin: "null",
    stdout: "piped",
  }).spawn();
  const reader = candidate.stdout.getReader();
  await reader.read();
  // A console sends Ctrl-C to all its processes.
  Deno.kill(-candidate.pid, "SIGINT");
  assertEquals((await candidate.status).code, 0);
  await reader.cancel();
});

Deno.test("without Deno, the package starts npx's script with Node", { ignore }, async () => {
  const npm = Deno.makeTempDirSync();
  try {
    Deno.writeTextFileSync(`${npm}/npx-cli.js`, "console.log(...process.argv.slice(2))");
    const program = `import { findDeno } from "./src/local/find_deno.mjs";
      import { execFileSync } from "node:child_process";
      const [first, ...rest] = findDeno();
      execFileSync(first, [...rest, "task"], { stdio: "inherit" });`;
    const output = await run("node", ["--input-type=module", "-e", program], {
      cwd: ROOT,
      env: { ...env, PONTOON_DENO: `${npm}/absent`, npm_execpath: `${npm}/npm-cli.js` },
    });
    assertEquals(output, "-y deno@2.9.11 task\n");
  } finally {
    Deno.removeSync(npm, { recursive: true });
  }
});
