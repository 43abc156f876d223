// The peer request that acquires, renews or releases a reservation (`serving/reservations.ts`).
//
//   action u8 | ID f64 | owner | access count u32 | accesses
//   access: flags u8 (1 writes, 2 is a range, 4 has an end, 8 holds expiry) | start | end, if any
//
// The owner is UTF-8 and the keys are latin1, each after its length as a u32. The response is JSON.

import { utf8Bytes, utf8TextOrUndefined } from "../../base/bytes.ts";
import { type BytesReader, BytesWriter, CodecError } from "../../base/codec.ts";
import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { Touched } from "../../store/commands/operation.ts";
import { RequestKind } from "./peer_codec.ts";

/** The actions, in the order of their codes. `reserve` and `turn` acquire. */
const ACTIONS = ["reserve", "turn", "renew", "release"] as const;
const WRITES = 1;
const IS_RANGE = 2;
const HAS_END = 4;
/** A property of the whole request. */
const HOLDS_EXPIRY = 8;
/** Estimated memory of an access in a leader's queue, apart from its keys. */
const ACCESS_OVERHEAD_BYTES = 192;

export interface ReservationRequest {
  readonly action: typeof ACTIONS[number];
  readonly id: number;
  /** The holder's token, or "" if it has none. */
  readonly owner: string;
  /** The keys and ranges to acquire in this partition. */
  readonly accesses: readonly Touched[];
  readonly holdsExpiry?: boolean | undefined;
}

export interface ReservationResponse {
  readonly ok: true;
  /** Whether the leader has the reservation after this request. */
  readonly isHeld: boolean;
  readonly appliedIndex: LogIndex;
}

/** Returns the memory that a leader needs for the accesses, which exceeds their encoded size. */
export function estimateAccessesSize(accesses: readonly Touched[]): number {
  return accesses.reduce(
    (sum, { start, end = "" }) => sum + ACCESS_OVERHEAD_BYTES + start.length + end.length,
    0,
  );
}

export function encodeReservationRequest(
  partition: PartitionId,
  { action, id, owner, accesses, holdsExpiry }: ReservationRequest,
): Uint8Array {
  const name = utf8Bytes(owner);
  const writer = new BytesWriter(128).u8(RequestKind.Reservation).u32(partition);
  writer.u8(ACTIONS.indexOf(action)).integer(id).u32(name.length).raw(name).u32(accesses.length);
  for (const { start, end, isRange, writes } of accesses) {
    const flags = (writes ? WRITES : 0) | (isRange ? IS_RANGE : 0) |
      (holdsExpiry ? HOLDS_EXPIRY : 0);
    writer.u8(flags | (end === undefined ? 0 : HAS_END));
    writer.u32(start.length).latin1(start);
    if (end !== undefined) writer.u32(end.length).latin1(end);
  }
  return writer.view();
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readReservationRequest(reader: BytesReader): ReservationRequest {
  const action = ACTIONS.at(reader.u8());
  const id = reader.integer();
  const owner = utf8TextOrUndefined(reader.raw(reader.u32()));
  if (action === undefined || owner === undefined) {
    throw new CodecError("Cannot decode a reservation request: its action or owner is invalid");
  }
  const accesses: Touched[] = [];
  let holdsExpiry = false;
  for (let left = reader.u32(); left > 0; left--) {
    const flags = reader.u8();
    holdsExpiry ||= (flags & HOLDS_EXPIRY) !== 0;
    const start = reader.latin1(reader.u32());
    const access = { start, isRange: (flags & IS_RANGE) !== 0, writes: (flags & WRITES) !== 0 };
    accesses.push(flags & HAS_END ? { ...access, end: reader.latin1(reader.u32()) } : access);
  }
  reader.end();
  return { action, id, owner, accesses, ...holdsExpiry && { holdsExpiry } };
}
