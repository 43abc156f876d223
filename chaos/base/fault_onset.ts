// Times the onset of a fault. A nemesis may spend seconds on finding its target, so a fault begins
// with its first action on the system, and not with the call of `inject`.

import { AsyncLocalStorage } from "node:async_hooks";

const injections = new AsyncLocalStorage<{ onsetMs?: number }>();

/** Announces an action on the system. Only the first within an injection counts. */
export function markOnset(): void {
  const injection = injections.getStore();
  if (injection !== undefined) injection.onsetMs ??= performance.now();
}

/** Runs `inject`, and also returns the time of its first `markOnset`, or else of its start. */
export async function timeOnset<T>(inject: () => Promise<T>): Promise<[T, onsetMs: number]> {
  const startMs = performance.now();
  const injection: { onsetMs?: number } = {};
  const result = await injections.run(injection, inject);
  return [result, injection.onsetMs ?? startMs];
}
