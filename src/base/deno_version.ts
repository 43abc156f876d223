// Decides which Deno versions can run Pontoon: the current minor version and the two before it.

const DENO_VERSION_MIN = "2.7";
/**
 * Oldest version for a node with TLS. Earlier patches lack parts of `node:tls`: a node cannot listen
 * on 2.7.11, and on 2.7.13 it accepts a peer without a certificate.
 */
export const TLS_DENO_VERSION_MIN = "2.7.14";

const parseVersion = (version: string) => version.split(".", 3).map((part) => parseInt(part));

/** Returns an error message if Deno `version` is too old, and undefined otherwise. */
export function checkDenoVersion(version: string, usesTls = false): string | undefined {
  const oldest = usesTls ? TLS_DENO_VERSION_MIN : DENO_VERSION_MIN;
  const parts = parseVersion(version);
  const differences = parseVersion(oldest).map((least, i) => parts[i] - least);
  if ((differences.find((difference) => difference !== 0) ?? 0) >= 0) return undefined;
  return `Deno ${oldest} or later is required${usesTls ? " for TLS" : ""}, but this is Deno ` +
    `${version}. Run "deno upgrade", or replace "deno" with "npx -y deno@2.9.6"`;
}
