// Runs a cluster at ten times the usual size: 10,000 watches, a million expiries, and the backup
// tools on three million keys. It exits with 1 if an event is missed or a tool scales badly.
//
//   deno task bench large [watches|expiry|tools …] [--scale 1]
//
// `--scale` multiplies the numbers of watches and keys, and the duration of the watches.

import { measureExpiry } from "./large/expiry.ts";
import { measureTools } from "./large/tools.ts";
import { measureWatches } from "./large/watches.ts";
import { partsAndFlags } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";

const PARTS = { watches: measureWatches, expiry: measureExpiry, tools: measureTools };

const { parts, scale } = partsAndFlags(
  `usage: deno task bench large [${Object.keys(PARTS).join("|")} …] [--scale N]`,
  Object.keys(PARTS),
  { scale: 1 },
);
for (const part of parts as readonly (keyof typeof PARTS)[]) {
  const { rows, holds } = await PARTS[part](scale);
  printTable(rows);
  writeJson(`large-${part}`, rows);
  if (!holds) Deno.exitCode = 1;
}
// Streams that a killed node has left open would keep the process alive.
Deno.exit();
