// Atomicity workload: transactions that write values no read may ever return, then fail by
// incrementing a non-numeric string. They are never recorded in the history, so the checker rejects
// any read that sees their writes.

import type { HttpCall } from "./http_client.ts";
import type { SeededRandom } from "../world/random.ts";
import type { HttpResponse } from "./workload.ts";

/** Returns a transaction that fails at its last operation. */
export function buildFailingTransaction(keys: readonly string[], random: SeededRandom): HttpCall {
  const written = random.pick(keys);
  const body = JSON.stringify({
    then: [
      { op: "put", key: written, value: "undone" },
      random.chance(0.5) ? { op: "delete", key: random.pick(keys) } : { op: "get", key: written },
      { op: "put", key: written, value: "undone, too" },
      { op: "increment", key: written },
    ],
    ...(random.chance(0.5) ? { onFailure: "undo" } : {}),
  });
  const headers = { "content-type": "application/json", "content-length": String(body.length) };
  return { method: "POST", path: "/txn", headers, body };
}

/** Describes the violation if the response is not the expected failure, or returns undefined. */
export function checkFailingTransaction({ status, body }: HttpResponse): string | undefined {
  if (status === 409 && /"code":"(?:not-a-number|feature-level)"/.test(body)) return undefined;
  return `a transaction that must fail returned ${status}: ${body}`;
}
