import { assertEquals } from "@std/assert";
import { SIZE_LIMITS } from "../limits/names.ts";
import { SMALL_VALUES } from "../limits/ranges.ts";
import { instrument } from "./instrument.ts";
import { type Probe, PROBES } from "./probes.ts";
import * as recorder from "./recorder.ts";
import { readSources } from "./sources.ts";

const HEAD = 'import { A, B } from "../base/limits.ts";\n';

/** Runs the instrumented `body` with A = 3 and B = 5. Returns its result and what it reached. */
function run(body: string, x: number, probes: Probe[] = []): [unknown, string] {
  const sources = new Map([["src/a/f.ts", `${HEAD}function f(x) { ${body} }\n`]]);
  const { files } = instrument(sources, new Set(["A", "B"]), probes);
  const code = (files.get("src/a/f.ts") ?? sources.get("src/a/f.ts")!).replaceAll(
    /^import .*\n/gm,
    "",
  );
  recorder.takeReached();
  const result = new Function("$reach", "A", "B", `return ${code}`)(recorder, 3, 5)(x);
  return [result, recorder.takeReached().join()];
}

Deno.test("a limit is reached only when the behaviour at its bound runs", () => {
  const cases: [body: string, below: number, at: number][] = [
    ["return x > A;", 3, 4],
    ["return x <= A;", 3, 4],
    ["return x >= A;", 2, 3],
    ["return (x) < (A - 1) * 2;", 3, 4],
    ["return A < x;", 3, 4],
    ["return x !== A;", 2, 3],
    ["return x % A === 0;", 0, 3],
    ["return Math.min(x, A);", 3, 4],
    ["return Math.max(A, x);", 3, 2],
    ["let n = 0; for (let at = 0; at < x; at += A) n++; return n;", 3, 4],
  ];
  for (const [body, below, at] of cases) {
    const original = new Function("x", "A", body);
    assertEquals(run(body, below), [original(below, 3), ""], body);
    assertEquals(run(body, at), [original(at, 3), "A"], body);
  }
});

Deno.test("reading a limit, or clamping to a limit that is also compared, does not reach it", () => {
  assertEquals(run("return [A, x + A];", 9), [[3, 12], ""]);
  assertEquals(run("return x < 0 && x > A || Math.min(x, A) > B;", 9), [false, ""]);
});

Deno.test("a probe runs only at its mark, and replaces the rules for its limit", () => {
  const body = "if (x > A) {\n// Reach: A\nreturn 1; } return 2;";
  const probes = [{ name: "A", when: "x > 8" }];
  assertEquals([0, 4, 9].map((x) => run(body, x, probes)), [[2, ""], [1, ""], [1, "A"]]);
  assertEquals(instrument(new Map(), new Set(), probes).stale.length, 1);
  assertEquals(instrument(new Map([["src/f.ts", body]]), new Set(), []).stale.length, 1);
});

Deno.test("every probe matches the source, and every shrunk limit is observed", () => {
  const { observed, stale } = instrument(readSources(), new Set(SIZE_LIMITS), PROBES);
  assertEquals(stale, []);
  const unobserved = SIZE_LIMITS.filter((name) => name in SMALL_VALUES && !observed.has(name));
  assertEquals(unobserved, [], "add rows to probes.ts");
});
