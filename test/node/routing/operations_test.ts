// Tests of the operations that the router runs locally or forwards.

import { assertEquals } from "@std/assert";
import { unreadable } from "../../../src/node/api/errors.ts";
import { encodeBatchResponse } from "../../../src/node/peer/peer_codec.ts";
import { ChangesOperation } from "../../../src/node/routing/operations.ts";
import { OVERLOADED } from "../doubles.ts";

Deno.test("a batch response with the wrong number of results is unreadable", () => {
  const operation = new ChangesOperation(1, new Uint8Array(), 2, false);
  const decode = (response) => operation.decode(encodeBatchResponse(response));
  const batchOf = (count) => ({ ok: true, count, at: () => OVERLOADED });
  assertEquals(decode(batchOf(1)), unreadable());
  assertEquals([decode(batchOf(2)).count, decode(OVERLOADED)], [2, OVERLOADED]);
});
