// Tests the cache of commit results and the memory budget that replicas share.

import { assertEquals } from "@std/assert";
import { COMMIT_RESULTS_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { CommitResults, CommitResultsBudget } from "../../../src/store/txn/commit_results.ts";
import { attemptOf, recordOf, settleOf, TEXT } from "../builders.ts";
import { times } from "../../support/arrays.ts";

const OVERHEAD_BYTES = 5 * 96 + 64 + "k".length + TEXT.length;
const HALF_BYTES = COMMIT_RESULTS_SIZE_BYTES_MAX / 2;

/** Observes a commit whose results count as `sizeBytes`. */
function commit(cache, number, sizeBytes = 1000) {
  const record = recordOf("k", "v".repeat(sizeBytes - OVERHEAD_BYTES));
  const result = { kind: "txn", results: [{ kind: "get", revision: 1, record }] };
  cache.observe(settleOf(number), { result, appliedIndex: number });
}

const cached = (cache) => [1, 2, 3, 4].filter((n) => cache.find(attemptOf(n))?.appliedIndex === n);

Deno.test("only commits are cached, each until its attempt is forgotten", () => {
  const cache = new CommitResults(new CommitResultsBudget());
  commit(cache, 1);
  commit(cache, 2);
  cache.observe(settleOf(3), { result: { kind: "settled" }, appliedIndex: 3 });
  const query = { kind: "ask", attempt: attemptOf(4) };
  cache.observe(query, { result: { kind: "txn", results: [] }, appliedIndex: 4 });
  assertEquals(cached(cache), [1, 2]);
  cache.observe({ kind: "forget", attempts: [attemptOf(1), attemptOf(9)] }, { result: {} });
  assertEquals(cached(cache), [2]);
});

Deno.test("a budget that is exceeded drops the oldest result of any replica", () => {
  const budget = new CommitResultsBudget();
  const [a, b] = times(2, () => new CommitResults(budget));
  commit(a, 1, HALF_BYTES);
  commit(b, 2, HALF_BYTES);
  assertEquals([cached(a), cached(b)], [[1], [2]]);
  commit(b, 3);
  assertEquals([cached(a), cached(b)], [[], [2, 3]]);
});
