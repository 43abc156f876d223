// Tests the npm packages as their users consume them, without Deno on the PATH. A build is expensive,
// so npm builds `pontoon` only once, from a git URL. A second project then installs tarballs of that
// build: `pontoon` itself, and the two packages that it contains.

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { cpSync } from "node:fs";
import { arch, platform } from "node:process";
import { pathToFileURL } from "node:url";
import { PACKAGE as CHECKER } from "../../../scripts/build_checker.ts";
import { PACKAGE as CLIENT } from "../../../scripts/build_client.ts";
import { bundle } from "../../../scripts/support/bundle.ts";
import { BUILT_VARIABLE } from "../../../scripts/support/node_script.ts";
import { until } from "../../../scripts/support/wait.ts";
import { lacks } from "../../support/needs.ts";
import { pageFile } from "../../support/pages.ts";
import { freePortRange, processesWith, ROOT } from "../cluster_tool.ts";
import {
  adaptProgram,
  buildUndefinedOptions,
  PROJECTS,
  TYPED_CALLS,
  TYPED_LOCAL,
  writeProject,
} from "../package_types.ts";

const TOOLS = {
  "typescript": "7.1.2",
  "typescript-oldest": "npm:typescript@5.2.2",
  "@types/node": "26.6.13",
  "publint": "0.3.25",
  "@arethetypeswrong/cli": "0.18.6",
  "undici": "8",
  "jest": "30",
  "jest-environment-jsdom": "30",
};

/** An installation builds the package, at a low priority beside the other tests. */
const INSTALL_TIMEOUT_MS = 600_000;
const PROGRAM = `
import { connect } from "pontoon";
const kv = await connect(process.argv[2]);
await kv.set("greeting", { text: "hello" });
console.log((await kv.get("greeting")).value.text);
await kv.close();
`;
const CLIENT_PROGRAM = `
import { connect, keyBytes, PontoonError } from "pontoon-client";

const kv = await connect(process.argv[2]);
const { revision } = await kv.set("greeting", { text: "hello" });
const conflict = await kv.set("greeting", "x", { ifRevision: revision + 1 });
const entry = await kv.get("greeting");
const bytes = new Uint8Array([255, 0, 46]);
await kv.set(bytes, bytes);
const done = await kv.atomic().check({ key: "{t}a", revision: 0 }).set("{t}a", 1).commit();
const listed = [];
for await (const { key } of kv.list({ prefix: "g" })) listed.push(key);
const many = await kv.getMany(["greeting", "none"]);
// One signal for many calls: Node warns of more than ten listeners.
const { signal } = new AbortController();
await Promise.all(Array.from({ length: 30 }, () => kv.get("greeting", { signal })));
const watches = Array.from({ length: 30 }, () => kv.watch({ prefix: "g" }, { signal }));
await Promise.all(watches.map(({ ready }) => ready));
for (const watch of watches) watch.close();
const error = await kv.increment("greeting").catch((e) => e);
await kv.close();
console.log(JSON.stringify({
  conflict,
  value: entry.value,
  bytes: [...(await connect(process.argv[2].split(","))
    .then((other) => other.get(bytes).finally(() => other.close()))).value],
  done: done.ok,
  listed,
  many: many.map(({ revision }) => revision > 0),
  code: error instanceof PontoonError ? error.code : String(error),
  key: keyBytes("é").length,
}));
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
  assertEquals(code, 0, `${command} ${args.join(" ")}: ${out}${err}`);
  if (command === "node") assertEquals(err, "");
  return out;
}

const ignore = lacks("node");
const parent = Deno.makeTempDirSync({ prefix: "pontoon npm-" });
const [fromGit, folder] = [`${parent}/from git`, `${parent}/program`];
const runTool = (name, ...args) => run(folder, `${parent}/node_modules/.bin/${name}`, ...args);
const runCommand = (...args) => run(folder, `${folder}/node_modules/.bin/pontoon`, ...args);

globalThis.addEventListener("unload", () => Deno.removeSync(parent, { recursive: true }));

async function install(project, ...args) {
  Deno.mkdirSync(project, { recursive: true });
  Deno.writeTextFileSync(`${project}/package.json`, '{"type":"module"}');
  await run(project, "npm", "install", "--no-audit", "--no-fund", ...args);
}

async function installPackages() {
  // npm clones a repository several times, so it gets one without the history.
  const repository = `${parent}/pontoon.git`;
  await run(parent, "git", "init", "--bare", repository);
  const settings = ["user.name=a", "user.email=a@b.example", "core.compression=0", "gc.auto=0"];
  const git = [...settings.flatMap((one) => ["-c", one]), "--git-dir", repository, "--work-tree=."];
  await run(ROOT, "git", ...git, "add", "--all");
  await run(ROOT, "git", ...git, "commit", "--no-gpg-sign", "--message=package");
  await install(fromGit, "--allow-git=root", `git+${pathToFileURL(repository)}`);

  // npm has installed exactly the files that it packed.
  const built = `${fromGit}/node_modules/pontoon`;
  await run(`${fromGit}/node_modules`, "tar", "-czf", findTarball("pontoon"), "pontoon");
  for (const [name, manifest] of Object.entries({ client: CLIENT, checker: CHECKER })) {
    cpSync(`${built}/out/${name}`, `${parent}/${name}`, { recursive: true });
    Deno.writeTextFileSync(`${parent}/${name}/package.json`, JSON.stringify(manifest));
  }
  await run(parent, "npm", "pack", "./client", "./checker");
  await install(folder, ...PACKAGES.map(findTarball));

  // Deno installs the tools' hundreds of packages far faster than npm. Projects find them in `parent`.
  Deno.writeTextFileSync(`${parent}/package.json`, JSON.stringify({ dependencies: TOOLS }));
  await run(parent, Deno.execPath(), "install", "--quiet", "--no-lock");
}

const PACKAGES = ["pontoon", CLIENT.name, CHECKER.name];
const findTarball = (name) => `${parent}/${name}-${CLIENT.version}.tgz`;
let installed;

function testInstalled(name, check) {
  Deno.test(name, { ignore }, async () => {
    await (installed ??= installPackages());
    await check();
  });
}

testInstalled("the command works when installed from a git URL and from a tarball", async () => {
  for (const project of [fromGit, folder]) {
    const help = await run(project, "npx", "--no-install", "pontoon", "kv", "--help");
    assertStringIncludes(help, "Command-line client for Pontoon");
  }
  assertEquals(await runCommand("--version"), `${CLIENT.version}\n`);
  for (const command of ["cluster:add", "cluster:remove", "chaos:serve"]) {
    assertStringIncludes(await runCommand(command, "--help"), command);
  }
});

Deno.test("an unknown command is named above the usage", { ignore }, async () => {
  const output = await run(ROOT, "sh", "-c", "node scripts/npm/pontoon.mjs test 2>&1; echo $?");
  assertMatch(output, /^pontoon: unknown command "test"\n\nUsage: [^]*\n64\n$/);
});

Deno.test(
  "a Deno that is missing or killed is not reported as a violation",
  { ignore },
  async () => {
    const copy = `${parent}/broken`;
    for (const path of ["deno.json", "scripts/npm", "src/local"]) {
      cpSync(ROOT + path, `${copy}/${path}`, { recursive: true });
    }
    const home = `${copy}/node_modules/@deno/${platform}-${arch}${
      platform === "linux" ? "-glibc" : ""
    }`;
    Deno.mkdirSync(home, { recursive: true });
    Deno.writeTextFileSync(`${home}/package.json`, "{}");
    const check = () => run(copy, "sh", "-c", "node scripts/npm/pontoon.mjs check; echo $?");
    assertEquals(await check(), "2\n");
    Deno.writeTextFileSync(`${home}/deno`, "#!/bin/sh\nkill -9 $$\n", { mode: 0o755 });
    assertEquals(await check(), "137\n");
  },
);

for (const [name, options] of Object.entries(PROJECTS)) {
  testInstalled(
    `tsc --strict accepts the manual's examples, and no wrong call: ${name}`,
    async () => {
      writeProject(`${folder}/${name}`, options);
      await run(folder, "node", "../node_modules/typescript/bin/tsc", "-p", name);
    },
  );
}

