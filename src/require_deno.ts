// Exits if Deno is too old. Entry points import this module first, so that it runs before any
// module that needs a newer API.

import { checkDenoVersion } from "./base/deno_version.ts";

/** `EX_CONFIG` of sysexits.h, after which the systemd unit does not restart a node. */
const EXIT_UNSUPPORTED = 78;

/** Exits if Deno is too old for Pontoon, or with `usesTls` for a node that serves TLS. */
export function requireDeno(usesTls = false): void {
  const problem = checkDenoVersion(Deno.version.deno, usesTls);
  if (problem === undefined) return;
  console.error(`pontoon: ${problem}`);
  Deno.exit(EXIT_UNSUPPORTED);
}

requireDeno();
