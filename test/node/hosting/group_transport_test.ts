// Tests of how one Raft group's messages and snapshots are addressed to nodes.

import { assertEquals, assertStrictEquals } from "@std/assert";
import { GroupTransport } from "../../../src/node/hosting/group_transport.ts";
import { SnapshotStream } from "../../../src/snapshot/mod.ts";
import { CallLog } from "../doubles.ts";

Deno.test("messages and snapshots go to a replica's node, and nowhere if that is unknown", async () => {
  const calls = new CallLog();
  const links = new GroupTransport(3, {
    topology: { nodeOf: (_, replicaId) => replicaId === 1 ? "b" : undefined },
    transport: { sendRaft: calls.spy("sendRaft", true) },
    snapshots: { storedFile: (file) => `stored ${file}` },
    snapshotTransfers: { send: (to, group, begin) => [to, group, begin()] },
  });
  assertEquals([links.send(1, "message"), links.send(2, "message")], [true, false]);
  assertEquals(calls.take(), [["sendRaft", "b", 3, "message"]]);
  assertEquals(await links.sendSnapshot(2, () => {}), false);
  assertEquals(links.sendSnapshot(1, () => {}), ["b", 3, undefined]);
  const stream = Object.create(SnapshotStream.prototype);
  for (const [source, file] of [["file", "stored file"], [stream, stream]]) {
    assertStrictEquals(links.sendSnapshot(1, () => ({ source }))[2].file, file);
  }
});
