// Tests the helpers for operations that are submitted to partitions.

import { assertEquals } from "@std/assert";
import {
  isCausedByRequest,
  payloadSizeBytes,
  retryUntilDeadline,
  toSubmitted,
} from "../../../src/node/api/submission.ts";
import { failureOf } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, get, put } from "../doubles.ts";

Deno.test("a failure is caused by its request only if it had no effect and names a limit", () => {
  const failures = [failureOf("conflict"), failureOf("conflict", "unknown"), failureOf("timeout")];
  assertEquals(failures.map(isCausedByRequest), [true, false, false]);
});

Deno.test("the payload of an operation is its value, its edits or its bytes", () => {
  const operations = [
    put(),
    { kind: "edit", edits: new Uint8Array(2) },
    { kind: "append", bytes: new Uint8Array(3) },
    get(),
  ];
  assertEquals(operations.map(payloadSizeBytes), [1, 2, 3, 0]);
});

Deno.test("a transaction that the store rejects becomes a failure with the right outcome", () => {
  for (
    const [kind, code, outcome] of [
      ["txn-too-large", "conflict", "none"],
      ["range-too-large", "conflict", "none"],
      ["idempotency-table-full", "overloaded", "none"],
      ["none", "internal", "unknown"],
    ]
  ) {
    const result = toSubmitted({ kind }, 1);
    assertEquals([result.code, result.outcome], [code, outcome]);
  }
});

Deno.test("only an unavailable partition is asked again, with the time that is left", async () => {
  const [lost, success] = [failureOf("unavailable"), { ok: true }];
  for (
    const [results, timeouts] of [
      [[lost], [30, 20, 10]],
      [[lost, success], [30, 20]],
      [[failureOf("timeout")], [30]],
      [[success], [30]],
    ]
  ) {
    const ask = asyncSpy(...results);
    assertEquals(
      await retryUntilDeadline(
        {
          clock: new VirtualClock({ runsDeferred: true, skipsUpToMs: 10 }),
          forward: "never",
          timeoutMs: 30,
        },
        ask,
      ),
      results.at(-1),
    );
    assertEquals(ask.calls.flat(), timeouts.map((timeoutMs) => ({ forward: "never", timeoutMs })));
  }
});

Deno.test("an attempt that ends at the deadline keeps its own error", async () => {
  const clock = new VirtualClock({ runsDeferred: true, skipsUpToMs: 30 });
  const held = { ...failureOf("unavailable"), message: "a cut held the write" };
  const results = [held, failureOf("timeout", "unknown")];
  const result = await retryUntilDeadline(
    { clock, forward: "never", timeoutMs: 30 },
    ({ timeoutMs }) => new Promise((end) => clock.setTimer(timeoutMs, () => end(results.shift()))),
  );
  assertEquals(result, held);
});
