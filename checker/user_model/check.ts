// Checks a history with a user's model, which has none of the hints and proofs of a built-in model.
//
// 1. Audit the model on a sample of the history.
// 2. Search briefly, with the declared reads as observers.
// 3. Unless that finds a linearization, reduce the model to a register, or else search in full.
// 4. Confirm that a violation does not come from the model's handling of unknown outcomes.

import { check, type CheckOptions, prepareHistory } from "../check.ts";
import type { Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import type { Verdict } from "../verdict/types.ts";
import { type Problem, reduceToRegister } from "./as_register.ts";
import { auditModel, changesState, replaySample } from "./audit.ts";
import { findKind, guardModel } from "./guard.ts";
import { confirmViolation } from "./unknown_outcomes.ts";

/** Budget of the first search, for each operation. An easy history needs a few steps for each. */
const BRIEF_STEPS = 100;
/** Share of the time that the reduction may take. It is quadratic in the size of a partition. */
const REDUCTION_SHARE = 1 / 3;

/**
 * Searches with the kinds in `observers` as observers. A read changes nothing in the system, but a
 * model may learn from its response. Such a kind leaves the set, and the search starts again.
 */
function search(
  { model, operations }: Problem,
  observers: Set<string>,
  getLimits: () => CheckOptions,
): Verdict {
  const count = observers.size;
  const hinted: AnyModel = {
    observes: (operation: Operation) => observers.has(findKind(operation)),
    ...model,
    step(state: unknown, operation: Operation) {
      const [kind, next] = [findKind(operation), model.step(state, operation)];
      if (observers.has(kind) && changesState(model, { state, operation, next })) {
        observers.delete(kind);
      }
      return next;
    },
  };
  const verdict = check(operations, hinted, getLimits());
  return observers.size === count || verdict.verdict === "linearizable"
    ? verdict
    : search({ model, operations, failed: [] }, observers, getLimits);
}

/**
 * Returns the verdict, with the form of the problem that it refers to.
 *
 * @throws ModelError if the model has a mistake
 */
export function checkUserModel(
  given: Problem,
  reads: readonly string[],
  timeoutMs: number,
): Problem & { readonly verdict: Verdict } {
  const endMs = performance.now() + timeoutMs;
  const getLimits = () => ({ timeoutMs: Math.max(0, Math.round(endMs - performance.now())) });
  const model = guardModel(given.model);
  const guarded = { ...given, model };
  const history = prepareHistory(given.operations, model);
  const sample = replaySample(model, history);
  auditModel(model, history, sample, reads);

  const observers = new Set(reads);
  for (const one of sample) if (changesState(model, one)) observers.delete(findKind(one.operation));
  const briefly = { stepsMax: BRIEF_STEPS * history.length, counterexample: false };
  const first = search(guarded, observers, () => ({ ...getLimits(), ...briefly }));
  if (first.verdict === "linearizable") return { ...given, verdict: first };

  const reducedByMs = performance.now() + REDUCTION_SHARE * getLimits().timeoutMs;
  const register = reduceToRegister(guarded, () => performance.now() > reducedByMs);
  const verdict = register === undefined
    ? search(guarded, observers, getLimits)
    : { ...check(register.operations, register.model, getLimits()), model: model.name };
  const blocked = history[verdict.counterexample?.blocked ?? -1];
  if (blocked !== undefined) confirmViolation(model, history, sample, blocked);
  return { ...register ?? given, verdict };
}
