// Hedged requests. Sends a request to each candidate in turn, after a delay or as soon as the
// previous one fails, and uses the first response. Only safe for reads.

import { chooseFailure } from "./connect_advice.ts";
import type { DeadlineTimer } from "./deadline_timer.ts";
import { findFrameworkAbort } from "./framework_abort.ts";
import { onAbort } from "./on_abort.ts";

/**
 * Returns the first successful result of `ask(candidate, signal)` and aborts the other requests.
 * Aborting `signal` aborts all of them. If every candidate fails, rejects with the error that
 * `chooseFailure` prefers.
 */
export function hedge<Candidate, Result>(
  candidates: readonly Candidate[],
  staggerMs: number,
  deadlines: DeadlineTimer,
  ask: (candidate: Candidate, signal: AbortSignal) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const controllers: AbortController[] = [];
    let next = 0;
    let failed = 0;
    let failure: unknown;
    let deadline: ReturnType<DeadlineTimer["set"]> | undefined;
    const end = () => {
      if (deadline !== undefined) deadlines.cancel(deadline);
      next = candidates.length;
      forget?.();
    };
    const abort = (reason: unknown) => {
      end();
      for (const controller of controllers) controller.abort(reason);
      reject(reason);
    };
    const start = () => {
      if (deadline !== undefined) deadlines.cancel(deadline);
      deadline = undefined;
      if (next === candidates.length) return;
      const controller = new AbortController();
      controllers.push(controller);
      ask(candidates[next++], controller.signal).then((response) => {
        end();
        for (const other of controllers) if (other !== controller) other.abort();
        resolve(response);
      }, (error) => {
        if (findFrameworkAbort(error) !== undefined) return abort(error);
        failure = chooseFailure(failure, error);
        if (++failed === candidates.length) {
          end();
          reject(failure);
        } else start();
      });
      if (next < candidates.length) deadline = deadlines.set(performance.now() + staggerMs, start);
    };
    if (signal?.aborted) return reject(signal.reason);
    const forget = signal && onAbort(signal, () => abort(signal.reason));
    start();
  });
}
