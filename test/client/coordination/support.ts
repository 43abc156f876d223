// Scripted collaborators for the tests of the coordination recipes.

export const DAY_MS = 86_400_000;
export const PATIENT = { timeoutMs: 30_000, attemptTimeoutMs: 30_000 };

/**
 * Returns a function that returns or throws each of `steps` in turn, and then never settles. Its
 * `calls` are the argument lists so far.
 */
export function scripted(...steps) {
  const calls = [];
  const next = (...given) => {
    calls.push(given);
    if (steps.length === 0) return new Promise(() => {});
    const step = steps.shift();
    return step instanceof Error ? Promise.reject(step) : Promise.resolve(step);
  };
  return Object.assign(next, { calls });
}

/** Returns a caller whose long polls get each of `steps` in turn. */
export function pollingCaller(...steps) {
  return { call: scripted(...steps), routing: { partitionOf: () => 1 } };
}
