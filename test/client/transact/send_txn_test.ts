// Tests one request of a transaction, and its retries.

import { assertEquals } from "@std/assert";
import { sendTxn } from "../../../src/client/transact/send_txn.ts";
import type { TxnDocument } from "../../../src/client/txn.ts";
import { sdkError } from "../stubs.ts";
import { remaining, scripted } from "./support.ts";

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

Deno.test("a read is unlogged, and a write never", async () => {
  const rows = [
    [{ then: [GET] }, true],
    [{ if: [RANGE] }, true],
    [{ then: [GET, { op: "delete", key: "k" }] }, undefined],
  ];
  for (const [document, unlogged] of rows) {
    const { caller, requests } = scripted();
    await sendTxn(caller, document, remaining);
    assertEquals([requests[0].unlogged, requests[0].timeoutMs], [unlogged, 9000]);
  }
});
