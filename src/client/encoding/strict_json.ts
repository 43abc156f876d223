// `JSON.stringify` that throws instead of losing content at any depth, such as NaN or a Map. An
// object with `toJSON`, such as a date, defines its own JSON form. Members that are undefined or
// methods are omitted as usual. A typed array becomes an object of its numbers, which `strict`
// rejects.

import { typeTag } from "./bytes.ts";

/** Built-in types other than arrays and plain objects that JSON represents completely. */
const BOXED: ReadonlySet<string> = new Set(["Number", "String", "Boolean"]);

/** A part of a value that JSON cannot represent. */
interface Loss {
  readonly what: string;
  /** Member names from the part up to the root. */
  readonly path: (string | number)[];
}

/** Serializes a value. Throws `TypeError` if content would be lost. */
export function encodeJson(value: unknown, strict?: boolean): string {
  // Serialize first, which rejects cycles. A replacer function would be slower than a second pass.
  const json = JSON.stringify(value);
  if (json === undefined) {
    throw new TypeError(`Cannot store a value that is not JSON-serializable: got ${typeof value}`);
  }
  const loss = findLoss(value, strict === true);
  if (loss === undefined) return json;
  const path = loss.path.length === 0 ? "" : ` at "${loss.path.reverse().join(".")}"`;
  throw new TypeError(
    `Cannot store ${loss.what}${path}: JSON would lose its content. Convert it to an array, a plain object or a string`,
  );
}

function findLoss(value: unknown, isStrict: boolean): Loss | undefined {
  if (typeof value !== "object" || typeof (value as Date | null)?.toJSON !== "function") {
    return findLossWithin(value, isStrict);
  }
  // A date or a Buffer is complete in its JSON form, which is expensive to build again.
  if (value instanceof Date || ArrayBuffer.isView(value)) return undefined;
  return findLossWithin((value as Date).toJSON(), isStrict);
}

/** Works like `findLoss`, but ignores the value's own `toJSON`. */
function findLossWithin(value: unknown, isStrict: boolean): Loss | undefined {
  if (typeof value !== "object") {
    const isLost = typeof value === "number" ? !Number.isFinite(value) : typeof value === "symbol";
    return isLost ? { what: String(value), path: [] } : undefined;
  }
  if (value === null) return undefined;
  if (Array.isArray(value)) return findLostElement(value, isStrict);
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    if (!isStrict && ArrayBuffer.isView(value) && "length" in value) {
      return findLostElement(value as Float64Array, isStrict);
    }
    if (hasHiddenContent(value)) {
      return { what: `an instance of ${value.constructor?.name || typeTag(value)}`, path: [] };
    }
  }
  // Every write of JSON runs this loop, and `for…in` allocates no array of names.
  for (const name in value) {
    if (!Object.prototype.hasOwnProperty.call(value, name)) continue;
    const loss = findLoss((value as Record<string, unknown>)[name], isStrict);
    if (loss !== undefined) return within(name, loss);
  }
  return undefined;
}

function findLostElement(elements: ArrayLike<unknown>, isStrict: boolean): Loss | undefined {
  for (let i = 0; i < elements.length; i++) {
    const loss = typeof elements[i] === "function"
      ? { what: "a function", path: [] }
      : findLoss(elements[i], isStrict);
    if (loss !== undefined) return within(i, loss);
  }
  return undefined;
}

function within(name: string | number, loss: Loss): Loss {
  loss.path.push(name);
  return loss;
}

/** Returns whether an instance has content that its enumerable members do not represent. */
function hasHiddenContent(value: object): boolean {
  const memberCount = Object.keys(value).length;
  const tag = typeTag(value);
  if (BOXED.has(tag)) return false;
  if (tag !== "Object") {
    return memberCount === 0 || Symbol.iterator in value || tag === "Error" || tag === "Promise";
  }
  if (memberCount > 0) return false;
  // An instance without members keeps its state in private fields if it has getters or elements.
  const inherited = Object.getOwnPropertyDescriptors(Object.getPrototypeOf(value) ?? {});
  return Symbol.iterator in value ||
    Object.entries(inherited).some(([name, { get }]) => get !== undefined && name !== "__proto__");
}
