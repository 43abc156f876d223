// Rewrites the table of costs, and prints the figures that have moved: `deno task build:costs`.

import { measureCosts } from "./measure.ts";
import { formatTable, listChanges, parseTable, TABLE_FILE } from "./table.ts";

const rows = await measureCosts();
for (const change of listChanges(parseTable(Deno.readTextFileSync(TABLE_FILE)), rows)) {
  console.log(change);
}
Deno.writeTextFileSync(TABLE_FILE, formatTable(rows));
