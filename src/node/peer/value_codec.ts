// Encoding of the peer request that fetches one value, by key and revision, to repair a value file.
//
//   request:  kind u8 | partition u32 | revision f64 | key
//   response: 0x84 | CRC-32 u32 | the value in the layout of `store/value.ts`
//             0x85, if the replica does not have an intact copy and never will
//             a JSON failure, if the replica cannot tell now
//
// The checksum covers the request too, so a response can only match the version that was requested.

import { crc32 } from "node:zlib";
import { BytesReader, BytesWriter } from "../../base/codec.ts";
import type { PartitionId, Revision } from "../../base/ids.ts";
import type { Key } from "../../store/mod.ts";
import { ResponseTag } from "./binary_responses.ts";
import { failure } from "../api/errors.ts";
import { encodeJsonResponse, RequestKind } from "./peer_codec.ts";

export interface ValueQuery {
  readonly partition: PartitionId;
  readonly key: Key;
  readonly revision: Revision;
}

/** The encoded value, or why a replica did not supply it. Only `unavailable` may change. */
export type PeerValue = Uint8Array | "absent" | "unavailable";

const HEAD_BYTES = 5;

export function encodeValueRequest({ partition, revision, key }: ValueQuery): Uint8Array {
  return new BytesWriter(key.length + 16).u8(RequestKind.Value).u32(partition).f64(revision)
    .latin1(key).view();
}

/** Decodes the body that follows the kind. Throws `CodecError`. */
export function readValueRequest(reader: BytesReader): ValueQuery {
  const partition = reader.u32();
  const revision = reader.integer();
  return { partition, revision, key: reader.latin1(reader.remaining) };
}

export function encodeValueResponse(query: ValueQuery, value: PeerValue): Uint8Array {
  if (value === "absent") return Uint8Array.of(ResponseTag.NoValue);
  if (value === "unavailable") {
    return encodeJsonResponse(failure("overloaded", "none", "the value is not available now"));
  }
  return new BytesWriter(HEAD_BYTES + value.length).u8(ResponseTag.Value)
    .u32(computeChecksum(query, value)).raw(value).view();
}

/** Decodes the response to `query`. A response that fails its check counts as `unavailable`. */
export function decodeValueResponse(query: ValueQuery, body: Uint8Array): PeerValue {
  if (body[0] === ResponseTag.NoValue) return "absent";
  if (body[0] !== ResponseTag.Value || body.length < HEAD_BYTES) return "unavailable";
  // The copy outlives the network buffer.
  const value = body.slice(HEAD_BYTES);
  const checksum = new BytesReader(body.subarray(1)).u32();
  return checksum === computeChecksum(query, value) ? value : "unavailable";
}

function computeChecksum(query: ValueQuery, value: Uint8Array): number {
  return crc32(value, crc32(encodeValueRequest(query)));
}
