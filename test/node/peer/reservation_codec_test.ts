// Tests of the wire format of reservation requests.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import {
  encodeReservationRequest,
  readReservationRequest,
} from "../../../src/node/peer/reservation_codec.ts";
import { assertExactLength, openBody } from "./peer_messages.ts";

const REQUEST = {
  action: "release",
  id: 77,
  owner: "zoë",
  accesses: [
    { start: "a", isRange: false, writes: true },
    { start: "b", isRange: true, writes: false },
    { start: "c", end: "d", isRange: true, writes: true },
  ],
};

const read = (bytes) => readReservationRequest(openBody(bytes));

Deno.test("a reservation request keeps its accesses, and must have exactly its length", () => {
  assertEquals(read(encodeReservationRequest(3, REQUEST)), REQUEST);
  assertExactLength(read, encodeReservationRequest(3, REQUEST));
});

Deno.test("an unknown action, or an owner that is not UTF-8, is rejected", () => {
  const bytes = encodeReservationRequest(3, REQUEST);
  for (const wrong of [bytes.with(5, 4), bytes.with(bytes.indexOf(0x7a), 0xff)]) {
    assertThrows(() => read(wrong), CodecError, "action or owner is invalid");
  }
});
