// Mutants of request batching (`POST /calls`) in the SDK and the server.

import { killedBy, type Mutant } from "../types.ts";

const sdk = killedBy("test/client/together_test.ts");
const calls = killedBy("test/client/calls_test.ts");
const parts = killedBy("test/client/parts_test.ts");
const http = killedBy("test/http/calls_test.ts");
const access = killedBy("test/http/access/access_test.ts");

export const CALL_MUTANTS: readonly Mutant[] = [
  {
    name: "lost-line-called-undone",
    breaks: "a write that may have taken effect is of unknown outcome",
    seenIn: "taking what has no answer for what was never sent",
    recipe: sdk("deadline"),
    file: "src/client/calls/gather.ts",
    target: "const isUnsent = this.line === undefined && ",
    replacement: "const isUnsent = ",
  },
  {
    name: "retry-under-another-place",
    breaks: "a retried write takes effect once",
    seenIn: "places in the session given to lines instead of writes",
    recipe: sdk("lost"),
    file: "src/client/calls/sender.ts",
    target: "const place = ticket && session.place(ticket);",
    replacement: `const again = ticket?.map(({ partition }) => partition) ?? [];
      const place = ticket && session.place(session.tryOpen(...again) ?? ticket);`,
  },
  {
    name: "retry-by-the-newest-map",
    breaks: "a retry is the same request, whatever the cluster has learnt meanwhile",
    seenIn: "a write that was done while the level was raised, and 422 for its retry",
    recipe: sdk("now"),
    file: "src/client/calls/caller.ts",
    target: "      isQuick,\n",
    replacement: `
      get isQuick() {
        return routing.takesCalls;
      },
`,
  },
  {
    name: "open-writes-acknowledged",
    breaks: "at most once",
    seenIn: "a client that acknowledges all that it has sent before",
    recipe: parts("acknowledges"),
    file: "src/client/calls/session.ts",
    target: "return [sequence, acknowledged - 1];",
    replacement: "return [sequence, Math.max(acknowledged, sequence) - 1];",
  },
  {
    name: "doubt-forgotten",
    breaks: "a call is of unknown outcome if any of its attempts was",
    seenIn: "a write that was done and is called undone",
    recipe: calls("connection"),
    file: "src/client/calls/caller.ts",
    target: "if (isWrite(request) && !isUnsent) call.outcome.recordEffect();",
    replacement: "",
  },
  {
    name: "answers-by-their-order",
    breaks: "a call gets its own answer",
    seenIn: "answers that leave as they are decided",
    recipe: sdk("neither"),
    file: "src/client/calls/gather.ts",
    target: "const parts = answers[i] as AnswerParts;",
    replacement: "const parts = [i, ...answers[i].slice(1)] as unknown as AnswerParts;",
  },
  {
    name: "fingerprint-of-the-way",
    breaks: "a retry is the same request, whichever way it takes",
    seenIn: "a write that was done, and 422 for its retry",
    recipe: http("remembered"),
    file: "src/http/calls/key_call.ts",
    target: "quickFingerprint(digest, putIdentity(command), command.value)",
    replacement:
      'quickFingerprint(digest, { ...putIdentity(command), route: "/calls" }, command.value)',
  },
  {
    name: "lines-before-their-level",
    breaks: "a node that takes no lines, or other fingerprints, gets none",
    seenIn: "a retry at a node of the release before, which can't tell it from another request",
    recipe: sdk("everywhere"),
    file: "src/client/calls/routing.ts",
    target: "return this.#level >= Level.Calls;",
    replacement: "return this.#level >= Level.Leases;",
  },
  {
    name: "line-for-all-roles",
    breaks: "a token allows what its roles and prefixes say, whatever a call travels with",
    seenIn: "a door that admits the line, not its calls",
    recipe: access("travel"),
    file: "src/http/access/access_control.ts",
    target: "{ principal, scope, isFree, countMalformed, address }",
    replacement: "{ principal, isFree: isFree && (() => true), address }",
  },
  {
    name: "line-counted-once",
    breaks: "a token's rate counts each call",
    seenIn: "a door that admits the line, not its calls",
    recipe: access("travel"),
    file: "src/http/access/access_control.ts",
    target: "isUncounted(principal)",
    replacement: "(isUncounted(principal) || true)",
  },
  {
    name: "token-of-the-first-line",
    breaks: "a token that is withdrawn allows nothing more",
    seenIn: "a request that stays open for days",
    recipe: access("stays"),
    file: "src/http/access/access_control.ts",
    target: `return (role, key) => {
      const principal = policy.tokens()?.find(authorization, digest);`,
    replacement: `const principal = policy.tokens()?.find(authorization, digest);
    return (role, key) => {`,
  },
  {
    name: "abort-ends-the-line",
    breaks: "an abort ends its own call",
    seenIn: "one signal for the request that carries a line",
    recipe: sdk("deadline"),
    file: "src/client/calls/gather.ts",
    target: "if (--this.#open > 0) return;",
    replacement: `if (--this.#open > 0) {
      for (const one of this.calls) one.fail(new DOMException("Aborted", "AbortError"));
    }`,
  },
  {
    name: "line-answered-whole",
    breaks: "decided answers wait for no slow one",
    seenIn: "lines that are answered at once",
    recipe: http("decided"),
    file: "src/http/calls/line.ts",
    target: "if (this.#timer !== undefined) return;",
    replacement: "if (this.#timer !== undefined || this.#open > 0) return;",
  },
];
