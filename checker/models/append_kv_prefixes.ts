// State-space reduction for the append-kv model, specialized to one history. Only strings that are
// a prefix of some `get` result need to be distinguished. All other strings collapse into one
// state, in which no `get` can succeed until the next `put`.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import type { Model } from "./model.ts";
import { show } from "./values.ts";

export interface AppendKvInput {
  readonly f: "get" | "put" | "append";
  readonly key: string | number;
  readonly value?: Json;
}

export type AppendKvOperation = Operation<AppendKvInput, string>;

/** State for any string that is not a prefix of a `get` result. */
const UNREAD = -1;

/**
 * A prefix, represented as the first `length` characters shared by the sorted results in [from,
 * to).
 */
interface Prefix {
  readonly from: number;
  readonly to: number;
  readonly length: number;
}

/**
 * Implicit trie over the `get` results. Interns prefixes as integer states without copying any
 * strings.
 */
class PrefixTable {
  /** Distinct `get` results in sorted order, so that results with a common prefix are adjacent. */
  readonly #texts: readonly string[];
  readonly #numberOf: ReadonlyMap<string, number>;
  readonly #all: Prefix[] = [];
  /** State of each known prefix, keyed by a combination of its `from` and `length`. */
  readonly #known = new Map<number, number>();
  readonly #lengthMax: number;

  constructor(texts: ReadonlySet<string>) {
    this.#texts = [...texts].sort();
    this.#numberOf = new Map(this.#texts.map((text, i) => [text, i]));
    this.#lengthMax = this.#texts.reduce((most, text) => Math.max(most, text.length), 0);
  }

  /** Returns the index of a string that some `get` returned. */
  numberOf(text: string): number {
    return this.#numberOf.get(text)!;
  }

  of(text: string): number {
    return this.#extend(0, this.#texts.length, 0, text);
  }

  /** Returns the state after appending `text`. */
  append(state: number, text: string): number {
    if (state === UNREAD) return UNREAD;
    const { from, to, length } = this.#all[state]!;
    return this.#extend(from, to, length, text);
  }

  is(state: number, text: string): boolean {
    if (state === UNREAD) return false;
    const { from, length } = this.#all[state]!;
    return text.length === length && this.#numberOf.get(text) === from;
  }

  /** Returns whether the state is a prefix of `text`. */
  mayBecome(state: number, text: string): boolean {
    if (state === UNREAD) return false;
    const { from, to } = this.#all[state]!;
    const number = this.#numberOf.get(text)!;
    return number >= from && number < to;
  }

  describe(state: number): string {
    if (state === UNREAD) return "a string that no get returned";
    const { from, length } = this.#all[state]!;
    return show(this.#texts[from]!.slice(0, length));
  }

  /** Returns the state for the results in [from, to) that contain `added` at offset `length`. */
  #extend(from: number, to: number, length: number, added: string): number {
    const end = length + added.length;
    const first = this.#firstWhere(from, to, (text) => text.slice(length, end) >= added);
    if (first === to || !this.#texts[first]!.startsWith(added, length)) return UNREAD;
    const key = first * (this.#lengthMax + 1) + end;
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    const last = this.#firstWhere(first, to, (text) => !text.startsWith(added, length));
    this.#known.set(key, this.#all.length);
    return this.#all.push({ from: first, to: last, length: end }) - 1;
  }

  #firstWhere(from: number, to: number, holds: (text: string) => boolean): number {
    let low = from;
    let high = to;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (holds(this.#texts[middle]!)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

/** Values of puts and appends that can be part of some `get` result. */
interface ReadParts {
  readonly puts: ReadonlySet<string>;
  readonly appends: ReadonlySet<string>;
}

export function readParts(init: string, operations: readonly AppendKvOperation[]): ReadParts {
  const puts = new Set<string>();
  const appends = new Set<string>();
  for (const { input: { f, value } } of operations) {
    if (f === "put") puts.add(value as string);
    else if (f === "append") appends.add(value as string);
  }
  const read: ReadParts = { puts: new Set(), appends: new Set() };
  const putLengths = lengthsOf(puts);
  const appendLengths = lengthsOf(appends);
  const sorted = [...collectGetResults(operations)].sort();
  for (let i = 0; i < sorted.length; i++) {
    const text = sorted[i]!;
    // Skip a prefix of the next result, which yields the same parts and more.
    if (sorted[i + 1]?.startsWith(text)) continue;
    const reached = new Uint8Array(text.length + 1);
    const left: number[] = [];
    const take = (
      from: number,
      lengths: readonly number[],
      parts: ReadonlySet<string>,
      found: Set<string>,
    ) => {
      for (const length of lengths) {
        if (from + length > text.length) continue;
        const part = text.slice(from, from + length);
        if (!parts.has(part)) continue;
        found.add(part);
        if (reached[from + length] === 0) left.push(from + length);
        reached[from + length] = 1;
      }
    };
    if (text.startsWith(init)) left.push(init.length);
    take(0, putLengths, puts, read.puts as Set<string>);
    while (left.length > 0) take(left.pop()!, appendLengths, appends, read.appends as Set<string>);
  }
  return read;
}

function collectGetResults(operations: readonly AppendKvOperation[]): ReadonlySet<string> {
  const responses = new Set<string>();
  for (const operation of operations) {
    if (isKnown(operation) && operation.input.f === "get") {
      responses.add(operation.output as string);
    }
  }
  return responses;
}

function lengthsOf(texts: ReadonlySet<string>): readonly number[] {
  const lengths = new Set<number>();
  for (const text of texts) lengths.add(text.length);
  return [...lengths];
}

/** Returns a model of one key with initial value `init`. It is valid only for these operations. */
export function prefixModel(
  init: string,
  operations: readonly AppendKvOperation[],
): Model<number, AppendKvOperation> {
  const beginnings = new PrefixTable(collectGetResults(operations));
  const read = readParts(init, operations);
  const putLengths = lengthsOf(read.puts);
  return {
    name: "append-kv",
    init: () => beginnings.of(init),
    hash: (state) => state,
    step(state, operation) {
      const { f, value } = operation.input;
      if (f === "put") return beginnings.of(value as string);
      if (f === "append") return beginnings.append(state, value as string);
      return !isKnown(operation) || beginnings.is(state, operation.output!) ? state : undefined;
    },
    identity(operation) {
      const { f, value } = operation.input;
      if (f === "append") return value as string;
      if (f === "put") return 2 * beginnings.of(value as string);
      return isKnown(operation) ? 2 * beginnings.numberOf(operation.output!) + 1 : "";
    },
    poorest: UNREAD,
    early({ input: { f, value } }) {
      return f === "get" || !(f === "put" ? read.puts : read.appends).has(value as string);
    },
    // A `get` can never succeed if neither the current state nor any put value is a prefix of its
    // result.
    hopeless: (state, operation) =>
      operation.input.f === "get" && isKnown(operation) &&
      !beginnings.mayBecome(state, operation.output!) &&
      !putLengths.some((length) => read.puts.has(operation.output!.slice(0, length))),
    describe: (operation) => operation.input.f,
    describeState: (state) => beginnings.describe(state),
  };
}
