// Reads and writes `kills.json`, which stores the schedule that last killed each mutant. The next
// run tries that schedule first.

import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import type { Kill, Kills } from "./types.ts";

const FILE = new URL("kills.json", import.meta.url);

export function readKills(): Kills {
  try {
    return JSON.parse(Deno.readTextFileSync(FILE));
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return {};
    throw cause;
  }
}

/** Adds or replaces a mutant's kill, keeping the file in catalogue order with one kill per line. */
export function storeKill(name: string, kill: Kill): void {
  const known: Record<string, Kill> = { ...readKills(), [name]: kill };
  const lines = MUTANTS.filter((mutant) => mutant.name in known)
    .map((mutant) => `"${mutant.name}":${JSON.stringify(known[mutant.name])}`);
  Deno.writeTextFileSync(FILE, `{\n${lines.join(",\n")}\n}\n`);
}
