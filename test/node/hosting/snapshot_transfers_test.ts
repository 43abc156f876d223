// Tests of which snapshot offers a node accepts, and of how its own transfers end.

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { BytesWriter, CodecError } from "../../../src/base/codec.ts";
import { SnapshotTransfers } from "../../../src/node/hosting/snapshot_transfers.ts";
import { MessageType, newMessage } from "../../../src/raft/mod.ts";
import { NO_SNAPSHOT } from "../../../src/replica/group_storage.ts";
import { encodeHeader } from "../../../src/snapshot/format.ts";
import {
  decodeTransferMessage,
  encodeTransferMessage,
  SnapshotStream,
} from "../../../src/snapshot/mod.ts";
import { writeMessage } from "../../../src/transport/raft_codec.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { CallLog, createLog, flush, peek, repeat } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const METADATA = { group: 3, index: 8, term: 2, confState: new Uint8Array() };

function createMessage(term = 2) {
  const metadata = { index: 8, term, confState: NO_SNAPSHOT.configuration.confState };
  const snapshot = { data: new Uint8Array(), metadata };
  return Object.assign(newMessage(MessageType.Snapshot, 1, 2), { term: 2, snapshot });
}

function createHosted({ kind = "data", latest, voters = [], logBytes = 10 } = {}) {
  const { to: replicaId } = createMessage();
  const confState = { voters: voters.map(() => replicaId) };
  return {
    kind,
    replicaId,
    snapshots: { latest },
    replica: { configuration: { confState }, logBytes },
  };
}

/** Creates a node with 1,000 free bytes, all of which a new replica must leave free. */
function createNode(hosted?, isPaused = false) {
  const [clock, calls] = [new VirtualClock(), new CallLog()];
  const { log, lines } = createLog();
  const state = { hosted };
  const sent = [];
  const store = {
    disk: Object.assign(new SimDisk().mount(), { freeBytes: () => 1000 }),
    partPath: () => "part",
    removeParts() {},
    pace: (file) => ({ write: file.write.bind(file), finish: () => Promise.resolve() }),
    install: (_, file) => file,
    ...calls.spies("markDamaged"),
  };
  const transfers = new SnapshotTransfers({
    clock,
    log,
    store,
    reserveBytes: () => 1000,
    hosting: { get: () => state.hosted, isPaused: () => isPaused },
    topology: { isReadReplica: (nodeId) => nodeId === "r" },
    transport: {
      sendDatagram: (_, body) => sent.push(decodeTransferMessage(body)),
      distanceMs: () => 0,
      admitBulk: () => true,
    },
  });
  const receive = (from, message) => {
    transfers.onDatagram(from, encodeTransferMessage(message));
    return flush();
  };
  const offer = (message = createMessage()) => {
    const writer = new BytesWriter();
    writeMessage(writer, 3, message);
    const context = writer.take();
    return receive("b", { kind: "offer", transfer: 1, metadata: METADATA, sizeBytes: 10, context });
  };
  const send = (to, file = new SnapshotStream(METADATA, 10, async function* () {})) =>
    transfers.send(to, 3, () => ({ file, message: createMessage() }));
  return { clock, calls, lines, state, store, sent, transfers, receive, offer, send };
}

Deno.test("an offer needs a running replica, and the reserve if it adds a partition", async () => {
  const rows = [
    [undefined, false, "not-wanted"],
    [createHosted({ kind: "damaged" }), false, "not-wanted"],
    [createHosted({ kind: "meta" }), true, "not-wanted"],
    [createHosted(), false, "no-space"],
    [createHosted({ kind: "meta" }), false, "accept"],
    [createHosted({ latest: {} }), false, "accept"],
    [createHosted({ voters: ["own"] }), false, "accept"],
    // A snapshot that frees no space must leave the room to recover.
    [createHosted({ voters: ["own"], logBytes: 9 }), false, "no-space"],
  ];
  for (const [hosted, isPaused, expected] of rows) {
    const { sent, offer } = createNode(hosted, isPaused);
    await offer();
    assertEquals(sent.map(({ kind, reason }) => reason ?? kind), [expected]);
  }
});

Deno.test("an offer must come with the Raft message of its own snapshot", () => {
  const { transfers, offer } = createNode();
  assertThrows(() => offer(createMessage(1)), CodecError, "a different snapshot");
  assertThrows(() => offer(newMessage(MessageType.Snapshot, 1, 2)), CodecError, "no Raft snapshot");
  assertThrows(() => transfers.onDatagram("b", new Uint8Array()), CodecError, "malformed");
});

Deno.test("a received snapshot reaches only the running replica that it is addressed to", async () => {
  const rows = [[{}, true], [{ replicaId: 9 }, false], [{ kind: "damaged" }, false], [null, false]];
  for (const [change, isDelivered] of rows) {
    const { calls, state, sent, receive, offer } = createNode(createHosted({ kind: "meta" }));
    await offer();
    Object.assign(state.hosted.replica, calls.spies("receiveSnapshot"));
    state.hosted = change === null ? undefined : { ...state.hosted, ...change };
    const { offset } = sent[0];
    const piece = await new SnapshotStream(METADATA, 10, async function* () {}).pieceAt(offset);
    await receive("b", { kind: "piece", transfer: 1, offset, ...piece });
    assertEquals([sent.at(-1).kind, calls.take().length], ["done", Number(isDelivered)]);
  }
});

Deno.test("a lost link aborts only the transfers to its node", async () => {
  for (const method of ["linkLost", "inboundLost"]) {
    const { lines, transfers, send } = createNode();
    const [lost, other] = [send("b"), send("c")];
    await flush();
    transfers[method]("b");
    assertEquals([await peek(lost), await peek(other)], [false, "pending"]);
    const [{ level, event, reason }] = lines;
    assertEquals([level, event], ["warn", "snapshot.not_delivered"]);
    assertStringIncludes(reason, "acknowledgements was lost");
  }
});

Deno.test("a transfer that keeps failing for one reason warns once", async () => {
  const { lines, transfers, send } = createNode();
  for (let attempt = 0; attempt < 3; attempt++) {
    const sending = send("b");
    await flush();
    transfers.linkLost("b");
    await sending;
  }
  assertEquals(lines.filter(({ level }) => level === "warn").length, 1);
});

Deno.test("a read replica has a queue of its own, and a stop ends queued transfers too", async () => {
  const { transfers, send } = createNode();
  assertEquals(await peek(transfers.send("b", 3, () => {})), false);
  const all = [..."rrbcd"].map((to) => send(to));
  await flush();
  assertEquals(transfers.sends().map(({ to }) => to).sort(), ["b", "c", "r"]);
  transfers.stop();
  assertEquals(await peek(Promise.all(all)), repeat(5, () => false));
});

Deno.test("a file that proves damaged while it is sent is marked, and a missing one is not", async () => {
  const { calls, store, send } = createNode();
  const file = { path: "file", metadata: METADATA, sizeBytes: 10 };
  assertEquals([await peek(send("b", file)), calls.take()], [false, []]);
  await store.disk.open("file", { create: true }).write(encodeHeader(METADATA).reverse(), 0);
  assertEquals([await peek(send("b", file)), calls.take()], [false, [["markDamaged", file]]]);
});
