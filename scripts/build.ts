// `deno task build`: bundles the node and its tools into one JavaScript file that needs only Deno.
// The build works offline once the dependencies are cached.

import { PONTOON_VERSION } from "../src/node/config.ts";
import { bundle, ROOT } from "./support/bundle.ts";

const DEFAULT_OUT = "out/pontoon.js";
const HELP = `Usage: deno task build [FILE]

Bundles the node, the CLI and the token tool into FILE [${DEFAULT_OUT}]. "deno run" can start
that file from any folder, without configuration, a cache or network access.
Exit codes: 0 built, 1 failed, 64 usage.`;
const EXIT_USAGE = 64;

/** Matches an import of anything other than a built-in `node:` module. */
const FOREIGN = /^(?:import|export)\b[^"'`;]*\bfrom\s*["'](?!node:)([^"']+)["']/m;

/**
 * Bundles Pontoon into `file`, creating its folder. Throws if bundling fails or an external import
 * remains.
 */
export async function buildPontoon(file: string): Promise<void> {
  await bundle("scripts/deploy/pontoon.ts", "--platform", "deno", "--output", file);
  const foreign = FOREIGN.exec(Deno.readTextFileSync(file));
  if (foreign !== null) throw new Error(`Cannot ship ${file}: it would import ${foreign[1]}`);
}

if (import.meta.main) {
  const [file = `${ROOT}${DEFAULT_OUT}`, ...rest] = Deno.args;
  if (rest.length > 0 || file.startsWith("-")) {
    console.log(HELP);
    Deno.exit(file === "--help" ? 0 : EXIT_USAGE);
  }
  await buildPontoon(file);
  const { size } = Deno.statSync(file);
  console.log(`${file}: Pontoon ${PONTOON_VERSION}, ${Math.round(size / 1024)} KiB`);
}
