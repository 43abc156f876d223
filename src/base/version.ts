/** Pontoon's version, as reported by `/cluster`, the handshake log and `--version`. */
export const PONTOON_VERSION = "0.11.0";

/** Oldest release of a node that the SDK and `kv` work with. */
const NODE_VERSION_MIN = "0.9.0";

/** Returns whether `version` precedes `other`. Both have the form MAJOR.MINOR.PATCH. */
export function isOlderVersion(version: string, other: string): boolean {
  const parts = version.split(".", 3).map((part) => parseInt(part));
  const differences = other.split(".").map((part, i) => parts[i] - Number(part));
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}

/** Returns an error message if the node at `url` is too old for a client, and undefined otherwise. */
export function checkNodeVersion(url: string, version = PONTOON_VERSION): string | undefined {
  if (!isOlderVersion(version, NODE_VERSION_MIN)) return undefined;
  return `Cannot use ${url}: it runs Pontoon ${version}, and this client needs ${NODE_VERSION_MIN} ` +
    "or later. Upgrade the nodes first, or use the SDK and kv of 0.10.0";
}
