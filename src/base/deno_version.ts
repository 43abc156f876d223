// Decides which Deno versions can run Pontoon.

import { isOlderVersion } from "./version.ts";

/** The version that Pontoon is tested with. Earlier ones can confuse field names in `JSON.parse`. */
export const DENO_VERSION = "2.9.11";

/** Returns an error message if Deno `version` is too old, and undefined otherwise. */
export function checkDenoVersion(version: string): string | undefined {
  if (!isOlderVersion(version, DENO_VERSION)) return undefined;
  return `Deno ${DENO_VERSION} or later is required, but this is Deno ${version}. ` +
    `Run "deno upgrade", or replace "deno" with "npx -y deno@${DENO_VERSION}"`;
}
