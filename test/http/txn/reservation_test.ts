// Tests the reservation fields of a transaction, and the request that reserves their keys.

import { assertEquals } from "@std/assert";
import { TXN_RANGE_COMPARES_MAX } from "../../../src/base/limits.ts";
import {
  checkReservationFields,
  formatReservation,
  parseReservation,
  reserve,
} from "../../../src/http/txn/reservation.ts";
import { assertRows, createService, FORWARD, rejected } from "../unit_fixtures.ts";

const GRANTED = { ok: true, id: 7, partitions: [1] };

Deno.test("the name of a reservation lists its ID and its partitions", () => {
  assertEquals(formatReservation({ id: 7, partitions: [1, 12] }), "7-1-12");
  assertEquals(parseReservation("7-1-12"), { id: 7, partitions: [1, 12] });
});

Deno.test("a request that reserves only reads, and has a bounded number of ranges", () => {
  const ranges = (field, excess) => Array(TXN_RANGE_COMPARES_MAX + excess).fill({ [field]: "b" });
  const tooMany = rejected("invalid-body", "at most 32 ranges");
  return assertRows((fields) => checkReservationFields({ then: [], else: [], ...fields }), [
    [{ reservation: "7-1", release: true, then: [{ op: "put" }] }, undefined],
    [{ release: true }, rejected("invalid-body", '"release" requires')],
    [{ reserve: [{ key: "a" }, ...ranges("end", 0)], then: [{ op: "get" }] }, undefined],
    [{ reserve: ranges("end", 1) }, tooMany],
    [{ reserve: ranges("end64", 1) }, tooMany],
    ...[
      { then: [{ op: "put" }] },
      { else: [{ op: "put" }] },
      { reservation: "7-1" },
      { snapshot: "s" },
    ].map((more) => [{ reserve: [], ...more }, rejected("invalid-body", "can only read")]),
  ]);
});

Deno.test("keys and ranges are reserved for writing unless they are shared", () =>
  assertRows(async (item) => {
    const service = createService({ reserve: () => GRANTED });
    await reserve(service, [item], FORWARD);
    const [[, { accesses }, options]] = service.calls;
    assertEquals(options, { ...FORWARD, timeoutMs: 0.75 * FORWARD.timeoutMs });
    return accesses[0];
  }, [
    [{ key: "a" }, { start: "a", isRange: false, writes: true }],
    [{ key64: "YQ", shared: true }, { start: "a", isRange: false, writes: false }],
    [
      { start: "a", end: "b", shared: false },
      { start: "a", end: "b", isRange: true, writes: true },
    ],
    [{ start: "a", end: "a" }, rejected("invalid-body", "below its end")],
  ]));
