// Checks the requests and results of `kv.atomic()`, and the session sequence numbers of
// cross-partition writes.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { PontoonError } from "../../src/client/mod.ts";
import { AtomicOperation } from "../../src/client/atomic.ts";
import { DeadlineTimer } from "../../src/client/calls/deadline_timer.ts";
import { Session } from "../../src/client/calls/session.ts";
import type { TxnDocument, TxnResult } from "../../src/client/txn.ts";

function atomic(response: TxnResult | Error) {
  const requested: TxnDocument[] = [];
  const operation = new AtomicOperation((document) => {
    requested.push(document);
    return response instanceof Error ? Promise.reject(response) : Promise.resolve(response);
  });
  return { asked: requested, operation };
}

function refused(code: string, operation: number): PontoonError {
  const problem = { code, operation };
  return new PontoonError(code, { code, outcome: "none", retryable: false, status: 409, problem });
}

Deno.test("an atomic increment sends its bounds and returns the new value", async () => {
  const { asked, operation } = atomic({
    succeeded: true,
    revision: 0,
    results: [
      { op: "number", value: "3", revision: 7 },
      { op: "put", created: true, revision: 9 },
      { op: "delete", deleted: true, revision: 7 },
    ],
  });
  const result = await operation.increment("stock", -2, { min: 0 }).set("order", 1).delete("cart")
    .commit();
  assertEquals(JSON.parse(JSON.stringify(asked[0].then))[0], {
    op: "increment",
    key: "stock",
    by: "-2",
    min: "0",
  });
  assertEquals(result, {
    ok: true,
    revision: 0,
    results: [
      { key: "stock", revision: 7, value: 3n },
      { key: "order", revision: 9 },
      { key: "cart", revision: 0 },
    ],
  });
});

Deno.test("an out-of-bounds increment returns the key, and other rejections throw", async () => {
  const order = (error: Error) =>
    atomic(error).operation.set("order", 1).increment("stock", -2, { min: 0 }).commit();
  assertEquals(await order(refused("out-of-range", 1)), {
    ok: false,
    current: [],
    outOfBounds: "stock",
  });
  await assertRejects(() => order(refused("not-a-number", 1)), PontoonError);
  assertThrows(() => atomic(new Error()).operation.increment("a", 0.5), RangeError);
});

Deno.test("a cross-partition write acknowledges the minimum over its partitions and stays open in each", () => {
  const id = "0123456789abcdef0123456789abcdef";
  const session = new Session(id, new DeadlineTimer());
  const first = session.tryOpen(1)!;
  const second = session.tryOpen(2)!;
  const both = session.tryOpen(2, 1)!;
  assertEquals(session.header(both, false), `${id};seq=3;ack=0;scope=all`);
  session.close(first);
  assertEquals(session.header(both, true), `${id};seq=3;ack=1;scope=all;quick`);
  session.close(second);
  // The open write must not be acknowledged in either partition.
  const later = session.tryOpen(1)!;
  assertEquals(session.header(later, false), `${id};seq=4;ack=2`);
  session.close(both);
  assertEquals(session.header(later, false), `${id};seq=4;ack=3`);
});
