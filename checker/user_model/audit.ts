// Mutation testing of a user's model: replays a sample of the history with forged responses, to find
// the mistakes that no single step shows. Any value can be a state, so `false` or `null` counts as a
// mistaken rejection only if the model does not treat it as a state.

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { groupBy } from "../verdict/register_accesses.ts";
import { findKind, formatState, ModelError, REJECTION_RULE } from "./guard.ts";

/** One call of `step`. `next` is undefined if the model rejected the operation. */
export interface Transition {
  readonly state: unknown;
  readonly operation: Operation;
  readonly next: unknown;
}

/** Number of operations of each kind that are replayed, and of those that get forged responses. */
const REPLAYED_MAX = 100;
const FORGED_MAX = 20;
/** Number of a response's fields or elements that are forged, and the depth to which they are. */
const FIELDS_MAX = 6;
const DEPTH_MAX = 2;
const FAR = 1e6;

/** Returns the transition, or none if `step` throws, as it may for a state or response made up here. */
export function tryStep(model: AnyModel, state: unknown, operation: Operation): Transition[] {
  try {
    return [{ state, operation, next: model.step(state, operation) }];
  } catch (cause) {
    if (cause instanceof ModelError) throw cause;
    return [];
  }
}

export function changesState(model: AnyModel, { state, next }: Transition): boolean {
  return next !== undefined && next !== state &&
    (model.hash(next) !== model.hash(state) || model.equal?.(state, next) === false);
}

/** Replays the first completed operations of each kind, and skips those that the model rejects. */
export function replaySample(model: AnyModel, history: readonly Operation[]): Transition[] {
  const states = new Map<unknown, unknown>();
  return [...groupBy(history.filter(isKnown), findKind).values()]
    .flatMap((own) => own.slice(0, REPLAYED_MAX)).sort((a, b) => a.call - b.call)
    .flatMap((operation) => {
      const key = model.partition?.(operation);
      const tried = tryStep(model, states.has(key) ? states.get(key) : model.init(), operation);
      if (tried[0]?.next !== undefined) states.set(key, tried[0].next);
      return tried;
    });
}

/** Returns responses that differ from `output` as a whole, or in one field. */
function forge(output: unknown, depth = 0): unknown[] {
  if (typeof output === "number") return [output + 1, output - 1, output + FAR, -FAR, 0, null];
  if (typeof output === "boolean") return [!output];
  if (typeof output === "string") return [`${output}0`, "", null];
  if (typeof output !== "object" || output === null) return [FAR, -FAR, "forged"];
  if (depth === DEPTH_MAX) return [];
  const isList = Array.isArray(output);
  const changed = Object.entries(output).slice(0, FIELDS_MAX).flatMap(([name, field]) =>
    forge(field, depth + 1).map((one) => Object.assign(isList ? [] : {}, output, { [name]: one }))
  );
  return [...changed, ...isList ? [[], output.slice(1), [...output, output[0] ?? FAR]] : [{}]];
}

/** Tries operations of one kind in other states, and with other responses. */
function probe(model: AnyModel, own: readonly Transition[], last: unknown): Transition[] {
  const stride = Math.ceil(own.length / FORGED_MAX);
  return own.filter((_, i) => i % stride === 0).flatMap(({ state, operation, next = state }, i) => {
    const outputs = [operation.output, own[i]!.operation.output, ...forge(operation.output)];
    return [...new Set([state, next, model.init(), last])].flatMap((from) =>
      outputs.flatMap((output) => tryStep(model, from, { ...operation, output }))
    );
  });
}

/** Returns the form in which other libraries' models report a result, if `value` has one. */
function parseResult(value: unknown): { form: string; isRejection: boolean } | undefined {
  if (value === null) return { form: "null", isRejection: true };
  const { 0: first, ok, valid } = Object(value);
  const flags = { "false": value, "[false, …]": first, "{ok: false}": ok, "{valid: false}": valid };
  const found = Object.entries(flags).find(([, flag]) => typeof flag === "boolean");
  return found && { form: found[0], isRejection: !found[1] };
}

