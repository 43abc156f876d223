// Reduces a user's model to the built-in register, whose fast paths, minimal counterexamples and
// names of anomalies then apply. The reduction is exact: it tries every operation of a partition in
// every reachable state, and each must behave as a write, a read or a compare-and-set.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { casRegister, type RegisterInput } from "../models/register.ts";
import { groupBy } from "../verdict/register_accesses.ts";
import { tryStep } from "./audit.ts";
import { findKind, formatState } from "./guard.ts";

/** A history, and the model to check it with. */
export interface Problem {
  readonly model: AnyModel;
  readonly operations: readonly Operation[];
  readonly failed: readonly Operation[];
}

type Access = Omit<RegisterInput, "key"> & { readonly output?: Json };

/** The results of one operation in all states so far. A state is named by its register value. */
class Behaviour {
  #kept = 0;
  #changed = 0;
  #rejected = 0;
  #keptIn: Json = null;
  #changedIn: Json = null;
  #rejectedIn: Json = null;
  #target: Json = null;

  /** Returns false if the operation leads to two different new states, as no register's does. */
  add(state: Json, next: Json | undefined): boolean {
    if (next === undefined) [this.#rejected, this.#rejectedIn] = [this.#rejected + 1, state];
    else if (next === state) [this.#kept, this.#keptIn] = [this.#kept + 1, state];
    else if (this.#changed++ > 0) return next === this.#target;
    else [this.#changedIn, this.#target] = [state, next];
    return true;
  }

  /** @param unwritten a value that is no state */
  toAccess(isCompleted: boolean, unwritten: Json): Access | undefined {
    if (this.#changed > 0) {
      const isBlind = this.#rejected === 0 && this.#kept === 1 && this.#keptIn === this.#target;
      if (isBlind) return { f: "write", value: this.#target };
      const isCas = this.#changed === 1 && (this.#kept === 0 || !isCompleted);
      return isCas ? { f: "cas", value: [this.#changedIn, this.#target], output: true } : undefined;
    }
    if (this.#kept <= 1) return { f: "read", output: this.#kept === 1 ? this.#keptIn : unwritten };
    if (this.#rejected === 0 || !isCompleted) return { f: "read" };
    const value = [this.#rejectedIn, this.#rejectedIn];
    return this.#rejected === 1 ? { f: "cas", value, output: false } : undefined;
  }
}

/** Returns the register value for `state`, which is a primitive that only equal states share. */
function toValue(model: AnyModel, state: unknown): Json {
  if (typeof state === "string") return state.startsWith("state ") ? `state  ${state}` : state;
  const isJson = state === null || typeof state === "boolean" || Number.isFinite(state);
  return isJson ? state as Json : `state ${model.hash(state)}`;
}

function classifyPartition(
  model: AnyModel,
  operations: readonly Operation[],
  isOver: () => boolean,
): (Access | undefined)[] {
  const behaviours = operations.map(() => new Behaviour());
  const states = new Map([[toValue(model, model.init()), model.init()]]);
  for (const [value, state] of states) {
    if (isOver()) return [];
    for (let i = 0; i < operations.length; i++) {
      const [tried] = tryStep(model, state, operations[i]!);
      const next = tried?.next === undefined ? undefined : toValue(model, tried.next);
      if (tried === undefined || !behaviours[i]!.add(value, next)) return [];
      if (next !== undefined && !states.has(next)) states.set(next, tried.next);
    }
  }
  return operations.map((operation, i) => {
    const output = (operation.output ?? null) as Json;
    return behaviours[i]!.toAccess(isKnown(operation), states.has(output) ? { output } : output);
  });
}

/** Returns the same problem for the built-in register, or undefined if the model is no register. */
export function reduceToRegister(
  { model, operations, failed }: Problem,
  isOver: () => boolean,
): Problem | undefined {
  if (model.place ?? model.equal ?? model.validate ?? model.unobserved) return undefined;
  const accesses = new Map<Operation, Access>();
  for (const own of groupBy(operations, (one) => formatState(model.partition?.(one))).values()) {
    const found = classifyPartition(model, own, isOver);
    if (found.length === 0 || found.includes(undefined)) return undefined;
    own.forEach((operation, i) => accesses.set(operation, found[i]!));
  }
  const listKinds = (f: string) =>
    new Set(operations.filter((one) => accesses.get(one)!.f === f).map(findKind));
  const writes = listKinds("write");
  // A lock or a sequence reduces to compare-and-set too, but those words would not describe it.
  if (writes.size === 0 || listKinds("read").size === 0) return undefined;
  const translate = (operation: Operation, { output, ...input }: Access): Operation => (
    { ...operation, input: { ...input, key: model.partition?.(operation) }, output }
  );
  const hasObjects = [...accesses.values()].some(({ value }) => /^state \S/.test(String(value)));
  const originals = new Map(operations.map((one) => [one.call, one]));
  if (originals.size < operations.length) return undefined;
  return {
    model: {
      ...casRegister(toValue(model, model.init())),
      // The register's anomalies quote values, which here would be whole states.
      ...hasObjects &&
        { name: model.name, describeState: (value: Json) => String(value).replace(/^state /, "") },
      place: undefined,
      partition: ({ input }) => input.key ?? 0,
      describe: ({ call }) => model.describe(originals.get(call)),
    },
    operations: operations.map((one) => translate(one, accesses.get(one)!)),
    failed: failed.filter((one) => writes.has(findKind(one)))
      .flatMap((one) => tryStep(model, model.init(), one)).filter(({ next }) => next !== undefined)
      .map(({ operation, next }) =>
        translate(operation, { f: "write", value: toValue(model, next) })
      ),
  };
}
