// Asynchronous driver for the store's iterators that ask for cold values, such as images and state
// hashes. It never blocks on the disk, and reads one run of values ahead of its consumer.

import { FETCHED_RESULTS_AHEAD_MAX } from "../../../base/limits.ts";
import type { ValueFetch } from "../../../store/mod.ts";
import type { FetchScope, ReplicaValues } from "../../../values/mod.ts";

/**
 * Yields the results of `steps`, and returns its return value. The results must stay valid after
 * the next step. Rejects with `ValueReadError`. Ends `steps` and releases `scope` in every case.
 */
export async function* fetchSteps<Result, Return>(
  steps: Generator<Result | ValueFetch, Return>,
  values: ReplicaValues,
  scope: FetchScope,
): AsyncGenerator<Result, Return> {
  const ready: Result[] = [];
  try {
    for (;;) {
      const next = scope.run(() => steps.next());
      scope.release();
      if (next.done) {
        yield* ready;
        return next.value;
      }
      if (isFetch(next.value)) {
        const fetched = scope.fetch(values, next.value.fetch, "background", next.value.onDamaged);
        // The consumer may stop before the failure is awaited.
        fetched.catch(() => {});
        yield* ready.splice(0);
        await fetched;
      } else if (ready.push(next.value) === FETCHED_RESULTS_AHEAD_MAX) yield* ready.splice(0);
    }
  } finally {
    scope.release();
    steps.return(undefined as Return);
  }
}

function isFetch(step: unknown): step is ValueFetch {
  return typeof step === "object" && step !== null && "fetch" in step;
}
