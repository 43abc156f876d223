// Tests the repository as an npm package. Packed from a git URL and installed in an empty project,
// it must provide the `pontoon` command and the SDK without Deno on the PATH.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { pathToFileURL } from "node:url";
import { BUILT_VARIABLE } from "../../scripts/support/node_script.ts";
import { until } from "../../scripts/support/wait.ts";
import { lacks } from "../support/needs.ts";
import { freePortRange, processesWith, ROOT } from "./cluster_tool.ts";

const INSTALL_TIMEOUT_MS = 300_000;
const PROGRAM = `
import { connect } from "pontoon";
const kv = await connect(process.argv[2]);
await kv.set("greeting", { text: "hello" });
console.log((await kv.get("greeting")).value.text);
await kv.close();
`;

/** The PATH without any folder that contains Deno. */
const path = (Deno.env.get("PATH") ?? "").split(":").filter((folder) => {
  try {
    return !Deno.statSync(`${folder}/deno`).isFile;
  } catch {
    return true;
  }
}).join(":");

async function run(cwd, command, ...args) {
  const { code, stdout, stderr } = await new Deno.Command(command, {
    args,
    cwd,
    env: { PATH: path, NO_COLOR: "1", npm_config_update_notifier: "false" },
    stdin: "null",
    signal: AbortSignal.timeout(INSTALL_TIMEOUT_MS),
  }).output();
  const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  assertEquals(code, 0, `${command} ${args.join(" ")}: ${err}`);
  return out;
}

Deno.test("the package packed from a git URL provides the pontoon command and the SDK", async () => {
  if (lacks("node")) return;
  const parent = Deno.makeTempDirSync({ prefix: "pontoon-npm-" });
  let cluster;
  try {
    // To install from a git URL, npm packs a clone into a tarball, so do the same here.
    const source = `git+${pathToFileURL(ROOT).href.replace(/\/$/, "")}`;
    const tarball = (await run(parent, "npm", "pack", "--silent", source)).trim().split("\n").at(
      -1,
    );
    const folder = `${parent}/program`;
    Deno.mkdirSync(folder);
    Deno.writeTextFileSync(`${folder}/package.json`, '{"type":"module"}');
    Deno.writeTextFileSync(`${folder}/program.js`, PROGRAM);
    await run(folder, "npm", "install", "--no-audit", "--no-fund", `${parent}/${tarball}`);
    const help = await run(folder, "npx", "--no-install", "pontoon", "kv", "--help");
    assertStringIncludes(help, "Command-line client for Pontoon");

    const port = freePortRange(1);
    const args = ["--nodes", "1", "--port", `${port}`, "--data", `${parent}/data`, "--no-redis"];
    cluster = new Deno.Command("npx", {
      args: ["--no-install", "pontoon", "cluster", ...args],
      cwd: folder,
      // Run the packaged node instead of the test runner's bundle.
      env: { PATH: path, [BUILT_VARIABLE]: "" },
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).spawn();
    const url = `http://127.0.0.1:${port}`;
    await until("the cluster is ready", 60_000, async () => {
      const answer = await fetch(`${url}/health/ready`).catch(() => undefined);
      await answer?.body?.cancel();
      return answer?.status === 200;
    });
    assertEquals(await run(folder, "node", "program.js", url), "hello\n");
    cluster.kill("SIGTERM");
    await cluster.status;
    await until(
      "all processes have exited",
      20_000,
      () => processesWith(`${parent}/data`).length === 0,
    );
  } finally {
    for (const { pid } of processesWith(`${parent}/data`)) Deno.kill(pid, "SIGKILL");
    await cluster?.status;
    Deno.removeSync(parent, { recursive: true });
  }
});
