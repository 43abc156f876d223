// Models of a register with and without compare-and-set (CAS), one per `key`. The state is any JSON
// value.
//
// - `read` returns the value. A read without an output matches any value.
// - `write` sets the value.
// - `cas [from, to]` either succeeds, or fails and thereby shows that the value was not `from`.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import { byKey } from "./keyed.ts";
import type { Model, RegisterAccess } from "./model.ts";
import { badFunction, equalValues, show, UNSEEN, valueKey } from "./values.ts";

export interface RegisterInput {
  readonly f: "read" | "write" | "cas";
  readonly key?: Json;
  readonly value?: Json;
}

export type RegisterOperation = Operation<RegisterInput, Json>;

/** Creates a model of a read-write register with initial value `init`. */
export function register(init: Json = null): Model<Json, RegisterOperation> {
  return model("register", ["read", "write"], init);
}

/**
 * Creates a {@linkcode register} that also supports `cas`. A CAS fails with `failed: true` or
 * output `false`.
 */
export function casRegister(init: Json = null): Model<Json, RegisterOperation> {
  return model("cas-register", ["read", "write", "cas"], init);
}

function casPair(operation: RegisterOperation): readonly [Json, Json] {
  return operation.input.value as unknown as readonly [Json, Json];
}

/** Returns whether a read's result is unknown or was not recorded. */
function hasNoResult(operation: RegisterOperation): boolean {
  return !isKnown(operation) || operation.output === undefined;
}

/** Returns whether a CAS failed because the value differed from the expected one. */
function isFailedCas(operation: RegisterOperation): boolean {
  return isKnown(operation) && (operation.failed === true || operation.output === false);
}

function model(
  name: string,
  functions: readonly string[],
  init: Json,
): Model<Json, RegisterOperation> {
  return byKey<Json, RegisterOperation>({
    name,
    initialValue: init,
    init: () => init,
    hash: valueKey,
    step(state, operation) {
      const { f, value } = operation.input;
      if (f === "read") {
        return hasNoResult(operation) || equalValues(state, operation.output) ? state : undefined;
      }
      if (f === "write") return value ?? null;
      const [from, to] = casPair(operation);
      const matches = equalValues(state, from);
      if (isFailedCas(operation)) return matches ? undefined : state;
      return matches ? to : undefined;
    },
    observes: (operation) => operation.input.f === "read" || isFailedCas(operation),
    unobserved: (history) =>
      history.some(({ input }) => input.f !== "write") &&
        !history.some((operation) => operation.input.f !== "write" && isKnown(operation))
        ? "no read or cas completed, so the writes were not checked"
        : undefined,
    identity,
    access(operation): RegisterAccess | undefined {
      const { f, value } = operation.input;
      if (f === "read") {
        // The zone check cannot represent a completed read that matches any value. It drops reads
        // of unknown outcome, so those are fine.
        if (isKnown(operation) && operation.output === undefined) return undefined;
        return { kind: "read", value: operation.output ?? null };
      }
      return f === "write" ? { kind: "write", value: value ?? null } : undefined;
    },
    flow(operation) {
      const { f, value } = operation.input;
      if (f === "read") {
        const found = operation.output;
        return hasNoResult(operation) || found === undefined ? undefined : { found, left: found };
      }
      if (f === "write") return { left: value ?? null };
      const [from, to] = casPair(operation);
      if (isFailedCas(operation)) return undefined;
      return isKnown(operation) ? { found: from, left: to } : { left: to };
    },
    irrelevant: (operations) => irrelevant(init, operations),
    blur,
    beginning,
    tokens(operation) {
      const { f, value } = operation.input;
      if (f === "read") return hasNoResult(operation) ? [] : [valueKey(operation.output)];
      if (f === "write") return [valueKey(value)];
      // A failed CAS may depend on any other value.
      return isFailedCas(operation) ? undefined : casPair(operation).map(valueKey);
    },
    validate(operation) {
      const { f, value } = operation.input ?? {};
      const wrong = badFunction(operation.input, functions);
      if (wrong !== undefined) return wrong;
      if (f === "cas" && !(Array.isArray(value) && value.length === 2)) {
        return `the value of a cas must be [from, to]: got ${show(value)}`;
      }
      if (f === "write" && value === undefined) return "a write needs a value";
      return undefined;
    },
    describe(operation) {
      const { f, value } = operation.input;
      const known = isKnown(operation);
      if (f === "read") return known ? `read -> ${show(operation.output)}` : "read -> ?";
      if (f === "write") return `write(${show(value)})${known ? "" : " -> ?"}`;
      const [from, to] = casPair(operation);
      return `cas(${show(from)}, ${show(to)}) -> ${
        known ? (isFailedCas(operation) ? "refused" : "done") : "?"
      }`;
    },
    describeState: show,
  });
}

/**
 * Bound on the integers that `identity` packs, together with the operation type, into one small
 * number.
 */
const SMALL = 1 << 12;

