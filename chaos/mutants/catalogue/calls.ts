// Mutants of request batching (`POST /calls`) in the SDK and the server.

import { killedBy, type Mutant } from "../types.ts";

const sdk = killedBy("test/client/batching_test.ts");
const calls = killedBy("test/client/calls_test.ts");
const parts = killedBy("test/client/internals_test.ts");
const http = killedBy("test/http/calls_test.ts");
const access = killedBy("test/http/access/access_test.ts");

export const CALL_MUTANTS: readonly Mutant[] = [
  {
    name: "lost-line-called-undone",
    breaks: "a write that may have taken effect is reported as unknown",
    seenIn: "treating a request without a response as never sent",
    recipe: sdk("deadline"),
    file: "src/client/calls/batcher.ts",
    target: "const isUnsent = this.line === undefined && ",
    replacement: "const isUnsent = ",
  },
  {
    name: "retry-under-another-place",
    breaks: "a retried write takes effect once",
    seenIn: "assigning session sequence numbers per batch instead of per write",
    recipe: sdk("lost"),
    file: "src/client/calls/sender.ts",
    target: "const sequencing = ticket && session.place(ticket);",
    replacement:
      "const again = ticket?.map(({ partition }) => partition) ?? [];\n      const sequencing = ticket && session.place(session.tryOpen(...again) ?? ticket);",
  },
  {
    name: "batched-transaction-without-its-session",
    breaks: "a retried cross-partition transaction takes effect once",
    recipe: killedBy("test/sim/scenarios/txn/batched_transactions_long_test.ts")("lost"),
    file: "src/client/calls/sender.ts",
    target: "encodeCall({ ...request, headers }, ",
    replacement: "encodeCall(headers && request, ",
  },
  {
    name: "open-writes-acknowledged",
    breaks: "a write takes effect at most once",
    seenIn: "a client that acknowledges all earlier sequence numbers, even those in flight",
    recipe: parts("acknowledges"),
    file: "src/client/calls/session.ts",
    target: "return [sequence, acknowledged - 1];",
    replacement: "return [sequence, Math.max(acknowledged, sequence) - 1];",
  },
  {
    name: "doubt-forgotten",
    breaks: "a call's outcome is unknown if that of any attempt was",
    seenIn: "an applied write reported as not applied",
    recipe: calls("connection"),
    file: "src/client/calls/call_executor.ts",
    target: "if (isWrite(request) && !isUnsent) call.outcome.recordEffect();",
    replacement: "",
  },
  {
    name: "answers-by-their-order",
    breaks: "each call receives its own response",
    seenIn: "matching responses by position although they are sent in completion order",
    recipe: sdk("neither"),
    file: "src/client/calls/batcher.ts",
    target: "const parts = responses[i] as ResponseTuple;",
    replacement: "const parts = [i, ...responses[i].slice(1)] as unknown as ResponseTuple;",
  },
  {
    name: "fingerprint-of-the-way",
    breaks: "a retry is the same request, whether or not it is batched",
    seenIn: "an applied write whose retry gets 422",
    recipe: http("fingerprint"),
    file: "src/http/calls/key_fast_path.ts",
    target: "quickFingerprint(digest, putIdentity(command), command.value)",
    replacement:
      'quickFingerprint(digest, { ...putIdentity(command), route: "/calls" }, command.value)',
  },
  {
    name: "line-for-all-roles",
    breaks: "a token's roles and prefixes apply to each call in a batch",
    seenIn: "authorizing the batch instead of its calls",
    recipe: access("batched"),
    file: "src/http/access/access_control.ts",
    target: "{ ...admitted, isFree, countMalformed }",
    replacement: "{ principal, isFree: () => Boolean(isFree), countMalformed, address }",
  },
  {
    name: "line-counted-once",
    breaks: "a token's rate limit counts each call",
    seenIn: "rate-limiting the batch instead of its calls",
    recipe: access("batched"),
    file: "src/http/access/access_control.ts",
    target: "isUnlimited(principal)",
    replacement: "(isUnlimited(principal) || true)",
  },
  {
    name: "token-of-the-first-line",
    breaks: "a revoked token authorizes no further calls",
    seenIn: "a request that stays open for days",
    recipe: access("current"),
    file: "src/http/access/access_control.ts",
    target: `return (role, key) => {
      const principal = policy.tokens()?.find(authorization, digest);`,
    replacement: `const principal = policy.tokens()?.find(authorization, digest);
    return (role, key) => {`,
  },
  {
    name: "abort-ends-the-line",
    breaks: "aborting a call affects only that call",
    seenIn: "one abort signal for the request that carries a batch",
    recipe: sdk("deadline"),
    file: "src/client/calls/batcher.ts",
    target: "if (--this.#open > 0) return;",
    replacement: `if (--this.#open > 0) {
      for (const one of this.calls) one.fail(new DOMException("Aborted", "AbortError"));
    }`,
  },
  {
    name: "line-answered-whole",
    breaks: "completed calls do not wait for slow calls in their batch",
    seenIn: "responding to a batch only when all its calls have completed",
    recipe: http("completed"),
    file: "src/http/calls/call_batch.ts",
    target: "if (this.#timer !== undefined) return;",
    replacement: "if (this.#timer !== undefined || this.#open > 0) return;",
  },
];
