// Parsers for command-line flag values. They throw `UsageError` on invalid input.

/** An invalid command line. */
export class UsageError extends Error {
  override name = "UsageError";
}

/** Returns `text` if it is one of `names`. */
export function parseChoice<T extends string>(text: string, flag: string, names: readonly T[]): T {
  const found = names.find((name) => name === text);
  if (found !== undefined) return found;
  throw new UsageError(`--${flag} must be one of ${names.join(", ")}: got ${text}`);
}

export function parseInteger(text: string, flag: string, least = 1): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(value) && value >= least) return value;
  throw new UsageError(`--${flag} must be an integer of at least ${least}: got ${text}`);
}
