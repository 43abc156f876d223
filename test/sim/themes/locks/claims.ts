// Checks mutual exclusion: the periods in which clients may rely on one lock must not overlap, and
// their fencing tokens must increase.

/** A period, from the grant on, in which a client is entitled to believe that it holds the lock. */
export interface Claim {
  readonly token: number;
  readonly fromMs: number;
  untilMs: number;
}

/** Describes the first two claims that contradict each other, if there are any. */
export function findConflict(claims: readonly Claim[]): string | undefined {
  const ordered = claims.filter(({ fromMs, untilMs }) => fromMs < untilMs)
    .sort((a, b) => a.fromMs - b.fromMs);
  for (const [i, { token, fromMs }] of ordered.entries()) {
    const earlier = ordered[i - 1];
    if (earlier === undefined || earlier.token === token) continue;
    const when = `at ${fromMs.toFixed(0)} ms`;
    if (earlier.untilMs > fromMs) {
      const overlapMs = (earlier.untilMs - fromMs).toFixed(0);
      return `the lock had two holders ${when}, for ${overlapMs} ms: ${earlier.token} and ${token}`;
    }
    if (earlier.token > token) return `token ${token} followed token ${earlier.token} ${when}`;
  }
  return undefined;
}
