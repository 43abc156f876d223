// Tests that a long history gets its verdict and its report in a bounded heap.

import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { readLines } from "../../chaos/base/lines.ts";
import { HostProcess } from "../../chaos/workloads/module/host_process.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

Deno.test("a tenth of a two-hour run is checked and reported in a tenth of a heap of 4 GiB", async () => {
  const dir = Deno.makeTempDirSync();
  try {
    const flags = ["--lock=deno.lock", "-A", "--v8-flags=--max-old-space-size=400"];
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", ...flags, "test/chaos/generated_run.ts", "12", dir],
      cwd: ROOT,
    }).output();
    assert(success, new TextDecoder().decode(stderr));
    const { valid, reason, counts } = JSON.parse(Deno.readTextFileSync(`${dir}/results.json`));
    assertEquals(valid, true, reason);
    const events = readLines(`${dir}/history.edn`).reduce((count) => count + 1, 0);
    assertEquals(events, 2 * (counts.ok + counts.fail));
    assert(Deno.statSync(`${dir}/index.html`).size > 0);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("a workload module gets a history that exceeds the longest string", async () => {
  const dir = Deno.makeTempDirSync();
  Deno.writeTextFileSync(
    `${dir}/mine.js`,
    "export const finalReads = (history) => [{ f: 'read', last: history.at(-1).call }];",
  );
  const host = new HostProcess("mine.js", dir);
  try {
    const input = { f: "save", text: "x".repeat(2 ** 20) };
    const history = Array.from({ length: 520 }, (_, call) => ({ call, input }));
    await host.ask("importChecks", null);
    assertEquals(await host.ask("finalReads", { history }, 300_000), [{ f: "read", last: 519 }]);
  } finally {
    await host.stop();
    Deno.removeSync(dir, { recursive: true });
  }
});
