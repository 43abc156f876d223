// Tests of the wire format in which a peer supplies a value for a repair.

import { assertEquals } from "@std/assert";
import { decodeValueResponse, encodeValueResponse } from "../../../src/node/peer/value_codec.ts";

const QUERY = { partition: 3, key: "k", revision: 9 };

Deno.test("a value, its absence and its unavailability are told apart", () => {
  for (const value of [Uint8Array.of(1, 2), new Uint8Array(), "absent", "unavailable"]) {
    assertEquals(decodeValueResponse(QUERY, encodeValueResponse(QUERY, value)), value);
  }
});

Deno.test("a damaged, short or mistagged response counts as unavailable", () => {
  const bytes = encodeValueResponse(QUERY, Uint8Array.of(1, 2));
  for (const wrong of [bytes.with(-1, 3), bytes.slice(0, 4), bytes.with(0, 0x83)]) {
    assertEquals(decodeValueResponse(QUERY, wrong), "unavailable");
  }
  assertEquals(decodeValueResponse({ ...QUERY, revision: 10 }, bytes), "unavailable");
});
