// Tests the codec for the identity of a request.

import { assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../../src/base/assert.ts";
import { CodecError } from "../../../src/base/codec.ts";
import { IDEMPOTENCY_KEY_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import {
  idempotencyKindOf,
  readIdempotency,
  writeIdempotency,
} from "../../../src/store/entries/idempotency_codec.ts";
import { encoded, readerOf } from "../builders.ts";
import { bareKey, inSession } from "../support.ts";

const OWNER = "12345678";
const write = (identity) => encoded((writer) => writeIdempotency(writer, identity));

Deno.test("keys and sessions survive encoding, with and without an owner", () => {
  const anonymous = [bareKey("k".repeat(IDEMPOTENCY_KEY_SIZE_BYTES_MAX)), inSession(1, 3, 2)];
  const identities = [...anonymous, ...anonymous.map((one) => ({ ...one, owner: OWNER }))];
  assertEquals([undefined, ...identities].map(idempotencyKindOf), [0, 1, 2, 3, 4]);
  for (const [i, identity] of identities.entries()) {
    assertEquals(readIdempotency(readerOf(write(identity)), i + 1), identity);
  }
});

Deno.test("an identity with a malformed field cannot be encoded", () => {
  const tooLong = "k".repeat(IDEMPOTENCY_KEY_SIZE_BYTES_MAX + 1);
  assertThrows(() => write(bareKey(tooLong)), CodecError, "idempotency key");
  assertThrows(() => write({ ...bareKey("k"), owner: "short" }), CodecError, "owner of 5 bytes");
  assertThrows(() => write({ ...bareKey("k"), fingerprint: new Uint8Array(15) }), InvariantError);
  for (const sessionId of ["00", "z".repeat(32)]) {
    assertThrows(() => write({ ...inSession(1, 1), sessionId }), InvariantError);
  }
});

Deno.test("an unknown kind, and an owner that is empty or too short, cannot be read", () => {
  const read = (kind, ...owner) => () =>
    readIdempotency(readerOf([...write(bareKey("k")), ...owner]), kind);
  assertThrows(read(6), CodecError, "kind 6");
  assertThrows(read(3, 0), CodecError, "owner is empty");
  assertThrows(read(3, 1, 65), CodecError, "owner of 1 bytes");
});
