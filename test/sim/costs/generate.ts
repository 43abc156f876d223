// Rewrites the table of costs and the manual's round trips, and prints the values that have
// changed: `deno task build:costs`.

import { fillRoundTripsPage, ROUND_TRIPS_PAGE } from "./round_trips_page.ts";
import { measureCosts } from "./measure.ts";
import { formatTable, listChanges, parseTable, TABLE_FILE } from "./table.ts";

const rows = await measureCosts();
for (const change of listChanges(parseTable(Deno.readTextFileSync(TABLE_FILE)), rows)) {
  console.log(change);
}
const table = formatTable(rows);
Deno.writeTextFileSync(TABLE_FILE, table);
Deno.writeTextFileSync(
  ROUND_TRIPS_PAGE,
  fillRoundTripsPage(Deno.readTextFileSync(ROUND_TRIPS_PAGE), parseTable(table)),
);
