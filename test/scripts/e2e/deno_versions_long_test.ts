// Checks that nodes, proxies and tools stop at start on an older Deno from npm, and that the
// launcher works with a data directory whose name command lines and permission lists could split.

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { BUILT_VARIABLE } from "../../../scripts/support/node_script.ts";
import { run } from "../../../scripts/support/run.ts";
import { until } from "../../../scripts/support/wait.ts";
import { DENO_VERSION } from "../../../src/base/deno_version.ts";
import { lacks } from "../../support/needs.ts";
import { freePortRange, processesWith, ROOT } from "../cluster_tool.ts";

const UNSUPPORTED = "2.9.6";
const ignore = lacks("node");

/** Returns a runner for Deno `version`, with its own cache of everything except npm packages. */
async function install(version) {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-deno-" });
  // The name has a space and a comma, which command lines and permission lists must survive.
  const data = `${dir}/my data, old`;
  const { npmCache } = JSON.parse(await run(Deno.execPath(), ["info", "--json"]));
  Deno.symlinkSync(npmCache, `${dir}/npm`);
  const env = { DENO_DIR: dir, DENO_NO_UPDATE_CHECK: "1", NO_COLOR: "1", [BUILT_VARIABLE]: "" };
  const args = ["-y", `deno@${version}`, "eval", "console.log(Deno.execPath())"];
  const program = (await run("npx", args, { cwd: dir, env })).trim();
  return {
    data,
    command: (...args) =>
      new Deno.Command(program, {
        args,
        cwd: ROOT,
        env,
        stdin: "null",
        stdout: "piped",
        stderr: "piped",
      }),
    run: (...args) => run(program, args, { cwd: ROOT, env }),
    [Symbol.dispose]() {
      for (const { pid } of processesWith(data)) Deno.kill(pid, "SIGKILL");
      Deno.removeSync(dir, { recursive: true });
    },
  };
}

/** Calls `use` while a cluster runs. The cluster must stop cleanly. */
async function withCluster(deno, options, use) {
  const cluster = deno.command("task", "cluster", ...options).spawn();
  let output = "";
  const streams = [cluster.stdout, cluster.stderr].map(async (stream) => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) output += text;
  });
  let hasEnded = false;
  const ended = Promise.all([cluster.status, ...streams]).finally(() => hasEnded = true);
  const prints = async (pattern) => {
    await until(`the launcher prints ${pattern}`, 120_000, () => hasEnded || pattern.test(output));
    assertMatch(output, pattern);
  };
  try {
    await prints(/cluster ready/);
    await use();
  } finally {
    if (!hasEnded) cluster.kill("SIGTERM");
    await ended;
  }
  assertMatch(output, /^stopped$/m);
}

Deno.test("a cluster starts in a directory with a space and a comma", { ignore }, async () => {
  using deno = await install(DENO_VERSION);
  const port = freePortRange(1);
  const options = ["--port", `${port}`, "--data", deno.data, "--no-redis", "--nodes", "1"];
  await withCluster(deno, options, async () => {
    await deno.run("task", "kv", "put", "greeting", "hello", "-e", `127.0.0.1:${port}`);
    const read = await deno.run("task", "kv", "get", "greeting", "-e", `127.0.0.1:${port}`);
    assertEquals(read.trim(), "hello");
  });
});

Deno.test(
  `nodes, proxies and tools stop on Deno ${UNSUPPORTED}`,
  { ignore },
  async () => {
    using deno = await install(UNSUPPORTED);
    for (
      const task of ["cluster", "node", "edge", "kv", "token", "chaos", "check", "wal:inspect"]
    ) {
      const { code, stderr } = await deno.command("task", task, "--help").output();
      assertStringIncludes(new TextDecoder().decode(stderr), `Deno ${DENO_VERSION} or later`);
      assertEquals(code, 78);
    }
  },
);
