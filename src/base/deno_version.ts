// Decides which Deno versions can run Pontoon: the current minor version and the two before it.

/**
 * Earlier patches of 2.7 lack parts of `node:tls`. A TLS node cannot listen on 2.7.11, and on 2.7.13
 * it accepts a peer without a certificate.
 */
export const DENO_VERSION_MIN = "2.7.14";

const parseVersion = (version: string) => version.split(".", 3).map((part) => parseInt(part));

/** Returns an error message if Deno `version` is too old, and undefined otherwise. */
export function checkDenoVersion(version: string): string | undefined {
  const parts = parseVersion(version);
  const differences = parseVersion(DENO_VERSION_MIN).map((least, i) => parts[i] - least);
  if ((differences.find((difference) => difference !== 0) ?? 0) >= 0) return undefined;
  return `Deno ${DENO_VERSION_MIN} or later is required, but this is Deno ${version}. ` +
    'Run "deno upgrade", or replace "deno" with "npx -y deno@2.9.6"';
}
