// Tests that malformed peer responses and snapshot offers, whether corrupt or from another version,
// cause a `CodecError` and never an unexpected exception.

import { assertEquals, assertThrows } from "@std/assert";
import { BytesWriter, CodecError } from "../../../src/base/codec.ts";
import {
  decodeJsonResponse,
  decodeReadResponse,
  decodeWriteResponse,
  encodeJsonResponse,
  tryDecode,
} from "../../../src/node/peer/peer_codec.ts";
import { decodeMultiPageResponse, decodePageResponse } from "../../../src/node/peer/page_codec.ts";
import { SnapshotTransfers } from "../../../src/node/hosting/snapshot_transfers.ts";
import { decodeEventsResponse } from "../../../src/node/peer/watch_codec.ts";
import { MessageType, newMessage } from "../../../src/raft/mod.ts";
import { encodeTransferMessage } from "../../../src/snapshot/mod.ts";
import { writeMessage } from "../../../src/transport/raft_codec.ts";

const DECODERS = {
  decodeWriteAnswer: decodeWriteResponse,
  decodeReadAnswer: decodeReadResponse,
  decodePageAnswer: decodePageResponse,
  decodeJointAnswer: decodeMultiPageResponse,
  decodeEventsAnswer: decodeEventsResponse,
  decodePlainAnswer: decodeJsonResponse,
};

/** JSON values that are not response objects. */
const MALFORMED_RESPONSES: readonly unknown[] = [null, 7, "ok", true, [], [{ ok: true }]];

/** Response objects with missing or invalid fields. */
const CROOKED: readonly unknown[] = [
  {},
  { ok: true },
  { ok: true, record: null },
  { ok: true, record: 1 },
  { ok: true, recordCount: 1e9, contentTypes: [] },
  { ok: true, recordCount: 1 },
  { ok: true, rest: [], partCount: 1e9, recordCount: 1 },
  { ok: true, eventCount: 1e9 },
  { ok: true, applied: null },
  { ok: true, applied: { result: { kind: "txn" } } },
  { ok: true, applied: { result: { kind: "txn", results: [null] } } },
  { ok: true, applied: { result: { kind: "txn", results: [{ kind: "get", record: null }] } } },
];

for (const [name, decode] of Object.entries(DECODERS)) {
  Deno.test(`${name}() throws only CodecError`, () => {
    for (const response of MALFORMED_RESPONSES) {
      assertThrows(() => decode(encodeJsonResponse(response)), CodecError);
    }
    for (const response of CROOKED) tryDecode<unknown>(decode, encodeJsonResponse(response));
    for (const bytes of [new Uint8Array(), new Uint8Array(4), new Uint8Array([9, 0, 0, 0, 123])]) {
      assertThrows(() => decode(bytes), CodecError);
    }
  });
}

Deno.test("a snapshot offer with an invalid Raft message is rejected immediately", () => {
  // The rejection uses none of the dependencies.
  const transfers = new SnapshotTransfers(
    { clock: { monotonicMs: () => 0 } } as ConstructorParameters<typeof SnapshotTransfers>[0],
  );
  const metadata = { group: 3, index: 8, term: 2, confState: new Uint8Array() };
  const offer = (context: Uint8Array<ArrayBuffer>) =>
    encodeTransferMessage({ kind: "offer", transfer: 1, metadata, sizeBytes: 10, context });
  const messageOf = (type: MessageType, index: number, group = 3) => {
    const message = newMessage(type, 1, 2);
    message.term = 2;
    const confState = {
      voters: [1, 2],
      learners: [],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    };
    const data = new Uint8Array();
    message.snapshot = { data, metadata: { index, term: 2, confState } };
    const writer = new BytesWriter(200);
    writeMessage(writer, group, message);
    return writer.take();
  };
  const good = messageOf(MessageType.Snapshot, 8);
  const contexts = [
    new Uint8Array(),
    new Uint8Array(30),
    good.slice(0, -1),
    new Uint8Array([...good, 0]),
    messageOf(MessageType.Append, 8),
    messageOf(MessageType.Snapshot, 9),
    messageOf(MessageType.Snapshot, 8, 4),
  ];
  for (const context of contexts) {
    assertThrows(() => transfers.onDatagram("a", offer(context)), CodecError);
  }
});

Deno.test("a snapshot transfer rejects invalid integers and an oversized configuration", () => {
  const transfers = new SnapshotTransfers(
    { clock: { monotonicMs: () => 0 } } as ConstructorParameters<typeof SnapshotTransfers>[0],
  );
  const bytes = encodeTransferMessage({
    kind: "offer",
    transfer: 1,
    metadata: { group: 3, index: 8, term: 2, confState: new Uint8Array(70_000) },
    sizeBytes: 10,
    context: new Uint8Array(),
  });
  assertThrows(() => transfers.onDatagram("a", bytes), CodecError, "malformed");
  const bad = [NaN, -1, 0.5, Infinity, 2 ** 60];
  let rejected = 0;
  for (const value of bad) {
    for (const message of numbersOf(value)) {
      assertThrows(
        () => transfers.onDatagram("a", encodeTransferMessage(message)),
        CodecError,
        "malformed",
      );
      rejected++;
    }
  }
  assertEquals(rejected, bad.length * 7);
});

/** Returns one message per numeric field, with `value` in that field. */
function numbersOf(value: number): Parameters<typeof encodeTransferMessage>[0][] {
  const bytes = new Uint8Array();
  const offer = (transfer: number, index: number, term: number, sizeBytes: number) => ({
    kind: "offer" as const,
    transfer,
    metadata: { group: 1, index, term, confState: bytes },
    sizeBytes,
    context: bytes,
  });
  return [
    offer(value, 1, 1, 1),
    offer(1, value, 1, 1),
    offer(1, 1, value, 1),
    offer(1, 1, 1, value),
    { kind: "piece", transfer: 1, offset: value, last: true, bytes },
    { kind: "accept", transfer: 1, offset: value },
    { kind: "done", transfer: value },
  ];
}
