// Copies the distant round trips from the table of costs into the manual.

import { ROUND_TRIPS, type Row } from "./table.ts";

export const ROUND_TRIPS_PAGE: URL = new URL(
  "../../../docs/internals/round-trips.md",
  import.meta.url,
);

const HEADERS = ["Operation", "Read replica", "Leader's region", "Other region"];
const SECTION = /(?<=<!-- generated:round-trips -->\n\n)[^]*?(?=\n\n<!-- \/generated -->)/;

/** Returns the page with the round trips of `rows`, padded as `deno fmt` pads a table. */
export function fillRoundTripsPage(page: string, rows: readonly Row[]): string {
  const body = rows.filter(({ section }) => section === ROUND_TRIPS)
    .map(({ name, costs }) => [name, ...costs.map(({ trips }) => String(Math.round(trips)))]);
  const widths = HEADERS.map((_, i) => Math.max(...[HEADERS, ...body].map((row) => row[i].length)));
  const lines = [HEADERS, widths.map((width) => "-".repeat(width)), ...body]
    .map((cells) => `| ${cells.map((cell, i) => cell.padEnd(widths[i])).join(" | ")} |`);
  if (!SECTION.test(page)) {
    throw new Error("Cannot fill the page of round trips: its markers are missing");
  }
  return page.replace(SECTION, lines.join("\n"));
}
