// Tests of the JUnit report and the GitHub job summary.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { junitXml, summaryTable } from "../../chaos/report/ci.ts";

const runs = [[true, ""], [false, "a <b> & \0 | c"], ["unknown", "nothing\nbit"]].map(
  ([valid, reason], i) => ({ name: `run ${i}`, valid, reason, elapsedMs: 1500, command: "chaos" }),
);

Deno.test("JUnit XML distinguishes violations from inconclusive runs and escapes system output", () => {
  const text = junitXml(runs as never);
  assertStringIncludes(text, 'tests="3" failures="1" errors="1" time="4.500"');
  assertStringIncludes(text, '<failure message="a &lt;b&gt; &amp;  | c">');
  assertEquals(text.match(/<testcase /g)!.length, 3);
});

Deno.test("the summary has one row per run", () => {
  const lines = summaryTable(runs as never).trimEnd().split("\n");
  assertEquals(lines.length, 5);
  assertStringIncludes(lines[3]!, "violation | `a <b> & \\u0000 \\| c` |");
});

Deno.test("the summary shows a system's Markdown and control characters as text", () => {
  const reason = "`![x](http://example.test/x) @team\x9b \\| <img>\n# heading";
  const rows = summaryTable([{ name: "*run*", valid: false, reason }]).trimEnd().split("\n");
  assertEquals(rows.slice(2), [
    "| `*run*` | violation | `` `![x](http://example.test/x) @team\\u009b \\ \\| <img> # heading `` |  |",
  ]);
});

Deno.test("the summary shows a command unchanged, or not at all", () => {
  const show = (command) => summaryTable([{ name: "run", valid: true, reason: "", command }]);
  assertStringIncludes(show("chaos 'a `b` | c'"), "| `` chaos 'a `b` \\| c' `` |");
  for (const command of ["chaos 'a  b'", "chaos 'a\\|b'", "chaos 'a\n```\n| forged |'"]) {
    const fence = command.includes("```") ? "````" : "```";
    assertStringIncludes(
      show(command),
      `| below |\n\n\`run\`\n\n${fence}sh\n${command}\n${fence}\n`,
    );
  }
  assert(!show("chaos '\x1b[2J'").includes("chaos"));
});
