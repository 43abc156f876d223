// Tests the selection of the lines that a release adds.

import { assertEquals } from "@std/assert";
import { parseAddedLines, selectAdded } from "./added_lines.ts";
import { listUnreached } from "./coverage.ts";

Deno.test("only the added lines of the data paths are listed as unreached", () => {
  const diff = [
    ["+++ b/src/store/a.ts", "@@ -1,0 +2,2 @@ f() {", "@@ -4 +6 @@", "@@ -7,2 +8,0 @@"],
    ["+++ b/src/cli/b.ts", "@@ -0,0 +1,8 @@"],
  ].flat().join("\n");
  const lines = new Map([1, 2, 3, 4, 5, 6, 7, 8].map((line) => [line, line === 4]));
  const files = new Map(["store/a", "cli/b", "store/c"].map((name) => [`src/${name}.ts`, lines]));
  assertEquals(listUnreached(selectAdded(files, parseAddedLines(diff)), "src/"), [
    "src/store/a.ts: 2-3 6",
  ]);
});
