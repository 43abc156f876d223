// Parses the sizes that command lines take.

/**
 * Returns the bytes of a size such as `4096`, `512M`, `1.5Gi` or `1GiB`, or undefined if it is
 * malformed. Every unit is a power of 1,024, as in Docker, so `1GB` means `1GiB`.
 */
export function parseSizeBytes(text: string): number | undefined {
  const match = /^(?:(\d+)B?|(\d+(?:\.\d+)?) ?([KMGT])i?B?)$/i.exec(text);
  if (match === null) return undefined;
  const [, bytes, count, unit] = match;
  if (bytes !== undefined) return Number(bytes);
  return Math.floor(Number(count) * 1024 ** (1 + "KMGT".indexOf(unit.toUpperCase())));
}
