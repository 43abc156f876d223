// Tests the deletion of a partition's keys for a flush.

import { assertEquals } from "@std/assert";
import { RequestOutcome } from "../../src/node/api/request_outcome.ts";
import { Flusher } from "../../src/redis/flush.ts";
import { failureOf } from "../http/fake_node.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { asyncSpy, record } from "./doubles.ts";

async function flush(service, isAbandoned = () => false) {
  const outcome = new RequestOutcome();
  const run = { service, options: {}, outcome, onWrite: () => {}, isAbandoned };
  const failure = await new Flusher(new SeededRandom(1)).run(run, [{ partition: 7, start: "a" }]);
  return [failure, outcome.isNone];
}

Deno.test("a failure stops a flush, which may have had an effect only if a write may have", async () => {
  const [rejected, unknown] = [failureOf("timeout"), failureOf("timeout", "unknown")];
  const page = { ok: true, records: [record("k")] };
  for (
    const [found, written, expected] of [
      [rejected, undefined, [rejected, true]],
      [page, rejected, [
        rejected,
        true,
      ]],
      [page, unknown, [unknown, false]],
    ]
  ) {
    assertEquals(
      await flush({
        scanPage: asyncSpy(found),
        clear: asyncSpy({ ok: true, applied: { result: { kind: "idempotency-table-full" } } }),
        write: asyncSpy(written),
      }),
      expected,
    );
  }
});

Deno.test("a flush waits for its deletion until that ends, or stays at one locked key", async () => {
  const running = failureOf("timeout", "unknown");
  const [atA, atB] = ["a", "b"].map((key) => ({ ...running, keys: [key] }));
  const cleared = { ok: true, applied: { result: { kind: "cleared" } } };
  const lost = failureOf("no-leader");
  for (
    const [responses, expected] of [
      [[running, failureOf("unavailable"), atA, atB, running, cleared], undefined],
      [[running, atA, atA, cleared], atA],
      [[running, lost, cleared], lost],
      [[{ ok: true, applied: { result: { kind: "idempotency-table-full" } } }], undefined],
    ]
  ) {
    const service = {
      scanPage: asyncSpy({ ok: true, records: [record("k")] }),
      write: asyncSpy({ ok: true, applied: {} }),
      clear: () => Promise.resolve(responses.shift()),
    };
    assertEquals(await flush(service), [expected, false]);
  }
});

Deno.test("a flush stops waiting when its client has left", async () => {
  const responses = [failureOf("timeout", "unknown"), failureOf("no-leader")];
  let sentCount = 0;
  const service = {
    scanPage: asyncSpy({ ok: true, records: [record("k")] }),
    clear: () => Promise.resolve(responses[sentCount++]),
  };
  assertEquals(await flush(service, () => true), [responses[0], false]);
});