const readClientTypes = () =>
  Deno.readTextFileSync(`${folder}/node_modules/pontoon-client/mod.d.ts`);

testInstalled(
  "the settings of tsc --init accept the manual's examples and undefined options",
  async () => {
    const project = `${folder}/new`;
    const tsc = (...args) =>
      run(project, "node", `${parent}/node_modules/typescript/bin/tsc`, ...args);
    writeProject(project, { extension: "ts" });
    Deno.writeTextFileSync(`${project}/options.ts`, buildUndefinedOptions(readClientTypes()));
    Deno.removeSync(`${project}/tsconfig.json`);
    await tsc("--init");
    await tsc("--noEmit");
  },
);

testInstalled("each comment in the SDK's types starts its own line, and keeps its lines", () => {
  assertEquals(readClientTypes().match(/^.*(?:\S.*\/\*\*|\/\*\* \*).*$/gm), null);
});

testInstalled(
  "the SDK's types compile on TypeScript 5.2 without the types of Node or the DOM",
  async () => {
    const options = { extension: "ts", module: "commonjs", lib: ["es2022"], types: [] };
    writeProject(`${folder}/oldest`, options, [["calls", adaptProgram(TYPED_CALLS, CLIENT.name)]]);
    await run(folder, "node", "../node_modules/typescript-oldest/bin/tsc", "-p", "oldest");
  },
);

testInstalled("Deno finds the types of the packages", async () => {
  saveWorkloads();
  Deno.writeTextFileSync(`${folder}/calls.ts`, adaptProgram(TYPED_CALLS, CLIENT.name));
  Deno.writeTextFileSync(`${folder}/typed.ts`, TYPED_LOCAL);
  await run(folder, Deno.execPath(), "check", "calls.ts", "typed.ts", "fixed.ts");
});

