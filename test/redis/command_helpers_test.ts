// Unit tests for command helpers: glob patterns, decimal arithmetic and error replies.

import { assert, assertEquals } from "@std/assert";
import { failureReply } from "../../src/redis/errors.ts";
import { decimalSum, parseDecimal } from "../../src/redis/commands/decimal.ts";
import { compileMatcher, literalPrefix } from "../../src/redis/glob.ts";

Deno.test("glob patterns match wildcards, character classes and escapes", () => {
  const cases: [string, string[], string[]][] = [
    ["*", ["", "a"], []],
    ["h?llo", ["hello", "h*llo"], ["hllo", "heello"]],
    ["h*llo", ["hllo", "heello"], ["hell"]],
    ["h[ae]llo", ["hello", "hallo"], ["hillo", "h[ae]llo"]],
    ["h[^e]llo", ["hallo", "h^llo"], ["hello"]],
    ["h[a-c]llo", ["hbllo"], ["hdllo", "h-llo"]],
    ["h[c-a]llo", ["hbllo"], ["hdllo"]],
    ["h\\*llo", ["h*llo"], ["hello"]],
    ["[\\]]", ["]"], ["\\"]],
    ["a[bc", ["ab", "ac"], ["a[bc", "a"]],
    ["*a*b*", ["xaxbx", "ab"], ["ba"]],
    ["a\\", ["a\\"], ["a"]],
  ];
  for (const [pattern, yes, no] of cases) {
    const matches = compileMatcher(pattern);
    for (const text of yes) assert(matches(text), `${pattern} matches ${text}`);
    for (const text of no) assert(!matches(text), `${pattern} does not match ${text}`);
  }
});

Deno.test("a pattern with many stars does not backtrack exponentially", () => {
  const matches = compileMatcher("a*".repeat(2000) + "b");
  const startedMs = performance.now();
  assertEquals(matches("a".repeat(20_000)), false);
  assert(performance.now() - startedMs < 2000);
});

Deno.test("the literal prefix of a pattern ends at its first wildcard", () => {
  assertEquals(["a:*", "a\\*b?", "[ab]", "abc"].map(literalPrefix), ["a:", "a*b", "", "abc"]);
});

Deno.test("decimal sums are exact to 17 places", () => {
  const cases: [string, string, string | undefined][] = [
    ["10.5", "0.1", "10.6"],
    ["10.6", "-5.6", "5"],
    ["5.0e3", "200", "5200"],
    ["0.1", "0.2", "0.3"],
    ["-.5", "+.25", "-0.25"],
    ["17179869184", "1.5", "17179869185.5"],
    ["1e-17", "1e-18", "0.00000000000000001"],
    ["inf", "1", undefined],
  ];
  for (const [a, b, sum] of cases) {
    assertEquals(decimalSum(parseDecimal(a)!, parseDecimal(b)!), sum);
  }
  for (const text of ["", " 1", "1 ", "abc", "1.2.3", ".", "e5", "0x1g", "1e5000"]) {
    assertEquals(parseDecimal(text), undefined);
  }
});

Deno.test("a write rejected for lack of memory returns Redis's OOM error", () => {
  const failure = { ok: false, code: "memory-full", outcome: "none", detail: "" } as const;
  assertEquals(
    failureReply(failure).text,
    "OOM command not allowed when used memory > 'maxmemory'.",
  );
});

Deno.test("a key that stays locked by a transaction returns TRYAGAIN", () => {
  const failure = { ok: false, code: "busy", outcome: "none", detail: "a is locked" } as const;
  assertEquals(failureReply(failure).text, "TRYAGAIN a is locked");
});
