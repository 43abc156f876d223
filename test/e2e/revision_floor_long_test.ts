// Tests that revisions, and everything made of them, keep growing after a restore or an import.

import { assert, assertEquals } from "@std/assert";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { connect } from "../../src/client/mod.ts";
import { computeRevisionFloor, REVISION_GAP } from "../../src/cli/transfer/revision_floor.ts";
import { run } from "../cli/terminal.ts";

const DAY_MS = 86_400_000;
const NOW_MS = Date.UTC(2027, 0, 1);

Deno.test("the floor is above the source, even if the clock is wrong", () => {
  for (const nowMs of [0, NOW_MS]) {
    for (const revision of [1, 2 ** 50]) {
      assert(computeRevisionFloor({ revision, wallMs: NOW_MS }, nowMs) >= revision + REVISION_GAP);
    }
  }
});

Deno.test("a second restore of one backup stays above a busy first target", () => {
  for (const revision of [1, 2 ** 50]) {
    const backup = { revision, wallMs: NOW_MS };
    const issued = computeRevisionFloor(backup, NOW_MS) + 50 * DAY_MS;
    assert(computeRevisionFloor(backup, NOW_MS + DAY_MS) > issued);
  }
});

async function append(kv, value: string): Promise<void> {
  await kv.txn({ then: [{ op: "putStamped", prefix: "{orders}/", value }] });
}

async function takeToken(kv): Promise<number> {
  await using lock = await kv.lock("l");
  return lock.token;
}

for (const [save, load] of [["backup", "restore"], ["export", "import"]]) {
  Deno.test(`stamped keys, fencing tokens and revisions keep growing after kv ${load}`, async () => {
    const dir = Deno.makeTempDirSync();
    try {
      await using source = TestCluster.start({ nodes: 1, partitions: 2 });
      await using target = TestCluster.start({ nodes: 1, partitions: 3 });
      await Promise.all([source.ready(60_000), target.ready(60_000)]);
      const [from, to] = [source.nodes[0].http, target.nodes[0].http];
      await using before = await connect([from]);
      // The source is ahead of the clock's floor, so only the file can tell how far.
      await before.admin.raiseRevisions(2 ** 50);
      const { revision } = await before.set("k", "old");
      for (const value of ["a", "b", "c"]) await append(before, value);
      assertEquals((await run([save, `${dir}/file`, "-e", from])).code, 0);
      const token = await takeToken(before);
      const loaded = await run([load, `${dir}/file`, "-e", to]);
      assertEquals(loaded.code, 0, loaded.err);
      await using after = await connect([to]);
      assert((await after.get("k")).revision > token);
      assertEquals((await after.set("k", "stale", { ifRevision: revision })).ok, false);
      assert(await takeToken(after) > token);
      for (const value of ["d", "e"]) await append(after, value);
      const orders = await Array.fromAsync(after.list({ prefix: "{orders}/" }));
      assertEquals(orders.map(({ value }) => value), ["a", "b", "c", "d", "e"]);
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  });
}
