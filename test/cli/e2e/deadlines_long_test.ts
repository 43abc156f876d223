// Tests absolute deadlines in backups, and the sleep of a machine, on a real node.

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { nodeScript } from "../../../scripts/support/node_script.ts";
import { until } from "../../../scripts/support/wait.ts";
import {
  openTargetState,
  readCurrentBlocks,
  readWrites,
} from "../../../src/cli/backup/target_state.ts";
import { BlockType } from "../../../src/backup/mod.ts";
import { connect } from "../../../src/client/mod.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { run } from "../terminal.ts";

const HOUR_MS = 3_600_000;
/** Advances a node's wall clock and uptime by two hours when it receives SIGUSR2. */
const SLEEP = `const { now } = Date, { osUptime } = Deno;
  Deno.addSignalListener("SIGUSR2", () => {
    Date.now = () => now() + ${2 * HOUR_MS};
    Deno.osUptime = () => osUptime() + 7200;
  });`;

Deno.test("a real node keeps deadlines through restores, and counts its sleep", async (t) => {
  using folder = new Folder();
  Deno.writeTextFileSync(folder.file("sleep.js"), SLEEP);
  const main = ["--preload", folder.file("sleep.js"), nodeScript("src/main.ts")];
  await using cluster = TestCluster.start({ nodes: 1, main });
  await cluster.ready();
  const [node] = cluster.nodes;
  await using kv = await connect([node.http]);
  const read = async (key) => (await kv.get(key)).value;
  const tool = async (command, file, ...flags) => {
    const { code, err } = await run([command, folder.file(file), "-e", node.http, ...flags]);
    assertEquals(code, 0, err);
    return err;
  };
  const listDeadlines = async (file) => {
    await tool("backup", file);
    const state = openTargetState(folder.file(file), { kind: "end" }, false);
    return readCurrentBlocks(state, BlockType.Records).flatMap(readWrites)
      .flatMap(({ wallDeadlineMs }) => wallDeadlineMs ? [wallDeadlineMs] : []).toArray();
  };
  const expiresAt = Date.now() + HOUR_MS;
  const puts = Array.from(
    { length: 150 },
    (_, i) => ({ op: "put", key: `{a}${i}`, value: "é", expiresAt }),
  );
  const expected = puts.map(() => expiresAt);
  await assertRejects(() => kv.txn({ then: [{ ...puts[0], ttl: 5 }] }), Error, "exclusive");
  await kv.txn({ then: puts });
  await kv.set("session", "ada", { ttlMs: HOUR_MS });
  await kv.txn({ then: [{ op: "put", key: "token", value: "old", expiresAt: Date.now() + 5000 }] });
  await tool("backup", "first");
  await until("the token has expired", 30_000, async () => !await read("token"));

  await t.step(
    "a merge restores deadlines, and spares the successor of an expired key",
    async () => {
      await kv.clear({ prefix: "{a}1" });
      for (const key of ["token", "{a}2"]) await kv.set(key, "new");
      assertMatch(await tool("restore", "first", "--merge"), /left out 1 key that has expired/);
      assertEquals([await read("token"), await read("{a}2")], ["new", "é"]);
      assertEquals(await listDeadlines("merged"), expected);
    },
  );
  await t.step("--expiry restore-point turns the deadlines into TTLs", async () => {
    await tool("restore", "first", "--merge", "--expiry", "restore-point");
    assert(await read("token") !== "new");
    assertEquals(await listDeadlines("resumed"), []);
  });
  await t.step("a sleep ends a TTL", async () => {
    cluster.signal(node, "SIGUSR2");
    await until("the session has expired", 30_000, async () => !await read("session"));
  });
});
