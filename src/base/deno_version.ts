// Decides which Deno versions can run Pontoon: the current minor version and the two before it.

const MAJOR_MIN = 2;
const MINOR_MIN = 7;

/** Returns an error message if Deno `version` is too old, and undefined otherwise. */
export function checkDenoVersion(version: string): string | undefined {
  const [major, minor] = version.split(".").map((part) => parseInt(part));
  if (major > MAJOR_MIN || (major === MAJOR_MIN && minor >= MINOR_MIN)) return undefined;
  return `Deno ${MAJOR_MIN}.${MINOR_MIN} or later is required, but this is Deno ${version}. ` +
    'Run "deno upgrade", or replace "deno" with "npx -y deno@2.9.6"';
}
