// Encoding of a follower's request for the read indexes of partitions, and of the response.
//
//   request:  kind u8 | for each partition: partition u32, replica ID f64, term f64
//   response: 0 u32   | for each partition: log index f64, partition time f64
//
// An index of 0 means that the node cannot confirm the read. A failure starts with the length of
// its JSON instead of 0.

import { BytesReader, BytesWriter, CodecError, Slab } from "../../base/codec.ts";
import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { ReadVote } from "../../raft/mod.ts";
import type { PartitionTimeMs } from "../../store/types.ts";
import { readVote, RequestKind } from "./peer_codec.ts";

export interface ReadIndexQuery {
  readonly partition: PartitionId;
  readonly vote: ReadVote;
}

/** A position in the Raft log that covers every earlier commit, and the leader's current time. */
export interface ReadIndex {
  readonly index: LogIndex;
  readonly timeMs: PartitionTimeMs;
}

const writer = new BytesWriter();
const slab = new Slab();

export function encodeReadIndexRequest(queries: readonly ReadIndexQuery[]): Uint8Array {
  writer.u8(RequestKind.ReadIndexes);
  for (const { partition, vote } of queries) writer.u32(partition).f64(vote.from).f64(vote.term);
  return writer.takeInto(slab);
}

/** Decodes the body that follows the kind. Throws `CodecError`. */
export function readReadIndexRequest(reader: BytesReader): ReadIndexQuery[] {
  const queries: ReadIndexQuery[] = [];
  while (reader.remaining > 0) queries.push({ partition: reader.u32(), vote: readVote(reader) });
  return queries;
}

export function encodeReadIndexResponse(found: readonly (ReadIndex | undefined)[]): Uint8Array {
  writer.u32(0);
  for (const one of found) writer.f64(one?.index ?? 0).f64(one?.timeMs ?? 0);
  return writer.takeInto(slab);
}

/** Decodes a response. Throws `CodecError`, also for a failure. */
export function decodeReadIndexResponse(bytes: Uint8Array): (ReadIndex | undefined)[] {
  const reader = new BytesReader(bytes);
  if (reader.u32() !== 0) throw new CodecError("Cannot decode read indexes: the request failed");
  const found: (ReadIndex | undefined)[] = [];
  while (reader.remaining > 0) {
    const one = { index: reader.integer(), timeMs: reader.f64() };
    found.push(one.index === 0 ? undefined : one);
  }
  return found;
}
