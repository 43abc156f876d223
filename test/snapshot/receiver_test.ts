// Tests how a receiver shares its disk among transfers, and resumes those that it decodes.

import { assertEquals } from "@std/assert";
import { SNAPSHOT_CHUNK_BYTES, SNAPSHOT_RESUME_MS } from "../../src/base/limits.ts";
import { SnapshotReceiver, SnapshotStream } from "../../src/snapshot/mod.ts";
import { flush } from "../node/doubles.ts";
import { SimDisk } from "../sim/world/disk.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

const describe = (group) => ({ group, index: 8, term: 2, confState: new Uint8Array() });

function createReceiver(admit?) {
  const [clock, replies] = [new VirtualClock(), []];
  const disk = Object.assign(new SimDisk().mount(), { freeBytes: () => 1000 });
  const store = { disk, partPath: ({ group }) => `${group}.part`, removeParts() {}, pace() {} };
  const receiver = new SnapshotReceiver({
    store,
    clock,
    admit,
    isWanted: () => true,
    onInstalled() {},
  });
  const receive = (message) => {
    receiver.receive("a", message, (reply) => replies.push(reply));
    return flush();
  };
  const offer = (transfer, group = 1) =>
    receive({ kind: "offer", transfer, metadata: describe(group), sizeBytes: 600 });
  return { clock, replies, receiver, receive, offer };
}

Deno.test("two transfers are not promised the same space", async () => {
  const { replies, offer } = createReceiver();
  await Promise.all([offer(1, 1), offer(2, 2)]);
  await offer(3, 2);
  assertEquals(replies.map(({ kind, reason }) => reason ?? kind).sort(), [
    "accept",
    "no-space",
    "no-space",
  ]);
});

Deno.test("a decoded transfer completes although its link breaks after every piece", async () => {
  const received = [];
  const consumer = { push: (chunk) => received.push(chunk.length), finish() {}, close() {} };
  const { replies, receiver, receive, offer } = createReceiver(() => consumer);
  const sizes = [2 * SNAPSHOT_CHUNK_BYTES, 5, SNAPSHOT_CHUNK_BYTES];
  const stream = new SnapshotStream(describe(1), 0, async function* () {
    for (const sizeBytes of sizes) yield new Uint8Array(sizeBytes);
  });
  for (let transfer = 1; transfer < 10 && replies.at(-1)?.kind !== "done"; transfer++) {
    await offer(transfer);
    const { offset } = replies.at(-1);
    await receive({ kind: "piece", transfer, offset, ...await stream.pieceAt(offset) });
    receiver.linkLost("a");
  }
  assertEquals([replies.at(-1).kind, received], ["done", sizes]);
});

Deno.test("a decoded transfer whose sender stays away is discarded", async () => {
  let isClosed = false;
  const { clock, offer } = createReceiver(() => ({ close: () => isClosed = true }));
  await offer(1);
  await clock.advance(2 * SNAPSHOT_RESUME_MS);
  assertEquals(isClosed, true);
});
