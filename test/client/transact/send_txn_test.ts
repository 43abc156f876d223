// Tests one request of a transaction: its retries and its dependence on the feature level.

import { assertEquals, assertRejects } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { TRANSACT_ITEMS_MAX_RELEASED } from "../../../src/client/limits.ts";
import { sendTxn } from "../../../src/client/transact/send_txn.ts";
import type { TxnDocument } from "../../../src/client/txn.ts";
import { sdkError } from "../stubs.ts";
import { numbered, remaining, scripted } from "./support.ts";

const GET = { op: "get", key: "k" };
const RANGE = { start: "a", end: "b", others: false };

Deno.test("a commit that is too large is retried only while expired keys are the cause", async () => {
  const compares = [{ start: "a", end: "b", others: false }] as const;
  const commit = { if: compares, then: [{ op: "delete", key: "k" }] } as const;
  const large = sdkError("txn-too-large");
  const cases: [TxnDocument, object[], string][] = [
    [commit, [large, large], "commit check pause check commit: true"],
    [commit, [large, {}, large], "commit check commit: txn-too-large"],
    [commit, [large, { succeeded: false }], "commit check: false"],
    [commit, [large, sdkError("odd")], "commit check: odd"],
    [commit, [sdkError("txn-too-large", { outcome: "unknown" })], "commit: txn-too-large"],
    [{ if: compares }, [sdkError("read-too-large")], "check check: true"],
    [{ then: commit.then }, [large], "commit: txn-too-large"],
  ];
  for (const [document, steps, expected] of cases) {
    const { caller, sent } = scripted(steps);
    const result = await sendTxn(caller, document, remaining)
      .then(({ succeeded }) => succeeded, ({ code }) => code);
    const kinds = sent.map((one) => typeof one === "string" ? one : one.then ? "commit" : "check");
    assertEquals(`${kinds.join(" ")}: ${result}`, expected);
  }
});

Deno.test("a malformed request is blamed on the feature level only if it needs a newer one", async () => {
  const comparing = (count: number) => ({
    if: numbered(count).map((key) => ({ key, revision: 0 })),
  });
  const leased = { if: [{ key: "k", lease: 1 }] };
  const cases: [TxnDocument, number, string][] = [
    [comparing(TRANSACT_ITEMS_MAX_RELEASED), Level.First, "invalid-body"],
    [comparing(TRANSACT_ITEMS_MAX_RELEASED + 1), Level.First, "more than 128 keys"],
    [leased, Level.RangeComparisons - 1, "use a lease as a guard"],
    [leased, Level.RangeComparisons, "invalid-body"],
  ];
  for (const [document, level, message] of cases) {
    const { caller } = scripted([sdkError("invalid-body")], level);
    await assertRejects(() => sendTxn(caller, document, remaining), PontoonError, message);
  }
});

Deno.test("a read is unlogged from the level of range comparisons, and a write never", async () => {
  const rows = [
    [{ then: [GET] }, Level.RangeComparisons, true],
    [{ if: [RANGE] }, Level.RangeComparisons, true],
    [{ then: [GET] }, Level.RangeComparisons - 1, undefined],
    [{ then: [GET, { op: "delete", key: "k" }] }, Level.RangeComparisons, undefined],
  ];
  for (const [document, level, unlogged] of rows) {
    const { caller, requests } = scripted([], level);
    await sendTxn(caller, document, remaining);
    assertEquals([requests[0].unlogged, requests[0].timeoutMs], [unlogged, 9000]);
  }
});

Deno.test("an old cluster's rejection names the missing feature and keeps its cause", async () => {
  const rows = [
    [{ if: [RANGE] }, "list keys"],
    [{ then: numbered(129).map(() => GET) }, "more than 128 keys"],
  ];
  for (const [document, feature] of rows) {
    const cause = sdkError("invalid-body", { outcome: "unknown" });
    const { caller } = scripted([cause], 3);
    const error = await assertRejects(
      () => sendTxn(caller, document, remaining),
      PontoonError,
      feature,
    );
    assertEquals([error.code, error.outcome, error.cause], ["feature-level", "unknown", cause]);
  }
});
