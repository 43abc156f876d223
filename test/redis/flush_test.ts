// Tests the paged deletion of a partition's keys.

import { assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { RequestOutcome } from "../../src/node/api/request_outcome.ts";
import { flushPartition } from "../../src/redis/flush.ts";
import { failureOf } from "../http/fake_node.ts";
import { asyncSpy, record } from "./doubles.ts";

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
