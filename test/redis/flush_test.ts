// Tests the paged deletion of a partition's keys.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { TXN_OPERATIONS_MAX_FORMAT_1 } from "../../src/base/limits.ts";
import { RequestOutcome } from "../../src/node/request_outcome.ts";
import { flushPartition } from "../../src/redis/flush.ts";
import { failureOf, FakeNode } from "../http/fake_node.ts";
import { asyncSpy, numbered, put, record } from "./doubles.ts";

async function flush(service) {
  const outcome = new RequestOutcome();
  const failure = await flushPartition(
    service,
    7,
    [{ start: "a", end: "m" }, { start: "x" }],
    {},
    outcome,
  );
  return [failure, outcome.isNone];
}

Deno.test("each range is deleted in pages as large as the feature level allows", async () => {
  const count = TXN_OPERATIONS_MAX_FORMAT_1 + 1;
  for (
    const [level, sizes] of [[Level.ExtendedTxn - 1, [count - 1, 1]], [Level.ExtendedTxn, [count]]]
  ) {
    const service = Object.assign(new FakeNode(), { level });
    for (const key of [...numbered(count), "other"]) service.applyAlone(put({ key }));
    assertEquals([await flush(service), service.writes.map(({ command }) => command.then.length)], [
      [undefined, false],
      sizes,
    ]);
    assert(service.store.get("other"));
  }
});

Deno.test("a failure stops a flush, which may have had an effect only if a write may have", async () => {
  const [rejected, unknown] = [failureOf("timeout"), failureOf("timeout", "unknown")];
  const page = { ok: true, records: [record("k")] };
  for (
    const [found, written, expected] of [[rejected, undefined, [rejected, true]], [page, rejected, [
      rejected,
      true,
    ]], [page, unknown, [unknown, false]]]
  ) {
    assertEquals(
      await flush({
        levelOf: () => Level.First,
        scanPage: asyncSpy(found),
        write: asyncSpy(written),
      }),
      expected,
    );
  }
});
