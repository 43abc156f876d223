// Tests of the JUnit report and the GitHub job summary.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { junitXml, summaryTable } from "../../chaos/report/ci.ts";

const runs = [[true, ""], [false, "a <b> & \0 | c"], ["unknown", "nothing\nbit"]].map(
  ([valid, reason], i) => ({
    dir: `reports/${i}`,
    results: {
      name: `run ${i}`,
      valid,
      reason,
      elapsedMs: 1500,
      command: "deno task chaos",
      options: { workload: "register" },
    },
  }),
);

Deno.test("JUnit XML distinguishes violations from inconclusive runs and escapes system output", () => {
  const text = junitXml(runs as never);
  assertStringIncludes(text, 'tests="3" failures="1" errors="1"');
  assertStringIncludes(text, '<failure message="a &lt;b> &amp;  | c">');
  assertEquals(text.match(/<testcase /g)!.length, 3);
});

Deno.test("the summary has one row per run", () => {
  const lines = summaryTable(runs as never).trimEnd().split("\n");
  assertEquals(lines.length, 5);
  assertStringIncludes(lines[3]!, "violation | `a <b> & \\u0000 \\| c` |");
});

Deno.test("the summary shows a system's Markdown and control characters as text", () => {
  const reason = "`![x](http://example.test/x) @team\x9b \\| <img>\n# heading";
  const results = { name: "*run*", valid: false, reason, command: "chaos\n| forged |" };
  const rows = summaryTable([{ dir: "d", results }] as never).trimEnd().split("\n").slice(2);
  assertEquals(rows, [
    "| `*run*` | violation | `'![x](http://example.test/x) @team\\u009b \\ \\| <img> # heading` | " +
    "`chaos \\| forged \\|` |",
  ]);
});
