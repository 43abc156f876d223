// Tests that the last release recovers a WAL that this version has relogged and truncated.

import { assert, assertEquals } from "@std/assert";
import { pathToFileURL } from "node:url";
import { buildRelease, earlierCommit } from "../support/earlier_version.ts";
import { testSeed } from "../support/seed.ts";
import { LogModel } from "./model.ts";
import { OPTIONS, pinnedLog, STUCK, stuckEntries } from "./pinned_log.ts";
import { WalRig } from "./rig.ts";

const commit = earlierCommit();
if (commit === undefined) console.log("skipped: this clone's history has no earlier version");

/** Opens a copy of the rig's disk with `Wal`, and asserts that nothing is damaged. */
async function openCopy(Wal, rig) {
  const copy = new WalRig("earlier", {}, rig.disk.clone());
  const { wal, recovered } = await Wal.open(copy.options(OPTIONS));
  const entries = new Map(recovered.groups.keys().map((group) => [group, []]));
  await recovered.replay((group, entry) => (entries.get(group) as unknown[]).push(entry));
  assertEquals(recovered.damages, []);
  for (const { damage } of recovered.groups.values()) assertEquals(damage, null);
  return { wal, recovered, entries } as Awaited<ReturnType<WalRig["open"]>>;
}

Deno.test({
  name: "the last release recovers a relogged WAL after a power cut",
  ignore: commit === undefined,
  async fn() {
    const dir = buildRelease(commit!);
    const { Wal } = await import(pathToFileURL(`${dir}/src/wal/mod.ts`).href);

    const pinned = await pinnedLog("rollback");
    const [oldest] = pinned.rig.disk.list("wal");
    pinned.wal.relog(STUCK);
    await pinned.rig.scheduler.runFor(200);
    assert(!pinned.rig.disk.list("wal").includes(oldest));
    assertEquals((await openCopy(Wal, pinned.rig)).entries.get(STUCK), stuckEntries());

    for (let i = 0, first = testSeed(); i < 60; i++) {
      const seed = `rollback ${first + i}`;
      const rig: WalRig = new WalRig(seed, { syncDelayMs: () => rig.random.float() * 3 });
      const model = new LogModel();
      const { wal } = await rig.open({ segmentSizeBytes: 6 * 1024, batchSizeBytesMax: 1024 });
      for (let steps = 20 + rig.random.int(200); steps > 0; steps--) {
        model.appendRandom(wal, rig.random, 200);
        for (const group of wal.oldestPins()) wal.relog(group);
        await rig.settle(wal, rig.random.float() * 3);
      }
      rig.kill({ powerCut: true });
      model.matchRecovered(await openCopy(Wal, rig), seed);
    }
  },
});
