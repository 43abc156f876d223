// Tests `openLocal()` with real nodes. `test/scripts/e2e/npm_package_long_test.ts` covers the built package.

import { assert, assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { existsSync } from "node:fs";
import { checkoutFlags } from "../../../scripts/support/lock_file.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect, openLocal } from "../../../src/local/mod.ts";
import { processesWith } from "../../scripts/cluster_tool.ts";

const MODULE = new URL("../../../src/local/mod.ts", import.meta.url).href;

Deno.test("temporary stores are independent, and leave no process or directory", async () => {
  const dirs = [];
  {
    await using first = await openLocal();
    await using second = await openLocal({ partitions: 1 });
    dirs.push(first.dir, second.dir);
    assertNotEquals(first.url, second.url);
    assert((await first.atomic().set("a", 1).set("b", 2).commit()).ok);
    await using other = await connect(first.url);
    assertEquals((await other.get("b")).value, 2);
    assertEquals((await second.get("b")).revision, 0);
  }
  assertEquals(dirs.filter((dir) => existsSync(dir)), []);
  assertEquals(dirs.flatMap(processesWith), []);
});

Deno.test("a given directory keeps its data, and admits one node at a time", async () => {
  const parent = Deno.makeTempDirSync({ prefix: "pontoon-open-" });
  const dir = `${parent}/new, with spaces/data`;
  try {
    for (const expected of [1n, 2n, 3n]) {
      await using kv = await openLocal(dir);
      assertEquals((await kv.increment("opened")).value, expected);
      if (expected > 1) continue;
      await assertRejects(() => openLocal({ dir }), Error, "another process holds its lock");
    }
  } finally {
    Deno.removeSync(parent, { recursive: true });
  }
});

Deno.test("invalid options and a start timeout are reported, and leave no process", async () => {
  await assertRejects(() => openLocal({ partitions: 0 }), RangeError, "partitions");
  await assertRejects(() => openLocal(""), TypeError, "dir");
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-open-" });
  try {
    await assertRejects(() => openLocal({ dir, startTimeoutMs: 1 }), Error, "within 1 ms");
    await assertRejects(() => openLocal({ dir, maxInFlight: 0 }), Error, "maxInFlight");
    assertEquals(processesWith(dir), []);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

for (const [how, ending] of [["returns", ""], ["is killed", 'Deno.kill(Deno.pid, "SIGKILL");']]) {
  Deno.test(`the node ignores HTTP_PROXY, and ends with a parent that ${how}`, async () => {
    // The proxy never responds.
    using proxy = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const program = `
      import { openLocal } from ${JSON.stringify(MODULE)};
      const kv = await openLocal();
      await using watch = kv.watch({ key: "k" });
      await watch.ready;
      await kv.set("k", kv.dir);
      await watch.next();
      await watch.return();
      console.log((await kv.get("k")).value);
      ${ending}`;
    const { stdout, stderr, signal } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", ...checkoutFlags(), program],
      env: { HTTP_PROXY: `http://127.0.0.1:${proxy.addr.port}`, NO_PROXY: "", no_proxy: "" },
      signal: AbortSignal.timeout(90_000),
    }).output();
    const dir = new TextDecoder().decode(stdout).trim();
    assert(dir.includes("pontoon-local-"), new TextDecoder().decode(stderr));
    assertEquals(signal, ending === "" ? null : "SIGKILL");
    await until("the node has exited", 30_000, () => processesWith(dir).length === 0);
    assertEquals(existsSync(dir), false);
  });
}

Deno.test("the node ignores the variables that instrument its parent", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-open-" });
  Deno.writeTextFileSync(`${dir}/preload.cjs`, "process.env.TRACE;");
  const program = `
    import { openLocal } from ${JSON.stringify(MODULE)};
    Deno.env.set("NODE_OPTIONS", ${JSON.stringify(`--require ${dir}/preload.cjs`)});
    Deno.env.set("DENO_SERVE_ADDRESS", "tcp:127.0.0.1:0");
    await using kv = await openLocal({ partitions: 1 });
    console.log((await kv.set("k", 1)).ok);`;
  try {
    const args = ["eval", ...checkoutFlags(), program];
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args,
      env: { NO_COLOR: "1" },
      signal: AbortSignal.timeout(90_000),
    }).output();
    assertEquals(new TextDecoder().decode(stdout), "true\n", new TextDecoder().decode(stderr));
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});
