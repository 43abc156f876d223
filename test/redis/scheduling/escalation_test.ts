// Tests what a contended command reserves.

import { assertEquals } from "@std/assert";
import { REDIS_RESERVED_ATTEMPTS_MAX } from "../../../src/base/limits.ts";
import type { Failure, NodeService, ReservationQuery } from "../../../src/node/service.ts";
import { Escalation } from "../../../src/redis/scheduling/escalation.ts";
import { failureOf } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { get } from "../doubles.ts";

function createEscalation(failure?: Failure) {
  const queries: ReservationQuery[] = [];
  let heldCount = 0;
  const service = {
    reserve(query: ReservationQuery) {
      assertEquals(heldCount, 0, "a holder never waits");
      queries.push(query);
      if (failure !== undefined) return Promise.resolve(failure);
      heldCount++;
      return Promise.resolve({ ok: true, id: 1, partitions: [7, 8], appliedIndexes: [70, 80] });
    },
    releaseReservation: () => void heldCount--,
  } as unknown as NodeService;
  const caller = {
    owner: "app",
    service: () => service,
    checkRevoked: () => undefined,
  };
  return { escalation: new Escalation(caller, new VirtualClock()), queries };
}

Deno.test("a reservation covers the keys of all attempts, and shares those that none wrote", async () => {
  const { escalation, queries } = createEscalation();
  escalation.add(["a", "b"], [{ kind: "delete", key: "a" }]);
  escalation.add(["a", "c"], [{ kind: "get", key: "c" }]);
  await escalation.reserve();
  assertEquals(queries[0].accesses, [
    { start: "a", isRange: false, writes: true },
    { start: "b", isRange: false, writes: false },
    { start: "c", isRange: false, writes: false },
  ]);
  assertEquals(escalation.indexes, new Map([[7, 70], [8, 80]]));
  escalation.release();
  assertEquals([escalation.reservation, escalation.indexes.size], [undefined, 0]);
});

Deno.test("keys that keep changing are reserved by their common prefix, unless it is empty", async () => {
  const rangeOf = (start, end) => [{ start, end, isRange: true, writes: false }];
  for (
    const [name, ranges] of [[(i) => `bucket:${i}`, rangeOf("bucket:", "bucket;")], [String, []]]
  ) {
    const { escalation, queries } = createEscalation();
    for (let i = 0; i <= REDIS_RESERVED_ATTEMPTS_MAX; i++) {
      escalation.add(["pointer", name(i)], []);
      await escalation.reserve();
    }
    assertEquals(
      queries.map(({ accesses }) => accesses.filter(({ isRange }) => isRange)),
      [...Array(REDIS_RESERVED_ATTEMPTS_MAX).fill([]), ranges],
    );
  }
});

Deno.test("a listed range replaces its keys, and is exclusive if one of them is written", async () => {
  const { escalation, queries } = createEscalation();
  const listed = [{ start: "a", end: "b" }, { start: "c", end: "d" }];
  escalation.add(["a1", "c1", "e"], [{ kind: "delete", key: "a1" }], listed);
  await escalation.reserve();
  assertEquals(queries[0].accesses.map(({ start, writes }) => `${start} ${writes}`), [
    "e false",
    "a true",
    "c false",
  ]);
});

Deno.test("a request goes on without a reservation that is refused, but not without a leader", async () => {
  const codes = ["overloaded", "forbidden", "no-leader"] as const;
  const results = codes.map((code) => createEscalation(failureOf(code)).escalation.reserve());
  assertEquals(await Promise.all(results), [undefined, undefined, failureOf("no-leader")]);
});

Deno.test("a reservation names its token, and a key that is only read by an operation is not added", async () => {
  const { escalation, queries } = createEscalation();
  escalation.add(["a"], [get("b")]);
  await escalation.reserve();
  assertEquals([escalation.reservation.owner, queries[0].accesses.length], ["app", 1]);
});
