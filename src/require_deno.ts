// Exits if Deno is too old. Entry points import this module first, so that it runs before any
// module that needs a newer API.

import { checkDenoVersion } from "./base/deno_version.ts";

/** `EX_CONFIG` of sysexits.h, after which the systemd unit does not restart a node. */
const EXIT_UNSUPPORTED = 78;

const problem = checkDenoVersion(Deno.version.deno);
if (problem !== undefined) {
  console.error(`pontoon: ${problem}`);
  Deno.exit(EXIT_UNSUPPORTED);
}