/** Returns the transitions into a value that looks like a rejection, and that depend on a condition. */
function listSuspects(model: AnyModel, probes: readonly Transition[]): Transition[] {
  const looksRejected = ({ next }: Transition) => parseResult(next)?.isRejection === true;
  const isCopied = ({ next, operation: { input, output } }: Transition) =>
    next === output || JSON.stringify(input).includes(formatState(next));
  const accepted = new Set(
    probes.filter((one) => one.next !== undefined && !looksRejected(one))
      .map(({ operation }) => operation.call),
  );
  return probes.filter((one) =>
    looksRejected(one) && accepted.has(one.operation.call) && changesState(model, one) &&
    !isCopied(one)
  );
}

/**
 * Returns whether some operation reaches a suspect value with each of its responses, but in different
 * states. The value then says that the two do not match. A delete or a release does not behave so.
 */
function signalsMismatch(probes: readonly Transition[], suspects: readonly Transition[]): boolean {
  const isSuspect = new Set(suspects);
  return [...groupBy(probes, ({ operation }) => String(operation.call)).values()].some((own) => {
    const hits = own.filter((one) => isSuspect.has(one));
    const outputs = new Set(hits.map(({ operation }) => operation.output));
    const states = new Set(hits.map(({ state }) => state));
    return own.every(({ operation }) => outputs.has(operation.output)) &&
      own.some(({ state, next }) => states.has(state) && !parseResult(next)?.isRejection);
  });
}

/** Throws if a step gives another result later, or in a state that the search takes for the same. */
function requirePurity(model: AnyModel, sample: readonly Transition[]): void {
  const twins = new Map(sample.map(({ state }) => [model.hash(state), state]));
  const summarize = (next: unknown) => next === undefined ? undefined : model.hash(next);
  for (const { state, operation, next } of [...sample].reverse()) {
    const [again] = tryStep(model, model.equal ? state : twins.get(model.hash(state)), operation);
    if (again === undefined || Object.is(summarize(again.next), summarize(next))) continue;
    throw new ModelError(
      `the model gave two results for ${model.describe(operation)} in the state ` +
        `${model.describeState(state)}: step may depend only on the state's JSON, or on its hash`,
    );
  }
}

/** Throws a `ModelError` if the model is impure, or does not reject as the checker expects. */
export function auditModel(
  model: AnyModel,
  history: readonly Operation[],
  sample: readonly Transition[],
  reads: readonly string[],
): void {
  if (model.partition && history.every((one) => model.partition!(one) === undefined)) {
    throw new ModelError("the model's partition returned undefined for every operation");
  }
  requirePurity(model, sample);
  requirePurity(model, [...sample].reverse());
  const kinds = [...groupBy(sample, ({ operation }) => findKind(operation))].map(([kind, own]) => {
    const probes = [...own, ...probe(model, own, sample.at(-1)!.state)];
    const isRead = reads.includes(kind);
    const hasResponse = isRead || own.some(({ operation }) => (operation.output ?? null) !== null);
    const canReject = probes.some(({ next }) => next === undefined);
    return { kind, probes, isRead, hasResponse, canReject };
  });
  const strict = kinds.filter(({ canReject }) => canReject).map(({ kind }) => kind);
  const initialForm = parseResult(model.init())?.form;
  /** Returns whether the model accepts a recorded response in `state`, although it could reject. */
  const isUsable = (state: unknown) =>
    history.some((one) =>
      isKnown(one) && strict.includes(findKind(one)) &&
      tryStep(model, state, one)[0]?.next !== undefined
    );
  for (const { kind, probes, isRead, hasResponse, canReject } of kinds) {
    if (!hasResponse && probes.every(({ next }) => next === undefined)) {
      throw new ModelError(`the model returns undefined for every ${kind}, but ${REJECTION_RULE}`);
    }
    const suspects = canReject ? [] : listSuspects(model, probes);
    if (suspects.length === 0) continue;
    const { form } = parseResult(suspects[0]!.next)!;
    const isState = form === initialForm || isUsable(suspects[0]!.next);
    if (isState && !isRead && !signalsMismatch(probes, suspects)) continue;
    throw new ModelError(`the model rejects a ${kind} with ${form}, but ${REJECTION_RULE}`);
  }
  // A model with `place` may decide there, as the models of invariants do.
  if (strict.length === 0 && !model.place && kinds.some(({ hasResponse }) => hasResponse)) {
    throw new ModelError(`the model rejects no response, not even a forged one: ${REJECTION_RULE}`);
  }
}
