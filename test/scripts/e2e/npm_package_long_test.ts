// Tests the repository as an npm package. Installed in an empty project from a git URL or a tarball,
// it must provide the `pontoon` command, the SDK and `openLocal()` without Deno on the PATH.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { pathToFileURL } from "node:url";
import { BUILT_VARIABLE } from "../../../scripts/support/node_script.ts";
import { until } from "../../../scripts/support/wait.ts";
import { lacks } from "../../support/needs.ts";
import { pageFile } from "../../support/pages.ts";
import { freePortRange, processesWith, ROOT } from "../cluster_tool.ts";

/** An installation builds the package, at a low priority beside the other tests. */
const INSTALL_TIMEOUT_MS = 600_000;
const PROGRAM = `
import { connect } from "pontoon";
const kv = await connect(process.argv[2]);
await kv.set("greeting", { text: "hello" });
console.log((await kv.get("greeting")).value.text);
await kv.close();
`;
const LOCAL_PROGRAM = `
import { Kv, openLocal } from "pontoon";
import * as local from "pontoon/local";
const first = await openLocal("local data");
await first.set("greeting", "hello");
await first.close();
// The program must end although this client stays open.
const kv = await local.openLocal({ dir: "local data" });
console.log((await kv.get("greeting")).value, kv instanceof Kv);
`;
const COMMON_JS_PROGRAM = `
require("pontoon").openLocal("local data").then(async (kv) => {
  console.log((await kv.get("greeting")).value);
  await kv.close();
});
`;
const JSDOM_TEST = `
/** @jest-environment jsdom */
const { openLocal } = require("pontoon/local");
test("values are read back, and a signal of jsdom ends a wait", async () => {
  const kv = await openLocal();
  try {
    for (const value of ["é", { a: [1] }, new Uint8Array(200_000)]) {
      await kv.set("k", value);
      expect((await kv.get("k")).value).toStrictEqual(value);
    }
    const lock = await kv.lock("job");
    const stop = new AbortController();
    const waiting = kv.lock("job", { signal: stop.signal });
    const watch = kv.watch({ prefix: "w" }, { signal: stop.signal });
    await watch.ready;
    stop.abort();
    await expect(waiting).rejects.toBeDefined();
    expect((await watch.next()).done).toBe(true);
    await lock.release();
  } finally {
    await kv.close();
  }
}, 120_000);
`;
const TYPED_PROGRAM = `
import { type LocalKv, openLocal, type Transaction } from "pontoon";
const kv: LocalKv = await openLocal({ partitions: 1, timeoutMs: 1000 });
await kv.set(kv.url, kv.dir);
const lease = await kv.lease("{a}");
const stock: number | undefined = await kv.transact((tx: Transaction) => {
  tx.guard(lease);
  // @ts-expect-error: a key is no guard.
  tx.guard("{a}");
  return tx.get<number>("stock");
}, { idempotencyKey: "done" });
// @ts-expect-error: the option is misspelled.
await openLocal({ directory: "data" });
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

for (const origin of ["git URL", "tarball"]) {
  Deno.test({
    name: `the package installed from a ${origin} provides the command, the SDK and openLocal()`,
    ignore: lacks("node"),
    fn: () => testPackage(origin),
  });
}

/** Runs the tutorial's workload, which must find its bug. */
async function testOwnWorkload(folder) {
  for (const file of ["booking.ts", "fixed.ts"]) {
    Deno.writeTextFileSync(`${folder}/${file}`, pageFile("docs/tutorials/own-workload.md", file));
  }
  await run(folder, Deno.execPath(), "check", "fixed.ts");
  for (
    const command of [
      "chaos --nemesis none --time-limit 3s --seed 1",
      "check reports/pontoon-booking.ts-none-1",
    ]
  ) {
    const script = `npx --no-install pontoon ${command} --workload ./booking.ts; test $? = 1`;
    assertStringIncludes(await run(folder, "sh", "-c", script), "Double booking: seat ");
  }
}

async function testPackage(origin) {
  const parent = Deno.makeTempDirSync({ prefix: "pontoon npm-" });
  let cluster;
  try {
    let source = `git+${pathToFileURL(ROOT).href.replace(/\/$/, "")}`;
    if (origin === "tarball") {
      const output = await run(parent, "npm", "pack", "--allow-git=all", "--silent", source);
      source = `${parent}/${output.trim().split("\n").at(-1)}`;
    }
    const folder = `${parent}/program`;
    Deno.mkdirSync(folder);
    Deno.writeTextFileSync(`${folder}/package.json`, '{"type":"module"}');
    Deno.writeTextFileSync(`${folder}/program.js`, PROGRAM);
    await run(folder, "npm", "install", "--allow-git=root", "--no-audit", "--no-fund", source);
    const help = await run(folder, "npx", "--no-install", "pontoon", "kv", "--help");
    assertStringIncludes(help, "Command-line client for Pontoon");

    Deno.writeTextFileSync(`${folder}/local.js`, LOCAL_PROGRAM);
    Deno.writeTextFileSync(`${folder}/typed.ts`, TYPED_PROGRAM);
    for (const runtime of [["node"], [Deno.execPath(), "run", "-A"]]) {
      assertEquals(await run(folder, ...runtime, "local.js"), "hello true\n");
      await until("the node has exited", 20_000, () => processesWith(folder).length === 0);
    }
    Deno.writeTextFileSync(`${folder}/local.cjs`, COMMON_JS_PROGRAM);
    // Without `require(esm)`, Node loads the CommonJS build, as Jest does.
    const noEsm = (await run(folder, "node", "--help")).match(
      /--no-(experimental-)?require-module/,
    );
    assertEquals(await run(folder, "node", ...noEsm?.slice(0, 1) ?? [], "local.cjs"), "hello\n");
    await run(folder, Deno.execPath(), "check", "typed.ts");
    if (origin === "tarball") {
      const jest = ["jest@30", "jest-environment-jsdom@30"];
      await run(folder, "npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", ...jest);
      Deno.writeTextFileSync(`${folder}/jsdom.test.cjs`, JSDOM_TEST);
      await run(folder, "npx", "--no-install", "jest", "--runInBand", "--no-cache");
    }
    if (origin === "git URL") await testOwnWorkload(folder);
    const forBrowsers = 'console.log("openLocal" in await import("pontoon"))';
    const flags = ["--conditions=browser", "--input-type=module", "--eval", forBrowsers];
    assertEquals(await run(folder, "node", ...flags), "false\n");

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
      const response = await fetch(`${url}/health/ready`).catch(() => undefined);
      await response?.body?.cancel();
      return response?.status === 200;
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
}
