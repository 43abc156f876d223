// Codec for the identity of a request in a log entry. `envelope.ts` has the layout.

import { assert } from "../../base/assert.ts";
import { type BytesReader, type BytesWriter, CodecError } from "../../base/codec.ts";
import { IDEMPOTENCY_KEY_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { readOwner, writeOwner } from "../owners.ts";
import type { Idempotency } from "../types.ts";
import { checkLength, readRequestId, writeRequestId } from "./fields.ts";

/** Amount added to the idempotency kind if an owner follows. */
const WITH_OWNER = 2;
/** Amount added to the kind of a key that `isNamed`. */
const NAMED = 4;
/** Size of a request fingerprint. */
export const FINGERPRINT_SIZE_BYTES = 16;

export function idempotencyKindOf(idempotency: Idempotency | undefined): number {
  if (idempotency === undefined) return 0;
  const kind = idempotency.kind === "session" ? 2 : idempotency.isNamed ? 1 + NAMED : 1;
  return kind + (idempotency.owner ? WITH_OWNER : 0);
}

export function writeIdempotency(writer: BytesWriter, idempotency: Idempotency): void {
  assert(
    idempotency.fingerprint.length === FINGERPRINT_SIZE_BYTES,
    "a fingerprint must have 16 bytes",
  );
  writer.raw(idempotency.fingerprint);
  if (idempotency.kind === "key") {
    checkLength("idempotency key", idempotency.key.length, IDEMPOTENCY_KEY_SIZE_BYTES_MAX);
    writer.u8(idempotency.key.length).latin1(idempotency.key);
  } else writeRequestId(writer, idempotency);
  if (idempotency.owner) writeOwner(writer, idempotency.owner);
}

export function readIdempotency(reader: BytesReader, kind: number): Idempotency | undefined {
  if (kind === 0) return undefined;
  if (kind === 1 + NAMED || kind === 1 + NAMED + WITH_OWNER) {
    return { ...readIdempotency(reader, kind - NAMED), isNamed: true } as Idempotency;
  }
  if (kind === 1 + WITH_OWNER || kind === 2 + WITH_OWNER) {
    const idempotency = readIdempotency(reader, kind - WITH_OWNER)!;
    const owner = readOwner(reader);
    if (owner === "") throw new CodecError("Cannot read idempotency: its owner is empty");
    return { ...idempotency, owner };
  }
  const fingerprint = reader.raw(FINGERPRINT_SIZE_BYTES);
  if (kind === 1) return { kind: "key", fingerprint, key: reader.latin1(reader.u8()) };
  if (kind !== 2) throw new CodecError(`Cannot read idempotency kind ${kind}`);
  return { kind: "session", fingerprint, ...readRequestId(reader) };
}