testInstalled("publint and arethetypeswrong find no problem", async () => {
  for (const name of PACKAGES) await runTool("publint", "--strict", findTarball(name));
  // The checker's types are those of `pontoon/checker`.
  for (const name of ["pontoon", CLIENT.name]) {
    await runTool("attw", "--no-definitely-typed", findTarball(name));
  }
});

/** Returns the flags with which Node loads the CommonJS build, as Jest does. */
async function listCommonJsFlags() {
  return (await run(folder, "node", "--help")).match(/--no-(?:experimental-)?require-module/) ?? [];
}

testInstalled("import and require() give the values that the SDK's types declare", async () => {
  const module = `${folder}/node_modules/pontoon-client/mod`;
  const declared = Deno.readTextFileSync(`${module}.d.ts`)
    .match(/(?<=^export declare (?:class|function|const) )\w+/gm).sort();
  assertEquals(Object.keys(await import(pathToFileURL(`${module}.js`).href)).sort(), declared);
  const script =
    'require("pontoon/checker").register(); Object.keys(require("pontoon-client")).sort().join()';
  for (const flags of [["--no-warnings"], await listCommonJsFlags()]) {
    const output = await run(folder, "node", ...flags, "--input-type=commonjs", "-p", script);
    assertEquals(output.trim(), declared.join());
  }
});

testInstalled("the SDK's sockets do not bypass a proxy or mock of Node's fetch", async () => {
  await bundle("src/client/calls/fetch_route.ts", "--output", `${folder}/fetch_route.js`);
  const program = `
    import * as undici from "undici";
    import { isFetchDirect } from "./fetch_route.js";
    process.env.no_proxy = "*";
    const url = "http://127.0.0.1:1";
    for (const agent of [new undici.Agent(), new undici.ProxyAgent(url), new undici.MockAgent()]) {
      undici.setGlobalDispatcher(agent);
      console.log(isFetchDirect(url));
    }`;
  const output = await run(folder, "node", "--input-type=module", "--eval", program);
  assertEquals(output, "true\nfalse\nfalse\n");
});

function saveWorkloads() {
  for (const file of ["booking.ts", "fixed.ts"]) {
    Deno.writeTextFileSync(`${folder}/${file}`, pageFile("docs/tutorials/own-workload.md", file));
  }
}

testInstalled("the tutorial's workload finds its bug", async () => {
  saveWorkloads();
  for (
    const command of [
      "chaos --nemesis none --time-limit 3s --seed 1",
      "check reports/pontoon-booking.ts-none-1",
    ]
  ) {
    const script = `npx --no-install pontoon ${command} --workload ./booking.ts; test $? = 1`;
    assertStringIncludes(await run(folder, "sh", "-c", script), "Double booking: seat ");
  }
});

testInstalled("openLocal() works on Node, Deno and Jest, and is absent for browsers", async () => {
  Deno.writeTextFileSync(`${folder}/local.js`, LOCAL_PROGRAM);
  for (const runtime of [["node"], [Deno.execPath(), "run", "-A"]]) {
    assertEquals(await run(folder, ...runtime, "local.js"), "hello true\n");
    await until("the node has exited", 20_000, () => processesWith(folder).length === 0);
  }
  Deno.writeTextFileSync(`${folder}/local.cjs`, COMMON_JS_PROGRAM);
  assertEquals(await run(folder, "node", ...await listCommonJsFlags(), "local.cjs"), "hello\n");
  Deno.writeTextFileSync(`${folder}/jsdom.test.cjs`, JSDOM_TEST);
  await runTool("jest", "--runInBand", "--no-cache");
  const forBrowsers = 'console.log("openLocal" in await import("pontoon"))';
  const flags = ["--conditions=browser", "--input-type=module", "--eval", forBrowsers];
  assertEquals(await run(folder, "node", ...flags), "false\n");
});

testInstalled("Node programs use a cluster that the command has started", async () => {
  let cluster;
  try {
    const port = freePortRange(3);
    const args = ["--port", `${port}`, "--data", `${parent}/data`, "--no-redis"];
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
    for (const project of [fromGit, folder]) {
      Deno.writeTextFileSync(`${project}/program.js`, PROGRAM);
      assertEquals(await run(project, "node", "program.js", url), "hello\n");
    }
    Deno.writeTextFileSync(`${folder}/client.js`, CLIENT_PROGRAM);
    const output = await run(folder, "node", "client.js", `${url},127.0.0.1:${port + 1}`);
    const { conflict, ...said } = JSON.parse(output);
    assertEquals(conflict.ok, false);
    assertEquals(said, {
      value: { text: "hello" },
      bytes: [255, 0, 46],
      done: true,
      listed: ["greeting"],
      many: [true, false],
      code: "not-a-number",
      key: 2,
    });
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
  }
});
