// Checks that a system's own log order is a linearization. Use it for systems that report the log
// position at which each operation was applied. A history that is linearizable only in some other
// order then counts as a violation.

import { check, type CheckOptions, prepareHistory } from "./check.ts";
import type { Operation, PartitionKey } from "./history/types.ts";
import { type AnyModel, type AnyNondeterministicModel, deterministic } from "./models/model.ts";
import { boundByApplied } from "./search/candidate_order.ts";
import { describeOperation } from "./verdict/explain.ts";
import type { Counterexample, Verdict } from "./verdict/types.ts";

/**
 * Checks whether the order given by `applied` is a linearization. Operations of unknown outcome are
 * inserted where needed. A partition in which some response has no position gets an ordinary
 * linearizability check.
 *
 * @throws HistoryError in the same cases as `check`.
 */
export function checkApplied(
  recorded: readonly Operation[],
  given: AnyModel | AnyNondeterministicModel,
  options: CheckOptions = {},
): Verdict {
  const model = deterministic(given);
  const history = prepareHistory(recorded, model);
  const byKey = new Map<PartitionKey, number[]>();
  history.forEach((operation, id) => {
    const key = model.partition?.(operation) ?? 0;
    const ids = byKey.get(key);
    if (ids === undefined) byKey.set(key, [id]);
    else ids.push(id);
  });
  const bound: Operation[] = [...history];
  for (const [key, ids] of byKey) {
    const result = boundByApplied(model, ids.map((id) => history[id]!));
    if (result === undefined) continue;
    if ("first" in result) {
      const plain = check(recorded, model, options);
      return plain.verdict === "illegal"
        ? plain
        : contradiction(plain, model, history, key, ids[result.first]!, ids[result.second]!);
    }
    // Applied positions order the operations of one key only, so after rescaling, a process's calls
    // on different keys may appear to overlap. Each key therefore gets separate process IDs. The
    // original history has already been validated.
    result.forEach((operation, i) => {
      bound[ids[i]!] = { ...operation, process: `${operation.process} (${String(key)})` };
    });
  }
  const verdict = check(bound, model, options);
  // A linearization of the constrained history is also a linearization of the original history, and
  // the search finds it faster because fewer orders are possible.
  if (verdict.verdict === "linearizable") return verdict;
  const plain = check(recorded, model, options);
  if (plain.verdict === "illegal") return plain;
  const { counterexample } = verdict;
  if (counterexample === undefined) return verdict;
  return {
    ...verdict,
    counterexample: {
      ...counterexample,
      explanation:
        `The order of the applied positions is not a linearization, though another is. ` +
        counterexample.explanation,
    },
  };
}

function contradiction(
  plain: Verdict,
  model: AnyModel,
  history: readonly Operation[],
  key: PartitionKey,
  first: number,
  second: number,
): Verdict {
  const earlier = history[first]!;
  const later = history[second]!;
  const counterexample: Counterexample = {
    partition: key,
    operations: [first, second],
    open: [],
    blocked: first,
    minimal: true,
    verified: true,
    prefix: [],
    states: [],
    explanation: `${describeOperation(model, earlier)} returned before ` +
      `${
        describeOperation(model, later)
      } was called, but reports that it applied at ${earlier.applied}, ` +
      `after ${later.applied}.`,
  };
  const { reason: _reason, ...rest } = plain;
  return { ...rest, verdict: "illegal", counterexample };
}
