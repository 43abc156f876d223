// Parses durations such as `30s`, for the flags of the node and the CLI.

const UNIT_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
type Unit = keyof typeof UNIT_MS;

/**
 * Parses `30s`, `1.5h` or `250ms` into milliseconds. A number alone is in `defaultUnit`. Returns
 * undefined for any other text.
 */
export function parseDurationMs(text: string, defaultUnit: Unit): number | undefined {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(text.trim());
  return match === null ? undefined : Number(match[1]) * UNIT_MS[match[2] as Unit ?? defaultUnit];
}
