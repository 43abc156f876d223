// Tests of the parsing of control messages.

import { assertEquals } from "@std/assert";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import { decodeControl } from "../../../src/node/cluster/control_messages.ts";

Deno.test("only a JSON object in UTF-8 is a control message", () => {
  assertEquals(decodeControl(utf8Bytes('{"ask":"map"}')), { ask: "map" });
  for (const text of ["null", "7", "{", ""]) {
    assertEquals(decodeControl(utf8Bytes(text)), undefined);
  }
  assertEquals(decodeControl(Uint8Array.of(0xff)), undefined);
});
