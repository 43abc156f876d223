// Assertions for internal invariants. A broken invariant is a bug: the process exits, and the
// restart replays the log. Never assert a condition that an operator, a client or a peer can
// violate.

/** Error thrown when an invariant does not hold. The process must not continue after it. */
export class InvariantError extends Error {
  override name = "InvariantError";
}

/** Throws {@linkcode InvariantError} unless `condition` holds. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}

/**
 * Asserts at compile time that a switch is exhaustive, and throws if the call is reached anyway.
 */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable: ${String(value)}`);
}
