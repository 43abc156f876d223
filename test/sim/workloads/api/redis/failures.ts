// Distinguishes Redis errors caused by a fault or a limit from errors that a command itself
// returns.

/** Errors that come from the cluster or its limits, and guarantee that nothing was applied. */
const REJECTED =
  /^(TRYAGAIN|CLUSTERDOWN|MISCONF|OOM|UNBLOCKED|EXECABORT) |nothing was done|no replica|Cannot combine|exceeds? (the|\d+ bytes)|too (many|much|large)|more than|feature level/;

/** The form in which the Redis frontend reports `value-damaged`. */
export const VALUE_DAMAGED = /^ERR Cannot read a value from disk: \S+ is damaged/;

/** Returns the outcome of a failed request, or undefined for any other reply. */
export function classifyFailure(reply: unknown): "none" | "unknown" | undefined {
  if (!(reply instanceof Error)) return undefined;
  if (/^(UNKNOWN |connection closed)/.test(reply.message)) return "unknown";
  return REJECTED.test(reply.message) || VALUE_DAMAGED.test(reply.message) ? "none" : undefined;
}
