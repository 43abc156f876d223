// Tests a counterexample for a model's most common mistake: `step` compares an output that an
// operation of unknown outcome lacks, so that such an operation can never take effect.

import { check } from "../check.ts";
import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { prefixOf } from "../verdict/minimize.ts";
import { groupBy } from "../verdict/register_accesses.ts";
import { changesState, type Transition, tryStep } from "./audit.ts";
import { findKind, formatState, ModelError } from "./guard.ts";

/** Number of recorded responses, and of values in a state or an input, from which guesses come. */
const GUESSES_MAX = 6;
const TIMEOUT_MS = 5000;

function listValues(value: unknown, depth = 2): unknown[] {
  if (typeof value !== "object" || value === null || depth === 0) return [value];
  const all = value instanceof Map || value instanceof Set
    ? [...value.values()]
    : Object.values(value);
  const ends = [...all.slice(0, GUESSES_MAX), ...all.slice(-1)];
  return [value, all.length, ...ends.flatMap((one) => listValues(one, depth - 1))];
}

/** Returns plausible responses: the recorded ones, and values or sums from the state and the input. */
function guessOutputs(state: unknown, input: unknown, recorded: readonly unknown[]): unknown[] {
  const [held, given] = [[0, ...listValues(state)], [1, ...listValues(input)]];
  const isNumber = (value: unknown) => typeof value === "number";
  const sums = held.filter(isNumber)
    .flatMap((a) => given.filter(isNumber).flatMap((b) => [a + b, a - b]));
  const values = [...new Set([...held, ...given, ...sums])];
  const shape = recorded.find((one) => typeof one === "object" && !Array.isArray(one)) ?? {};
  const wrapped = Object.keys(shape)
    .flatMap((name) => values.map((value) => ({ ...shape, [name]: value })));
  return [...recorded, ...values, ...wrapped];
}

/** Returns some responses of each kind that changes the state only if it has a response. */
function listIgnoredKinds(model: AnyModel, sample: readonly Transition[]): Map<string, unknown[]> {
  const changes = sample.filter((one) => changesState(model, one));
  const worksWithoutOutput = ({ state, operation }: Transition) =>
    tryStep(model, state, { ...operation, return: undefined, output: undefined })
      .some((one) => changesState(model, one));
  return new Map(
    [...groupBy(changes, ({ operation }) => findKind(operation))]
      .filter(([, own]) => !own.some(worksWithoutOutput))
      .map(([kind, own]) => {
        const outputs = new Map(
          own.map(({ operation: { output } }) => [formatState(output), output]),
        );
        return [kind, [...outputs.values()].slice(0, GUESSES_MAX)];
      }),
  );
}

/** Throws a `ModelError` unless `blocked` stays impossible when such operations can take effect. */
export function confirmViolation(
  model: AnyModel,
  history: readonly Operation[],
  sample: readonly Transition[],
  blocked: Operation,
): void {
  const ignored = listIgnoredKinds(model, sample);
  const own = history.filter((one) => model.partition?.(one) === model.partition?.(blocked));
  const { operations } = prefixOf({ operations: own, ids: [] }, blocked.return!);
  const isIgnored = (one: Operation) => one.output === undefined && ignored.has(findKind(one));
  const example = operations.find((one) => !isKnown(one) && isIgnored(one));
  if (example === undefined) return;
  const steps = (state: unknown, operation: Operation) =>
    (isIgnored(operation)
      ? guessOutputs(state, operation.input, ignored.get(findKind(operation))!)
      : [operation.output])
      .flatMap((output) => tryStep(model, state, { ...operation, output }))
      .map(({ next }) => next).filter((next) => next !== undefined);
  const limits = { timeoutMs: TIMEOUT_MS, counterexample: false };
  if (check(operations, { ...model, steps }, limits).verdict === "illegal") return;
  throw new ModelError(
    `the model never lets ${model.describe(example)} take effect, although its outcome is ` +
      "unknown: if output is undefined, step must return the state after a success",
  );
}
