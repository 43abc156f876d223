// Tests that a workload can import a project that was written for a bundler.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { dirname } from "node:path";
import { HostProcess } from "../../chaos/workloads/module/host_process.ts";
import { traceModule } from "../../chaos/workloads/module/provenance.ts";

async function inProject(files, use) {
  const dir = Deno.makeTempDirSync();
  for (const [name, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(`${dir}/${name}`), { recursive: true });
    Deno.writeTextFileSync(`${dir}/${name}`, text);
  }
  const host = await HostProcess.start("chaos/mine.ts", dir);
  try {
    await use(host, dir);
  } finally {
    await host.stop();
    Deno.removeSync(dir, { recursive: true });
  }
}

Deno.test("a workload imports aliases, JSON and packages, and its report names those files", () =>
  inProject({
    "package.json": '{ "type": "module", "dependencies": { "old": "1.0.0" } }',
    "base.json": '{ "compilerOptions": { /* As in Next.js. */ "paths": { "@/*": ["./src/*"] } } }',
    "tsconfig.json": '{ "extends": "./base.json" }',
    "node_modules/old/package.json": '{ "name": "old", "version": "1.0.0" }',
    "node_modules/old/index.js": 'module.exports = require("./package.json").name;',
    "src/lib/index.ts": 'import old from "old"; import { typed } from "@/lib/typed";' +
      'import config, { size } from "../config.json"; export const all = [old, typed, config, size];',
    "src/lib/typed.js": "export const typed = 1;",
    "src/lib/typed.d.ts": "export const typed: number;",
    "src/config.json": '{ "size": 2, "class": "a" }',
    "src/list.json": "[3]",
    "chaos/mine.ts": 'import { all } from "@/lib"; import list from "@/list.json";' +
      'export const setup = () => [{ f: "show", all, list }];',
  }, async (host, dir) => {
    await host.ask("importChecks", null);
    assertEquals(await host.ask("setup", null), [
      { f: "show", all: ["old", 1, { size: 2, class: "a" }, 2], list: [3] },
    ]);
    const { files } = await traceModule("chaos/mine.ts", false, dir);
    assert(files.some(({ file }) => file === "src/lib/typed.js"));
  }));

Deno.test("a workload that imports JSON keeps the imports of its deno.json", () =>
  inProject({
    "deno.json": '{ "imports": { "lib/": "./lib/" } }',
    "lib/size.ts": 'import config from "./config.json"; export const size = config.size;',
    "lib/config.json": '{ "size": "ü" }',
    "chaos/mine.ts":
      'import { size } from "lib/size.ts"; export const setup = () => [{ f: size }];',
  }, async (host) => {
    await host.ask("importChecks", null);
    assertEquals(await host.ask("setup", null), [{ f: "ü" }]);
  }));

Deno.test("an import that cannot load names a way that works", async () => {
  for (
    const [source, advice] of [
      ['import "~/db";', "npx esbuild"],
      ['import "./style.css";', "npx esbuild"],
      ['import "missing-package";', "install it"],
    ]
  ) {
    const files = { "package.json": "{}", "chaos/style.css": "a {}", "chaos/mine.ts": source };
    await inProject(files, async (host) => {
      const { message } = await assertRejects(() => host.ask("importChecks", null), Error, advice);
      assert(!message.includes("deno add"), message);
    });
  }
});
