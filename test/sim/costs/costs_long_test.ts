// Tests that no operation has become cheaper or dearer without a change of the recorded table.

import { assertEquals } from "@std/assert";
import { measureCosts } from "./measure.ts";
import { listChanges, parseTable, TABLE_FILE } from "./table.ts";

Deno.test("every cost is close to the recorded one", async () => {
  const changes = listChanges(parseTable(Deno.readTextFileSync(TABLE_FILE)), await measureCosts());
  assertEquals(changes, [], "if these changes are intended, run `deno task build:costs`");
});
