// Tests the checker's npm package from a Node project outside the checkout: it installs from the
// tarball and from a git URL, runs the README's first example, and provides the `knossos` command.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";
import { COMPILER_ENV } from "../../../scripts/build_checker.ts";
import { CHECKER_RELEASE } from "../../../scripts/release_checker.ts";
import { releasePackage } from "../../../scripts/support/release.ts";
import { run } from "../../../scripts/support/run.ts";

const STALE = [["write", 1], ["write", 2], ["read", 1]].map(([f, value], i) =>
  JSON.stringify({ process: 0, call: 2 * i, return: 2 * i + 1, input: { f, value }, output: value })
).join("\n");

const WORKER = `import { spawnWorker } from "knossos-ts";
const worker = await spawnWorker();
worker.onResponse(({ verdict }) => { console.log(verdict.verdict); worker.terminate(); });
const operations = [{ process: 0, call: 0, return: 1, input: { f: "read" }, output: 1 }];
worker.send({ model: { name: "register" }, operations, options: {} });`;

const TYPED = `import { check, register, verifyLinearization } from "knossos-ts";
import type { TransactionSummary, Violation, WatchViolation } from "knossos-ts";
export type All = [TransactionSummary["steps"], WatchViolation["kind"]];
export const violation: Violation | undefined = verifyLinearization(register(), [], []);
// @ts-expect-error: the declarations are loaded, so a verdict is not a number.
export const verdict: number = check([], register()).verdict;`;

Deno.test("knossos-ts installs from a tarball and a git URL, and runs on Node and Deno", async () => {
  const dir = Deno.makeTempDirSync();
  try {
    const repository = `${dir}/repository`;
    await run("git", ["init", "--quiet", "--initial-branch", "main", repository]);
    // An empty name hides the identity that this machine may have.
    await run("git", ["-C", repository, "config", "user.name", ""]);
    await releasePackage(CHECKER_RELEASE, repository);
    const sources = {
      git: `git+${pathToFileURL(repository)}/out/knossos-ts.git#checker`,
      tarball: `${repository}/out/knossos-ts.tgz`,
    };
    await Promise.all(
      Object.entries(sources).map(async ([name, source]) => {
        const cwd = `${dir}/${name}`;
        Deno.mkdirSync(cwd);
        Deno.writeTextFileSync(`${cwd}/package.json`, '{"name":"user","type":"module"}');
        await run("npm", ["install", "--offline", "--no-audit", "--no-fund", source], { cwd });
        const readme = Deno.readTextFileSync(`${cwd}/node_modules/knossos-ts/README.md`);
        const [, file, code] = /```js title="(.*)"\n([^]*?)```/.exec(readme)!;
        Deno.writeTextFileSync(`${cwd}/${file}`, code!);
        const output = await run("node", ["--test", "--test-reporter=tap", file!], { cwd });
        assertStringIncludes(output, "# pass 1");
      }),
    );

    const cwd = `${dir}/tarball`;
    Deno.writeTextFileSync(`${cwd}/worker.js`, WORKER);
    Deno.writeTextFileSync(`${cwd}/typed.ts`, TYPED);
    await run(Deno.execPath(), ["check", "--quiet", "typed.ts"], { cwd, env: COMPILER_ENV });
    const required = 'console.log(typeof require("knossos-ts").verifyLinearization)';
    Deno.writeTextFileSync(`${cwd}/required.cjs`, required);
    assertEquals((await run("node", ["required.cjs"], { cwd })).trim(), "function");
    // A browser bundler resolves every literal import.
    const module = Deno.readTextFileSync(`${cwd}/node_modules/knossos-ts/mod.js`);
    assertEquals(module.match(/"node:\w+"/), null);
    Deno.writeFileSync(`${cwd}/h.gz`, gzipSync(STALE));
    Deno.writeFileSync(`${cwd}/cut.gz`, gzipSync(STALE).subarray(0, 30));
    for (const [program, ...flags] of [["node"], [Deno.execPath(), "run", "-A"]]) {
      assertEquals((await run(program!, [...flags, "worker.js"], { cwd })).trim(), "illegal");
      const knossos = async (file: string) => {
        const command = ["node_modules/knossos-ts/knossos.js", file, "--model", "register"];
        const args = [...flags, ...command, "--html", "h.html"];
        const { code, stdout } = await new Deno.Command(program!, { args, cwd }).output();
        return `${code} ${new TextDecoder().decode(stdout)}`;
      };
      assertStringIncludes(await knossos("h.gz"), "1 h.gz: illegal");
      assertStringIncludes(Deno.readTextFileSync(`${cwd}/h.html`), "Stale read");
      assertEquals([await knossos("missing"), await knossos("cut.gz")], ["64 ", "64 "]);
    }
    const help = await run(`${cwd}/node_modules/.bin/knossos`, ["--help"], { cwd });
    assertStringIncludes(help, "Usage: knossos HISTORY");
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});
