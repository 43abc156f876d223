// Decides which Deno versions can run Pontoon.

/** The version that Pontoon is tested with. Earlier ones can confuse field names in `JSON.parse`. */
export const DENO_VERSION = "2.9.11";

const parseVersion = (version: string) => version.split(".", 3).map((part) => parseInt(part));

/** Returns an error message if Deno `version` is too old, and undefined otherwise. */
export function checkDenoVersion(version: string): string | undefined {
  const parts = parseVersion(version);
  const differences = parseVersion(DENO_VERSION).map((least, i) => parts[i] - least);
  if ((differences.find((difference) => difference !== 0) ?? 0) >= 0) return undefined;
  return `Deno ${DENO_VERSION} or later is required, but this is Deno ${version}. ` +
    `Run "deno upgrade", or replace "deno" with "npx -y deno@${DENO_VERSION}"`;
}
