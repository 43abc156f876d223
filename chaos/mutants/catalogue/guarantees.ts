// Bugs of earlier releases in the API's guarantees. The whole-API workload must find each of them
// with its general checks.

import type { Mutant } from "../types.ts";

const theme = "whole-api";

export const GUARANTEE_MUTANTS: readonly Mutant[] = [
  {
    name: "ttl-fixed-by-a-follower-clock",
    breaks: "a key does not expire early",
    seenIn: "a relative time that is resolved by the node that received the request",
    theme,
    file: "src/redis/scheduling/batch_commit.ts",
    target: "    const { replies, writers, operations, compares, done } = executed;\n",
    replacement:
      '        const { replies, writers, compares, done } = executed;\n        const timeMs = Math.floor(this.#options.clock.wallMs());\n        const operations = executed.operations.map((one) =>\n          "expiry" in one && one.expiry?.kind === "after"\n            ? { ...one, expiry: { kind: "at", timeMs: timeMs + one.expiry.ttlMs } as const }\n            : one\n        );\n',
  },
  {
    name: "last-attempt-decides-the-outcome",
    breaks: "a call whose outcome is none has no effect",
    seenIn: "a rejected retry that is taken as proof that the first attempt failed",
    theme,
    file: "src/client/call_outcome.ts",
    target: '    this.#value = "unknown";',
    replacement: '    this.#value = "none";',
  },
  {
    name: "partial-clear-reported-as-rejected",
    breaks: "a call whose outcome is none has no effect",
    seenIn: "a request to several partitions that reports the first error",
    theme,
    file: "src/node/api/request_outcome.ts",
    target: "    this.#hasEffect = true;",
    replacement: "    this.#hasEffect = false;",
  },
  {
    name: "error-escapes-a-false-guard",
    breaks: "a transaction has the same result with any number of partitions",
    seenIn: "a participant that reports its error before all comparisons are known",
    theme,
    file: "src/node/txn/votes.ts",
    target: '    case "vetoed":\n',
    replacement:
      '    case "vetoed":\n      if (result.veto.kind === "txn-failed") return { kind: "final", response };\n',
  },
  {
    name: "finished-scan-keeps-its-snapshot",
    breaks: "an idle cluster serves every valid request",
    seenIn: "a resource that only its timeout releases",
    theme,
    file: "src/http/scan/scan_route.ts",
    target: 'if (ending === "complete" || isOrphaned) service',
    replacement: "if (isOrphaned) service",
  },
  {
    name: "cache-misses-its-own-clear",
    breaks: "a client reads its own writes",
    theme,
    file: "src/client/clear.ts",
    target: "caller.noteAllApplied(applied, () => [toSelectedRange(range)]);",
    replacement: "void [applied, toSelectedRange];",
  },
  {
    name: "batch-reorders-reads",
    breaks: "the operations of a batch on one key take effect in order",
    theme,
    file: "src/client/batch_order.ts",
    target: "if (isRead) openReads.set(key, call);",
    replacement: "if (isRead && position < 0) openReads.set(key, call);",
  },
  {
    name: "cursor-escapes-its-range",
    breaks: "a token with prefixes sees no other keys",
    seenIn: "authorization of a request's parameters but not of its cursor",
    theme,
    file: "src/http/scan/scan_request.ts",
    target: "if (lastKey < range.start || (range.end !== undefined && lastKey >= range.end)) {",
    replacement: 'if (lastKey === "") {',
    also: {
      file: "src/auth/scope.ts",
      target: "return this.checkRole(need) ?? this.#checkRange(need, start, end);",
      replacement: `const isResumed = start.endsWith("\\0");
    return this.checkRole(need) ?? (isResumed ? undefined : this.#checkRange(need, start, end));`,
    },
  },
];
