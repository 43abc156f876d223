// Tests of running several test files in one process.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { fileURLToPath } from "node:url";
import { summarize } from "../../../scripts/test/report.ts";
import { runTogether } from "../../../scripts/test/run_file.ts";

const root = new URL("../../../", import.meta.url);

/** Writes the given sources to files and runs them in one process. */
async function together(sources: Record<string, string>) {
  Deno.mkdirSync(new URL("out", root), { recursive: true });
  const dir = Deno.makeTempDirSync({ dir: fileURLToPath(new URL("out", root)) });
  const folder = `out/${dir.split("/").at(-1)}/`;
  try {
    for (const [name, source] of Object.entries(sources)) {
      Deno.writeTextFileSync(`${dir}/${name}`, source);
    }
    const paths = Object.keys(sources).map((name) => folder + name);
    const options = { root, outDir: new URL(folder, root), timeoutMs: 60_000 };
    return await runTogether(paths, "both", options);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}

Deno.test("runTogether() reports each file separately", async () => {
  const results = await together({
    "a_test.ts":
      `globalThis.pid = Deno.pid; Deno.test("one", () => {}); Deno.test("two", () => {});`,
    "b_test.ts": `Deno.test("three", () => { if (globalThis.pid !== Deno.pid) throw 1; });`,
  });
  assertEquals(results.map(({ passed, failed }) => [passed, failed]), [[2, 0], [1, 0]]);
});

Deno.test("runTogether() names the files that fail or declare no test", async () => {
  const results = await together({
    "a_test.ts": `Deno.test("good", () => {});`,
    "b_test.ts": `Deno.test("bad", () => { throw new Error("why"); });`,
    "c_test.ts": "",
  });
  assertEquals(results.map(({ failures }) => failures), [[], ["bad"], ["(declares no test)"]]);
  assertStringIncludes(results[1].output, "why");
  assertStringIncludes(summarize(results, { wallMs: 1, seed: 1 }).join("\n"), "Error: why");
});

Deno.test("a test that fails only beside other files stays failed", async () => {
  const results = await together({
    "a_test.ts": `globalThis.isShared = true; Deno.test("good", () => {});`,
    "b_test.ts": `Deno.test("bad", () => { if (globalThis.isShared) throw new Error("why"); });`,
  });
  assertEquals(results.map(({ failures }) => failures), [[], ["bad"]]);
});

Deno.test("a crash is a failure even if every file then passes alone", async () => {
  const results = await together({
    "a_test.ts": `globalThis.isShared = true; Deno.test("good", () => {});`,
    "b_test.ts":
      `Deno.test("bad", () => { if (globalThis.isShared) Deno.kill(Deno.pid, "SIGKILL"); });`,
  });
  assertEquals(results.map(({ failed }) => failed), [1, 0]);
});

Deno.test("each file is charged the CPU time of its own tests", async () => {
  const [idle, busy] = await together({
    "a_test.ts": `Deno.test("waits", () => new Promise((done) => setTimeout(done, 300)));`,
    "b_test.ts": `Deno.test("computes", () => {
      const start = process.cpuUsage();
      for (let used = {}; !(used.user + used.system > 200_000);) used = process.cpuUsage(start);
    });`,
  });
  assert(busy.cpuMs >= 150 && idle.cpuMs < busy.cpuMs, `${idle.cpuMs} and ${busy.cpuMs}`);
});
