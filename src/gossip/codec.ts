// Binary encoding of gossip datagrams. The layout is in `docs/internals/formats/peer-protocol.md`.

import { BytesReader, BytesWriter, CodecError } from "../base/codec.ts";
import type { NodeId } from "../base/ids.ts";
import { GOSSIP_UPDATES_PER_MESSAGE_MAX } from "../base/limits.ts";
import { type Envelope, type GossipMessage, STATUSES, type Update } from "./types.ts";

/** First byte of a gossip datagram. Snapshot transfer datagrams start with 1 to 5. */
export const GOSSIP_DATAGRAM = 0x47;

const KINDS = ["ping", "ack", "pingReq", "nack"] as const;

function writeNodeId(writer: BytesWriter, nodeId: NodeId): void {
  writer.u8(nodeId.length).latin1(nodeId);
}

function readNodeId(reader: BytesReader): NodeId {
  const length = reader.u8();
  if (length === 0) throw new CodecError("empty node ID");
  return reader.latin1(length) as NodeId;
}

/** Shared scratch buffer. Encoded datagrams are always copied out of it. */
const writer = new BytesWriter();

export function encodeEnvelope({ message, news }: Envelope): Uint8Array<ArrayBuffer> {
  writer.clear();
  writer.u8(GOSSIP_DATAGRAM).u8(KINDS.indexOf(message.kind)).u32(message.sequence);
  if (message.kind === "pingReq") writeNodeId(writer, message.target);
  writer.u8(news.length);
  for (const item of news) writeUpdate(writer, item);
  return writer.take();
}

function writeUpdate(writer: BytesWriter, updates: Update): void {
  writeNodeId(writer, updates.nodeId);
  writer.u8(STATUSES.indexOf(updates.status));
  writeNodeId(writer, updates.by);
  writer.integer(updates.incarnation).u32(updates.version);
  writer.integer(updates.epoch);
  const { requestsPerSecond, leaderCount, replicaCount, logBytes, diskFreeBytes } = updates.load;
  writer.u32(requestsPerSecond).u16(leaderCount).u16(replicaCount);
  writer.integer(logBytes).integer(diskFreeBytes);
}

/** Decodes a datagram. Throws `CodecError` if it is malformed. */
export function decodeEnvelope(bytes: Uint8Array): Envelope {
  const reader = new BytesReader(bytes);
  if (reader.u8() !== GOSSIP_DATAGRAM) throw new CodecError("not a gossip datagram");
  const message = readMessage(reader);
  const count = reader.u8();
  if (count > GOSSIP_UPDATES_PER_MESSAGE_MAX + 1) {
    throw new CodecError(`too many updates in one datagram: ${count}`);
  }
  const updates = Array.from({ length: count }, () => readUpdate(reader));
  reader.end();
  return { message, news: updates };
}

function readMessage(reader: BytesReader): GossipMessage {
  const kind = KINDS[reader.u8()];
  const sequence = reader.u32();
  switch (kind) {
    case "ping":
    case "ack":
    case "nack":
      return { kind, sequence };
    case "pingReq":
      return { kind, sequence, target: readNodeId(reader) };
    case undefined:
      throw new CodecError("unknown gossip message kind");
  }
}

function readUpdate(reader: BytesReader): Update {
  const nodeId = readNodeId(reader);
  const status = STATUSES[reader.u8()];
  if (status === undefined) throw new CodecError("unknown member status");
  return {
    nodeId,
    status,
    by: readNodeId(reader),
    incarnation: reader.integer(),
    version: reader.u32(),
    epoch: reader.integer() as Update["epoch"],
    load: {
      requestsPerSecond: reader.u32(),
      leaderCount: reader.u16(),
      replicaCount: reader.u16(),
      logBytes: reader.integer(),
      diskFreeBytes: reader.integer(),
    },
  };
}
