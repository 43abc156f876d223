// Wraps a simulated client's write in a `POST /batch` with filler writes that are not recorded in
// the history. The fillers use few keys, so a batch often repeats a key and needs several log
// entries.

import type { Attempt, HttpCall } from "./http_client.ts";
import type { SeededRandom } from "../world/random.ts";
import type { HttpResponse, PlannedCall } from "./workload.ts";

const OTHERS_MAX = 12;
const OTHER_KEYS = 20;

interface Result {
  readonly status: number;
  readonly partition?: number;
  readonly applied?: number;
  readonly problem?: { readonly revision?: number };
}

/** A batch request that wraps a single call. */
export interface Batched {
  readonly call: HttpCall;
  /** Extracts the wrapped call's result from the result of the batch. */
  attemptOf(attempt: Attempt): Attempt;
}

/** Wraps `plan` in a batch, or returns undefined if a batch cannot express the call. */
export function wrapInBatch(plan: PlannedCall, random: SeededRandom): Batched | undefined {
  const { input, ttlMs, body } = plan;
  if (plan.history !== "kv" || (input.f !== "put" && input.f !== "cas" && input.f !== "delete")) {
    return undefined;
  }
  // Revision 0 never matches in an `If-Match` header, but means "key is absent" in a batch.
  if (input.ifMatch === 0) return undefined;
  const own = {
    op: input.f === "delete" ? "delete" : "put",
    key: String(input.key),
    ...(body === undefined ? {} : { value: body }),
    ...(ttlMs === undefined ? {} : { ttl: ttlMs / 1000 }),
    ...(input.ifMatch === undefined ? {} : { ifRevision: input.ifMatch }),
    ...(input.ifNoneMatch === undefined ? {} : { ifRevision: 0 }),
  };
  const operations: unknown[] = Array.from({ length: random.int(OTHERS_MAX) }, () => {
    const key = `other${random.int(OTHER_KEYS)}`;
    return random.chance(0.2) ? { op: "delete", key } : { op: "put", key, value: "o" };
  });
  const place = random.int(operations.length + 1);
  operations.splice(place, 0, own);
  const text = JSON.stringify({ operations });
  const headers = { "content-type": "application/json", "content-length": String(text.length) };
  return {
    call: { method: "POST", path: "/batch", headers, body: text },
    attemptOf: (attempt) => {
      if (attempt.kind !== "decided" || attempt.response.status !== 200) return attempt;
      return parseBatchResult(JSON.parse(attempt.response.body).results[place]);
    },
  };
}

function parseBatchResult(result: Result): Attempt {
  const { status, partition, applied, problem } = result;
  if (status === 503 || status === 429) return { kind: "none", reason: `batch: ${status}` };
  if (status === 504 || status === 500) return { kind: "unknown", reason: `batch: ${status}` };
  const headers = new Headers();
  if (partition !== undefined) headers.set("pontoon-partition", String(partition));
  if (applied !== undefined) headers.set("pontoon-applied", String(applied));
  const response: HttpResponse = { status, headers, body: JSON.stringify(problem ?? result) };
  return { kind: "decided", response };
}
