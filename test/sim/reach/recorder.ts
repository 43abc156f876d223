// Records which probes a run reaches. The product calls these functions only in its instrumented
// copy (`instrument.ts`).

import * as nodeLimits from "../../../src/base/limits.ts";
import * as sdkLimits from "../../../src/client/limits.ts";

export type Operator = "<" | "<=" | ">" | ">=" | "===" | "!==";

const reached = new Set<string>();

/** Returns the names of the probes that were reached since the last call. */
export function takeReached(): string[] {
  const names = [...reached].flatMap((joined) => joined.split(","));
  reached.clear();
  return [...new Set(names)].sort();
}

/** Returns the current value of a limit. */
export function limit(name: string): number {
  return Reflect.get(nodeLimits, name) ?? Reflect.get(sdkLimits, name);
}

export function probe(names: string, holds: unknown): void {
  if (holds) reached.add(names);
}

/** Evaluates `value OPERATOR bound`, and records whether it takes the branch at the bound. */
export function compare(names: string, operator: Operator, value: number, bound: number): boolean {
  const isExact = operator === "===" || operator === "!==";
  const isStrict = operator === ">" || operator === "<=";
  const isAtBound = isExact ? value === bound : isStrict ? value > bound : value >= bound;
  if (isAtBound) reached.add(names);
  // The operators are not negations of each other if an operand is `NaN` or undefined.
  if (operator === "<") return value < bound;
  if (operator === "<=") return value <= bound;
  return operator === "!==" ? !isAtBound : isAtBound;
}

/** Like `compare`, for a bound on the left. `operator` is already mirrored. */
export function compareMirrored(
  names: string,
  operator: Operator,
  bound: number,
  value: number,
): boolean {
  return compare(names, operator, value, bound);
}

/** Evaluates `value % bound`, and records whether the value wraps around. */
export function remainder(names: string, value: number, bound: number): number {
  if (value >= bound) reached.add(names);
  return value % bound;
}

/** Evaluates `Math.min` or `Math.max`, and records each limit that alone determines the result. */
export function clamp(method: "min" | "max", names: string[], ...values: number[]): number {
  const result = Math[method](...values);
  const at = values.indexOf(result);
  if (names[at] && at === values.lastIndexOf(result)) reached.add(names[at]);
  return result;
}
