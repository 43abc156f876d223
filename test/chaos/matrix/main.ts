// `deno task chaos:matrix [--seed N] [--jobs N] [FILTER…]`: runs the cells of the matrix whose names
// contain a filter, or all. Exits with 1 if a verdict is wrong.

import { parseArgs } from "node:util";
import { CELLS, runCell } from "./matrix.ts";

const { values, positionals: filters } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: { seed: { type: "string", default: "1" }, jobs: { type: "string", default: "4" } },
});
const cells = CELLS.filter((cell) =>
  filters.length === 0 || filters.some((filter) => cell.includes(filter))
);
const waiting = cells.values();
let right = 0;
await Promise.all(Array.from({ length: Number(values.jobs) }, async () => {
  for (const cell of waiting) {
    const { isRight, line } = await runCell(cell, Number(values.seed));
    console.log(`${isRight ? "right" : "WRONG"}  ${line}`);
    right += Number(isRight);
  }
}));
console.log(`${right} of ${cells.length} verdicts are right`);
Deno.exit(right > 0 && right === cells.length ? 0 : 1);
