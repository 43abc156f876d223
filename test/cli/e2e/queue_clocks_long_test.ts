// Tests that delayed messages keep their due times when they are copied from a cluster whose clock
// has been corrected backwards.

import { assertAlmostEquals, assertEquals } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { nodeScript } from "../../../scripts/support/node_script.ts";
import { until } from "../../../scripts/support/wait.ts";
import { parseDueTimeMs } from "../../../src/base/lock_keys.ts";
import { connect } from "../../../src/client/mod.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { run } from "../terminal.ts";

const HOUR_MS = 3_600_000;
/** Puts a node's clock an hour ahead, until the node receives SIGUSR2. */
const FAST_CLOCK = `const now = Date.now; Date.now = () => now() + ${HOUR_MS};
  Deno.addSignalListener("SIGUSR2", () => Date.now = now);`;

async function readClock(http) {
  const init = { headers: { "content-type": "application/json" }, body: '{"name":"a/b"}' };
  return await (await fetch(`http://${http}/queue/time`, { method: "POST", ...init })).json();
}

async function assertDueAt(http, wallMs) {
  await using kv = await connect([http]);
  const [{ key }] = await Array.fromAsync(kv.list({ prefix: "{queue/a%2Fb}/s/" }));
  const leftMs = parseDueTimeMs(key) - (await readClock(http)).timeMs;
  assertAlmostEquals(Date.now() + leftMs, wallMs, 60_000);
}

async function succeed(words, options) {
  const { code, err } = await run(words, options);
  assertEquals(code, 0, err);
}

Deno.test("follow, and a backup of its target, keep the due time of a delayed message", async () => {
  using folder = new Folder();
  Deno.writeTextFileSync(folder.file("clock.js"), FAST_CLOCK);
  const main = ["--preload", folder.file("clock.js"), nodeScript("src/main.ts")];
  await using old = TestCluster.start({ nodes: 1, main });
  await using fresh = TestCluster.start({ nodes: 1 });
  await Promise.all([old.ready(), fresh.ready()]);
  const [from, to] = [old.nodes[0].http, fresh.nodes[0].http];
  await using source = await connect([from]);
  await using target = await connect([to]);
  await source.queue("a/b").send("job", { delayMs: HOUR_MS });
  const dueMs = Date.now() + HOUR_MS;
  old.signal(old.nodes[0], "SIGUSR2");
  await until("the clock is corrected", 30_000, async () => (await readClock(from)).aheadMs > 0);

  const state = folder.file("state");
  await succeed(["follow", from, to, "--state", state], {
    onStart: async (send) => {
      await until("the keys are copied", 30_000, async () => (await readClock(to)).aheadMs > 0);
      send("SIGINT");
    },
  });
  await succeed(["follow", from, to, "--state", state, "--finish"]);
  await assertDueAt(to, dueMs);

  for (const [i, http] of [from, to].entries()) {
    await succeed(["backup", folder.file(`${i}`), "-e", http]);
  }
  for (const file of ["0", "1"]) {
    for await (const { key } of target.list({})) await target.delete(key);
    await succeed(["restore", folder.file(file), "-e", to]);
    await assertDueAt(to, dueMs);
  }
});
