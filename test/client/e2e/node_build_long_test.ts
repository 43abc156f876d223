// Builds the npm package, runs a Node program against it, and type-checks a program that imports
// it.

import { assertEquals } from "@std/assert";
import { pathToFileURL } from "node:url";
import { buildClient } from "../../../scripts/build_client.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { findProgram } from "../../../scripts/support/find_program.ts";
import { run } from "../../../scripts/support/run.ts";
import { lacks } from "../../support/needs.ts";

const PROGRAM = `
import { connect, keyBytes, PontoonError } from "pontoon-client";

const kv = await connect(process.argv[2].split(","));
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

const USER = `
import { connect, type EntryMaybe } from "pontoon-client";

const kv = await connect("http://127.0.0.1:1");
const entry: EntryMaybe<number> = await kv.get<number>("n");
const next: number = (entry.value ?? 0) + 1;
const result = await kv.set("n", next, { ifRevision: entry.revision });
if (!result.ok) console.log(result.revision);
for await (const event of kv.watch<number>({ prefix: "n" })) {
  if (event.type === "put") console.log(event.value + 1);
}
`;

/** Directory in which the package is installed. */
const dir = Deno.makeTempDirSync({ prefix: "pontoon-client-" });
await buildClient(`${dir}/node_modules/pontoon-client`);
Deno.writeTextFileSync(`${dir}/package.json`, '{"type":"module"}');

Deno.test.afterAll(() => Deno.removeSync(dir, { recursive: true }));

Deno.test("the package's type declarations match its runtime exports", async () => {
  const module = `${dir}/node_modules/pontoon-client/mod`;
  const declared = [
    ...Deno.readTextFileSync(`${module}.d.ts`)
      .matchAll(/^export declare (?:class|function|const) (\w+)/gm),
  ].map(([, name]) => name);
  assertEquals(
    declared.toSorted(),
    Object.keys(await import(pathToFileURL(`${module}.js`).href)).toSorted(),
  );
});

Deno.test({
  name: "a Node program can use the package",
  ignore: lacks("node"),
  fn: async () => {
    await using cluster = TestCluster.start({ nodes: 3, flags: ["--partitions", "4"] });
    await cluster.ready();
    Deno.writeTextFileSync(`${dir}/program.js`, PROGRAM);
    const { stdout, stderr } = await new Deno.Command(findProgram("node")!, {
      args: ["program.js", cluster.nodes.map(({ http }) => http).join(",")],
      cwd: dir,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).output();
    assertEquals(new TextDecoder().decode(stderr), "");
    const { conflict, ...said } = JSON.parse(new TextDecoder().decode(stdout));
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
  },
});

Deno.test({
  name: "require() loads the package, also where it cannot load ES modules",
  ignore: lacks("node"),
  fn: async () => {
    const names = Object.keys(
      await import(pathToFileURL(`${dir}/node_modules/pontoon-client/mod.js`).href),
    );
    const script = 'Object.keys(require("pontoon-client")).sort().join()';
    const flag = "--no-experimental-require-module";
    const hasFlag = (await run("node", ["--help"])).includes("require-module");
    for (const flags of hasFlag ? [[], [flag]] : [[]]) {
      const output = await run("node", [...flags, "--input-type=commonjs", "-p", script], {
        cwd: dir,
      });
      assertEquals(output.trim(), names.sort().join());
    }
  },
});

Deno.test("a TypeScript program type-checks against the package", async () => {
  Deno.writeTextFileSync(`${dir}/user.ts`, USER);
  Deno.writeTextFileSync(`${dir}/deno.json`, '{"nodeModulesDir":"manual"}');
  const { success, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["check", "--quiet", "user.ts"],
    cwd: dir,
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).output();
  assertEquals([success, new TextDecoder().decode(stderr)], [true, ""]);
});
