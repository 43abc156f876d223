// Tests the validation of several connections' read sets with one request.

import { assertEquals } from "@std/assert";
import { ValidationBatcher } from "../../../src/redis/keyspace/validation_batcher.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("each read set gets its own verdict, and unchanged ones share a request", async () => {
  let requestCount = 0;
  // The key "absent" was created and deleted at index 5.
  const batcher = new ValidationBatcher(new VirtualClock({ runsDeferred: true }), (seen) => {
    requestCount++;
    const unchanged = seen.appliedIndex >= 5 || seen.keys.every(({ key }) => key !== "absent");
    return Promise.resolve({ ok: true, unchanged });
  });
  const validate = (...reads) =>
    Promise.all(
      reads.map(async ([key, appliedIndex]) =>
        (await batcher.validate({ appliedIndex, keys: [{ key, revision: 0 }] })).unchanged
      ),
    );
  assertEquals([await validate(["a", 6], ["absent", 5]), requestCount], [[true, true], 1]);
  assertEquals(await validate(["absent", 9], ["absent", 4], ["a", 1]), [true, false, true]);
});
