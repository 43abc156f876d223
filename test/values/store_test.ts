// Tests the value files under the real store and its cold index.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { latin1FromBytes } from "../../src/base/bytes.ts";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import {
  VALUE_BUFFERED_BYTES_MAX,
  VALUE_FETCHED_BYTES_MAX,
  VALUE_STEP_ENTRIES,
} from "../../src/base/limits.ts";
import { ApplyPrefetcher } from "../../src/node/hosting/tiering/apply_prefetcher.ts";
import { MemoryBudget } from "../../src/node/hosting/tiering/memory_budget.ts";
import { PartitionTier } from "../../src/node/hosting/tiering/partition_tier.ts";
import { EntryType } from "../../src/raft/mod.ts";
import { loadSnapshot } from "../../src/replica/snapshot_loader.ts";
import { encodeEnvelope, StoreMachine } from "../../src/store/mod.ts";
import { NO_QUOTA_BYTES } from "../sim/world/disk.ts";
import { largeTest } from "../support/scale.ts";
import { ValuesRig } from "./rig.ts";

largeTest(
  "overwrites of a store's cold values keep the files within 1.6 times their size",
  async () => {
    const rig = new ValuesRig();
    const values = rig.store.open(1, 1, { cold: () => machine.store.cold });
    const machine = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL, values);
    const expected = new Map();
    let index = 0;
    const apply = (command) =>
      machine.apply(++index, 1, encodeEnvelope({ timeMs: 1, command }), true);
    for (let round = 0; round < 8; round++) {
      for (let i = 0; i < 1500; i++) {
        const key = `key-${rig.random.int(3000)}`;
        const value = new Uint8Array(1000).fill(index);
        apply({ kind: "put", key, value, contentType: "text/plain" });
        expected.set(key, latin1FromBytes(value));
      }
      apply({ kind: "trimHistory", sizeBytes: 0, limit: 10_000 });
      while (machine.store.evict(Infinity) > 0);
      await rig.settle(values.sync());
      while (await rig.settle(values.compact()));
      values.collect();
      const { fileBytes, liveBytes } = values.usage();
      assert(liveBytes > 0 && fileBytes <= 1.6 * liveBytes, `${fileBytes} bytes hold ${liveBytes}`);
    }
    while (await rig.settle(values.scrub()));
    const readAll = () =>
      new Map(expected.keys().map((key) => [key, machine.store.get(key).value]));
    assertEquals(await rig.settle(rig.store.read(readAll)), expected);
    const { compactions, coldReads, blockingReads, damagedReads } = rig.store.stats();
    assert(compactions > 0 && coldReads > 0);
    assertEquals([blockingReads, damagedReads], [0, 0]);
  },
);

/** Returns a replica whose keys have values of the given sizes, all cold and on the disk. */
async function spilled(rig, partition, sizes) {
  const values = rig.store.open(partition, 1, { cold: () => machine.store.cold });
  const machine = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL, values);
  let index = 0;
  const apply = (command) =>
    machine.apply(++index, 1, encodeEnvelope({ timeMs: 1, command }), true);
  for (const [key, sizeBytes] of sizes) {
    apply({ kind: "put", key, value: new Uint8Array(sizeBytes), contentType: "text/plain" });
  }
  apply({ kind: "trimHistory", sizeBytes: 0, limit: 10_000 });
  while (machine.store.evict(Infinity) > 0);
  await rig.settle(values.sync());
  return { values, machine };
}

largeTest("a replica that waits for a lost value does not block the apply of others", async () => {
  const rig = new ValuesRig();
  const keys = ["a", "b", "c", "d"];
  const sizes = keys.map((key) => [key, VALUE_FETCHED_BYTES_MAX / keys.length]);
  const [stuck, healthy] = [await spilled(rig, 1, sizes), await spilled(rig, 2, sizes)].map(
    ({ machine, values }) => new ApplyPrefetcher(machine, values, rig.store.createScope()),
  );
  const then = keys.map((key) => ({ kind: "get", key }));
  const command = { kind: "txn", compares: [], then, else: [] };
  const entry = { index: 9, type: EntryType.Normal, data: encodeEnvelope({ timeMs: 1, command }) };
  rig.disk.rot("values/1-1/1.val", 100, 1);
  await rig.settle(stuck.prefetch(entry, () => []));
  await assertRejects(() => rig.settle(stuck.prefetch(entry, () => [])), Error, "damaged");
  assertEquals(rig.store.stats().fetchedBytes, 0);
  await rig.settle(healthy.prefetch(entry, () => []));
  assertEquals(healthy.prefetch(entry, () => []), undefined);
});

largeTest(
  "the search for a damaged entry yields to the event loop between inline values",
  async () => {
    const rig = new ValuesRig();
    const inline = Array.from({ length: 8 * VALUE_STEP_ENTRIES }, (_, i) => [`inline-${i}`, 1]);
    const { values } = await spilled(rig, 1, [...inline, ["large", 100]]);
    const countTurns = async () => {
      let turns = 0;
      rig.scheduler.afterEvent = () => turns++;
      await rig.settle(values.scrub());
      return turns;
    };
    const intactTurns = await countTurns();
    rig.disk.rot("values/1-1/1.val", 50, 1);
    assert(await countTurns() >= intactTurns + inline.length / VALUE_STEP_ENTRIES);
    assertEquals(rig.store.stats().damagedFiles, 1);
  },
);

Deno.test("loading an image on a full disk waits instead of buffering the partition", async () => {
  const source = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL);
  const value = new Uint8Array(VALUE_BUFFERED_BYTES_MAX / 64);
  const commands = [
    ...Array.from(
      { length: 96 },
      (_, i) => ({ kind: "put", key: `k${i}`, value, contentType: "" }),
    ),
    { kind: "trimHistory", sizeBytes: 0, limit: 10_000 },
  ];
  for (const [i, command] of commands.entries()) {
    source.apply(i + 1, 1, encodeEnvelope({ timeMs: 1, command }), false);
  }
  const rig = new ValuesRig(1, { quotaBytes: 100_000 });
  const host = {
    valueStore: rig.store,
    budget: new MemoryBudget(0),
    clock: rig.clock,
    onMemoryChanged() {},
    onFilesChanged() {},
  };
  const tier = new PartitionTier(host, 1, 1, NEWEST_LEVEL, NEWEST_LEVEL);
  const snapshots = { read: () => source.image().chunks() };
  const file = { sizeBytes: 0, kind: "image" };
  const loaded = loadSnapshot({ machine: tier.machine, snapshots, tier }, file);
  await rig.scheduler.runFor(1000);
  const { bufferedBytes, isWriteStalled } = rig.store.stats();
  assertEquals([isWriteStalled, tier.machine.store.size], [true, 0]);
  assert(bufferedBytes <= VALUE_BUFFERED_BYTES_MAX + 2 * value.length, `${bufferedBytes} bytes`);
  rig.disk.quotaBytes = NO_QUOTA_BYTES;
  await rig.settle(loaded);
  assertEquals(tier.machine.stateHash(), source.stateHash());
});
