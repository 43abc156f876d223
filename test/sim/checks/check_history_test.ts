// Tests the history and expiry checks on small constructed histories.

import { assertEquals, assertStringIncludes } from "@std/assert";
import type { KvInput, KvOutput } from "../../../checker/mod.ts";
import type { RecordedCall } from "../workloads/clients.ts";
import { checkHistory, findExpiryViolation } from "./check_history.ts";

const CALM = { lastElectionMs: 0 };

/** Builds sequential calls that each start at the given time and take 10 ms. */
function calls(
  ...steps: readonly [atMs: number, input: KvInput, output: KvOutput | null, ttlMs?: number][]
): RecordedCall[] {
  return steps.map(([callMs, input, output, ttlMs], i) => ({
    history: "kv",
    callMs,
    returnMs: output === null ? undefined : callMs + 10,
    ttlMs,
    respondedBy: undefined,
    operation: {
      process: i,
      call: 2 * i,
      return: output === null ? undefined : 2 * i + 1,
      input,
      output,
      ...(output === null ? {} : { applied: i + 1 }),
    },
  }));
}

const put = (value: string): KvInput => ({ f: "put", key: "x0", value, ttl: 1 });
const get: KvInput = { f: "get", key: "x0" };

Deno.test("judge() detects a read of a value that was never written", () => {
  const history = calls(
    [0, { f: "put", key: "k0", value: "v1" }, { status: 201, revision: 1 }],
    [100, { f: "get", key: "k0" }, { status: 200, value: "v2", revision: 2 }],
  );
  assertEquals(checkHistory(history, CALM).failure?.invariant, "linearizable");
  // A write with an unknown outcome can explain the value.
  const unknown = calls([50, { f: "put", key: "k0", value: "v2" }, null]);
  const explained = [...history, {
    ...unknown[0],
    operation: { ...unknown[0].operation, call: 1 },
  }];
  assertEquals(checkHistory(explained, CALM).failure, undefined);
});

Deno.test("judge() detects a response that is invalid for its call", () => {
  const { failure } = checkHistory(
    calls([0, { f: "delete", key: "k0" }, { status: 201, revision: 1 }]),
    CALM,
  );
  assertEquals(failure?.invariant, "answers make sense");
});

Deno.test("judge() detects applied indexes that contradict the responses", () => {
  const [first, second] = calls(
    [0, { f: "put", key: "k0", value: "v1" }, { status: 201, revision: 1 }],
    [100, { f: "get", key: "k0" }, { status: 200, value: "v1", revision: 1 }],
  );
  const swapped = [
    { ...first, operation: { ...first.operation, applied: 9 } },
    { ...second, operation: { ...second.operation, applied: 3 } },
  ];
  assertEquals(checkHistory([first, second], CALM).failure, undefined);
  assertEquals(checkHistory(swapped, CALM).failure?.invariant, "linearizable");
});

Deno.test("findExpiryFlaw() detects early expiry unless a clock was set back", () => {
  const early = calls(
    [0, put("v1"), { status: 201, revision: 1 }, 5000],
    [1000, get, { status: 404 }],
  );
  assertStringIncludes(
    findExpiryViolation(early, CALM) ?? "",
    "expired 1010 ms after a put with a TTL of 5000 ms",
  );
  const due = calls(
    [0, put("v1"), { status: 201, revision: 1 }, 5000],
    [6000, get, { status: 404 }],
  );
  assertEquals(findExpiryViolation(due, CALM), undefined);
  const doubtful = calls(
    [0, put("v1"), { status: 201, revision: 1 }, 5000],
    [100, { f: "delete", key: "x0" }, null],
    [1000, get, { status: 404 }],
  );
  assertEquals(findExpiryViolation(doubtful, CALM), undefined);
});

Deno.test("findExpiryFlaw() detects keys that outlive their TTL under a stable leader", () => {
  const late = calls(
    [0, put("v1"), { status: 201, revision: 1 }, 1000],
    [3000, get, { status: 200, value: "v1", revision: 1 }],
  );
  assertStringIncludes(findExpiryViolation(late, CALM) ?? "", "still present");
  assertEquals(findExpiryViolation(late, { ...CALM, lastElectionMs: 2500 }), undefined);
});
