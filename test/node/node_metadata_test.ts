// Tests that the boot nonce in the node record increases with every start.

import { assert, assertEquals } from "@std/assert";
import { NodeMetadataStore } from "../../src/node/cluster/node_metadata.ts";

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
