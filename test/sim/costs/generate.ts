// Rewrites the table of costs and the manual's round trips, and prints the values that have
// changed: `deno task build:costs`.

import { EDGE_PAGE, fillEdgePage } from "./edge_page.ts";
import { measureCosts } from "./measure.ts";
import { formatTable, listChanges, parseTable, TABLE_FILE } from "./table.ts";

const rows = await measureCosts();
for (const change of listChanges(parseTable(Deno.readTextFileSync(TABLE_FILE)), rows)) {
  console.log(change);
}
const table = formatTable(rows);
Deno.writeTextFileSync(TABLE_FILE, table);
Deno.writeTextFileSync(
  EDGE_PAGE,
  fillEdgePage(Deno.readTextFileSync(EDGE_PAGE), parseTable(table)),
);
