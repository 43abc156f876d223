// Tests of the node record: its boot nonce, its durability and its format.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { NodeMetadataStore } from "../../../../src/node/cluster/membership/node_metadata.ts";

/** Creates a fake WAL that stores only node records. */
function memoryLog() {
  const nodeRecords = new Map<number, Uint8Array<ArrayBuffer>>();
  return {
    nodeRecords,
    losses: 0,
    wal: {
      nodeId: "00000000000000000000000000000001",
      putNodeRecord: (kind: number, bytes: Uint8Array<ArrayBuffer>, done?: () => void) => {
        nodeRecords.set(kind, bytes);
        done?.();
      },
      flush: () => {},
    },
  };
}

Deno.test("the boot nonce increases even if the wall clock goes back", async () => {
  const { wal, ...log } = memoryLog();
  const first = (await NodeMetadataStore.open(wal, log, 5000)).record;
  const second = (await NodeMetadataStore.open(wal, log, 1000)).record;
  const third = (await NodeMetadataStore.open(wal, log, 9000.5)).record;
  assertEquals([first, second, third].map(({ boots }) => boots), [1, 2, 3]);
  assertEquals([first, second, third].map(({ bootNonce }) => bootNonce), [5000, 5001, 9000]);
});

Deno.test("the boot nonce increases even if the previous record was lost", async () => {
  const before = memoryLog();
  const known = (await NodeMetadataStore.open(before.wal, before, 5000)).record;
  const after = memoryLog();
  // The clock was set back by a day.
  const again =
    (await NodeMetadataStore.open(after.wal, { ...after, losses: 1 }, 5000 - 864e5)).record;
  assertEquals(again.boots, known.boots);
  assert(again.bootNonce > known.bootNonce);
});

Deno.test("a saved record is flushed, and survives a restart", async () => {
  const { wal, ...log } = memoryLog();
  const metadata = await NodeMetadataStore.open(wal, log, 5000);
  let flushes = 0;
  wal.flush = () => flushes++;
  await metadata.save({ ...metadata.record, clusterId: "ours" });
  assertEquals([metadata.record.clusterId, flushes], ["ours", 1]);
  assertEquals((await NodeMetadataStore.open(wal, log, 5000)).record.clusterId, "ours");
});

Deno.test("a record in a later format is rejected", async () => {
  const { wal, ...log } = memoryLog();
  log.nodeRecords.set(1, new TextEncoder().encode('{"formatVersion":2}'));
  await assertRejects(
    () => NodeMetadataStore.open(wal, log, 0),
    Error,
    "format 2 is not supported",
  );
});
