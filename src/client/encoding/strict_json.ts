// `JSON.stringify` that throws instead of losing content. By default, it rejects only a value that
// would be stored as `{}` as a whole, such as a Map or a Promise. With `strict`, it rejects any
// loss at any depth, such as NaN. An object with `toJSON`, such as a date, defines its own JSON
// form. Members that are undefined or methods are omitted as usual.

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
  const loss = strict === true ? findLoss(value) : json === "{}" ? findTotalLoss(value) : undefined;
  if (loss === undefined) return json;
  const path = loss.path.length === 0 ? "" : ` at "${loss.path.reverse().join(".")}"`;
  throw new TypeError(
    `Cannot store ${loss.what}${path}: JSON would lose its content. Convert it to an array, a plain object or a string`,
  );
}

/** Throws `TypeError` if a caller's value, which the SDK wraps in an object, would become `{}`. */
export function checkWrappedValue(value: unknown): void {
  if (findTotalLoss(value) !== undefined) encodeJson(value);
}

/** Finds a loss in the value itself, and ignores its members. */
function findTotalLoss(value: unknown): Loss | undefined {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  if (typeof (value as Date).toJSON === "function") return undefined;
  // An empty typed array has no content to lose.
  if (ArrayBuffer.isView(value) && value.byteLength === 0) return undefined;
  return findHiddenContent(value, Object.keys(value).length);
}

function findHiddenContent(value: object, memberCount: number): Loss | undefined {
  if (Object.getPrototypeOf(value) === Object.prototype) return undefined;
  if (!hasHiddenContent(value, memberCount)) return undefined;
  return { what: `an instance of ${value.constructor?.name || typeTag(value)}`, path: [] };
}

function findLoss(value: unknown): Loss | undefined {
  if (typeof value !== "object") {
    const isLost = typeof value === "number" ? !Number.isFinite(value) : typeof value === "symbol";
    return isLost ? { what: String(value), path: [] } : undefined;
  }
  if (value === null || typeof (value as Date).toJSON === "function") return undefined;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      const loss = typeof value[i] === "function"
        ? { what: "a function", path: [] }
        : findLoss(value[i]);
      if (loss !== undefined) return within(i, loss);
    }
    return undefined;
  }
  const names = Object.keys(value);
  const hidden = findHiddenContent(value, names.length);
  if (hidden !== undefined) return hidden;
  for (const name of names) {
    const loss = findLoss((value as Record<string, unknown>)[name]);
    if (loss !== undefined) return within(name, loss);
  }
  return undefined;
}

function within(name: string | number, loss: Loss): Loss {
  loss.path.push(name);
  return loss;
}

/** Returns whether an instance has content that its enumerable members do not represent. */
function hasHiddenContent(value: object, memberCount: number): boolean {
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
