// Recognizes arguments that a method would ignore, and words the advice for them. They are usually habits
// from other clients: a positional TTL, a callback, or a second key.

/** Advice of one method, by the kind of the stray argument. */
export type ArgumentAdvice = {
  readonly callback?: string;
  /** Advice for a number or a date. */
  readonly number?: string;
  /** Advice for a string, bytes or an array. */
  readonly data?: string;
};

/** Types that cannot be options. Unlike `instanceof`, their tags are the same in every realm. */
const KINDS: Readonly<Record<string, keyof ArgumentAdvice | "signal" | "other" | undefined>> = {
  Function: "callback",
  AsyncFunction: "callback",
  Number: "number",
  BigInt: "number",
  Date: "number",
  String: "data",
  Uint8Array: "data",
  Array: "data",
  AbortSignal: "signal",
  Map: "other",
  Set: "other",
  Promise: "other",
};

function readTag(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Returns whether a value cannot be options. A falsy value, as from `cond && {…}`, means none. */
export function isStray(value: unknown): boolean {
  if (!value || value.constructor === Object) return false;
  return typeof value !== "object" || KINDS[readTag(value)] !== undefined;
}

/** Returns whether these are the two further arguments that `map` or `forEach` give a callback. */
export function isIteration(position: unknown, collection: unknown): boolean {
  return Array.isArray(collection)
    ? typeof position === "number"
    : ["Set", "Map"].includes(readTag(collection));
}

/** Words the error. It omits the value, which may be private. */
export function describeStray(
  value: unknown,
  optionNames: ReadonlySet<string>,
  advice: ArgumentAdvice,
): string {
  const tag = readTag(value);
  const specific = {
    callback: "this method takes no callback, and returns its result",
    signal: optionNames.has("signal") ? "write { signal }" : undefined,
    other: undefined,
    ...advice,
  }[KINDS[tag] ?? "other"];
  const general = optionNames.size === 0
    ? "this method takes no further argument"
    : `the last argument is one object with ${[...optionNames].join(", ")}`;
  const type = typeof value === "object" ? tag : typeof value;
  return `Unused ${type} argument: ${specific ?? general}`;
}