function identity(operation: RegisterOperation): string | number {
  const { f, value } = operation.input;
  if (f === "write") return numbered(0, value) ?? `w${valueKey(value)}`;
  if (f === "read") {
    return hasNoResult(operation)
      ? "r"
      : numbered(1, operation.output) ?? `r${valueKey(operation.output)}`;
  }
  const [from, to] = casPair(operation);
  const kind = isFailedCas(operation) ? 2 : 3;
  const small = numbered(kind, from, to);
  if (small !== undefined) return small;
  // The length prefix keeps the concatenation unambiguous.
  const first = String(valueKey(from));
  return `${kind}${first.length} ${first}${valueKey(to)}`;
}

function numbered(kind: number, a: Json | undefined, b: Json = 0): number | undefined {
  return typeof a === "number" && typeof b === "number" && a >= 0 && a < SMALL && b >= 0 &&
      b < SMALL && Number.isInteger(a) && Number.isInteger(b)
    ? (a * SMALL + b) * 4 + kind
    : undefined;
}

function beginning(operation: RegisterOperation): RegisterOperation | undefined {
  const { f, key } = operation.input;
  if (f === "write") return operation;
  if (isFailedCas(operation) || (f === "read" && hasNoResult(operation))) return undefined;
  const value = f === "read" ? operation.output ?? null : casPair(operation)[1];
  return { ...operation, input: { f: "write", ...(key === undefined ? {} : { key }), value } };
}

/**
 * Returns the indexes of operations of unknown outcome that can be dropped:
 *
 * - Any read.
 * - A CAS whose expected value can never be in the register.
 * - A write or CAS of a value that no completed operation needs, either directly or through a chain
 *   of CAS operations of unknown outcome. Only another write could usefully follow it. A failed CAS
 *   could also depend on such a value, so this rule applies only if the history has no failed CAS.
 */
function irrelevant(init: Json, operations: readonly RegisterOperation[]): readonly number[] {
  const unknown: number[] = [];
  for (let i = 0; i < operations.length; i++) if (!isKnown(operations[i]!)) unknown.push(i);
  if (unknown.length === 0) return [];
  const made = new Set<string | number>([valueKey(init)]);
  const needed = new Set<string | number>();
  let rejections = false;
  for (const operation of operations) {
    const { f, value } = operation.input;
    if (f === "write") made.add(valueKey(value));
    if (!isKnown(operation)) continue;
    if (isFailedCas(operation)) rejections = true;
    else if (f === "read" && !hasNoResult(operation)) needed.add(valueKey(operation.output));
    else if (f === "cas") {
      const [from, to] = casPair(operation);
      needed.add(valueKey(from));
      made.add(valueKey(to));
    }
  }
  const pairs = unknown.filter((i) => operations[i]!.input.f === "cas").map((i) =>
    casPair(operations[i]!).map(valueKey) as [string | number, string | number]
  );
  closeOver(made, pairs);
  const possible = pairs.filter(([from]) => made.has(from));
  closeOver(needed, possible.map(([from, to]) => [to, from]));
  return unknown.filter((i) => {
    const { f, value } = operations[i]!.input;
    if (f === "read") return true;
    if (f === "write") return !rejections && !needed.has(valueKey(value));
    const [from, to] = casPair(operations[i]!).map(valueKey);
    return !made.has(from!) || (!rejections && !needed.has(to!));
  });
}

/** Extends `values` to its transitive closure under `pairs`. */
function closeOver(
  values: Set<string | number>,
  pairs: readonly (readonly [from: string | number, to: string | number])[],
): void {
  const next = new Map<string | number, (string | number)[]>();
  for (const [from, to] of pairs) {
    const known = next.get(from);
    if (known === undefined) next.set(from, [to]);
    else known.push(to);
  }
  const left = [...next.keys()].filter((value) => values.has(value));
  while (left.length > 0) {
    for (const to of next.get(left.pop()!) ?? []) {
      if (!values.has(to)) left.push(to);
      values.add(to);
    }
  }
}

/**
 * Replaces the value of each write of unknown outcome with `UNSEEN` if no read returned it and no
 * CAS expected it.
 */
function blur(operations: readonly RegisterOperation[]): ReadonlyMap<number, RegisterOperation> {
  const mentioned = new Set<string | number>();
  const unknown: number[] = [];
  operations.forEach((operation, position) => {
    const { f } = operation.input;
    if (f === "cas") mentioned.add(valueKey(casPair(operation)[0]));
    else if (f === "write" && !isKnown(operation)) unknown.push(position);
    else if (f === "read" && !hasNoResult(operation)) mentioned.add(valueKey(operation.output));
  });
  const blurred = new Map<number, RegisterOperation>();
  if (mentioned.has(valueKey(UNSEEN))) return blurred;
  for (const position of unknown) {
    const operation = operations[position]!;
    if (mentioned.has(valueKey(operation.input.value))) continue;
    blurred.set(position, { ...operation, input: { ...operation.input, value: UNSEEN } });
  }
  return blurred;
}
