// The state of the sequential model: one plain map, without partitions, limits or encodings.
//
// The model is nondeterministic where the product is, for example in `SPOP` or when it is unknown
// which of two deadlines is later. It then calls `choose`, and the checker tries every choice.

export type Words = readonly string[];
/** A normalized reply. An error is `!` followed by its code. */
export type Reply = string | number | null | readonly Reply[];
/** A reply, parts of which may be predicates that accept several replies. */
export type Expected = Reply | ((reply: Reply) => boolean) | readonly Expected[];
export type Pair<T> = readonly [string, T];

export interface ConsumerGroup {
  readonly name: string;
  readonly last: number;
  /** Sorted consumer names. */
  readonly consumers: readonly string[];
  /** Pending entries, sorted by ID. */
  readonly pending: readonly (readonly [id: number, consumer: string, deliveries: number])[];
}

/** A stream. The ID `N-1` is stored as N, and every entry has the single field `F`. */
export interface Stream {
  readonly last: number;
  readonly entries: readonly (readonly [id: number, value: string])[];
  /** Groups, sorted by name. */
  readonly groups: readonly ConsumerGroup[];
}

/** Contents by type. Strings have one character per byte, and unordered types are kept sorted. */
export interface Contents {
  string: string;
  list: readonly string[];
  set: readonly string[];
  hash: readonly Pair<string>[];
  zset: readonly Pair<number>[];
  stream: Stream;
}
export type Kind = keyof Contents;

/** Bounds on a point in partition time, in Unix milliseconds. */
export interface Interval {
  readonly minMs: number;
  readonly maxMs: number;
}

export interface Expiry extends Interval {
  /** Whether the deadline may pass during the run. */
  readonly isNear: boolean;
}

export type Value =
  & { [K in Kind]: { readonly kind: K; readonly held: Contents[K] } }[Kind]
  & { readonly expiry?: Expiry | undefined; readonly lease?: number | undefined };
/** Values by key. Values are replaced and never modified, so that states can share them. */
export type Data = Record<string, Value | undefined>;

/** A TTL that outlasts every run. */
export const LONG_TTL_MS = 100_000_000;

const EMPTY: Contents = {
  string: "",
  list: [],
  set: [],
  hash: [],
  zset: [],
  stream: { last: 0, entries: [], groups: [] },
};

/** An error reply. A command throws it before it changes anything. */
export class Failure {
  constructor(readonly reply: string) {}
}

export function fail(code = "ERR"): never {
  throw new Failure(`!${code}`);
}

/** Returns the result of `run`, or the error reply that it throws. */
export function catchFailure(run: () => Expected): Expected {
  try {
    return run();
  } catch (cause) {
    if (cause instanceof Failure) return cause.reply;
    throw cause;
  }
}

export class Database {
  /**
   * @param now partition time at which the request executes
   * @param choose returns an integer in [0, count)
   * @param isSplit whether a blocking pop may check its keys at different times
   */
  constructor(
    public data: Data,
    readonly now: Interval,
    readonly choose: (count: number) => number,
    readonly isSplit = false,
  ) {}

  has(key: string): boolean {
    return this.data[key] !== undefined;
  }

  /** Returns the contents of `key`, which are empty if it is absent. Fails on another type. */
  read<K extends Kind>(kind: K, key: string): Contents[K] {
    const value = this.data[key];
    if (value === undefined) return EMPTY[kind];
    return value.kind === kind ? value.held as Contents[K] : fail("WRONGTYPE");
  }

  /** Replaces the contents of `key` and keeps its expiry. An empty collection deletes the key. */
  write<K extends Kind>(kind: K, key: string, held: Contents[K]): void {
    const isEmpty = Array.isArray(held) && held.length === 0;
    this.data[key] = isEmpty ? undefined : { kind, held, expiry: this.data[key]?.expiry } as Value;
  }

  /** Replaces `key`, including its expiry. */
  replace<K extends Kind>(kind: K, key: string, held: Contents[K], expiry?: Expiry): void {
    this.write(kind, key, held);
    this.setExpiry(key, expiry);
  }

  /** Writes a collection and returns by how much its size changed. */
  resize<K extends "list" | "set" | "hash" | "zset">(
    kind: K,
    key: string,
    held: Contents[K],
  ): number {
    const before = this.read(kind, key).length;
    this.write(kind, key, held);
    return Math.abs(held.length - before);
  }

  /** Deletes `key` and returns the number of deleted keys. */
  delete(key: string): number {
    const count = Number(this.has(key));
    this.data[key] = undefined;
    return count;
  }

  setExpiry(key: string, expiry: Expiry | undefined): void {
    this.data[key] &&= { ...this.data[key], expiry, lease: undefined };
  }

  expiryAfter(ttlMs: number): Expiry {
    const { minMs, maxMs } = this.now;
    return { minMs: minMs + ttlMs, maxMs: maxMs + ttlMs, isNear: ttlMs < LONG_TTL_MS };
  }

  /** Returns whether deadline `a` is strictly later than `b`. No deadline is later than any. */
  isLater(a: Interval | undefined, b: Interval | undefined): boolean {
    if (a === undefined || b === undefined) return b !== undefined;
    if (a.minMs > b.maxMs) return true;
    return a.maxMs > b.minMs && this.choose(2) === 1;
  }

  /** Returns the first of `keys` that holds a non-empty collection. Fails on another type. */
  findNonEmpty(kind: "list" | "zset", keys: Words): string | undefined {
    const present = keys.filter((key) => this.has(key));
    if (present.length === 0) return undefined;
    const key = present[this.isSplit ? this.choose(present.length) : 0];
    this.read(kind, key);
    return key;
  }
}

/** Calls `run` once for every sequence of choices that it can make, and returns the results. */
export function enumerateChoices<T>(run: (choose: (count: number) => number) => T): T[] {
  const results: T[] = [];
  const prefixes: number[][] = [[]];
  for (let prefix; (prefix = prefixes.pop()) !== undefined;) {
    const choices = prefix;
    let at = 0;
    results.push(run((count) => {
      if (at === choices.length) {
        for (let other = 1; other < count; other++) prefixes.push([...choices, other]);
        choices.push(0);
      }
      return choices[at++];
    }));
  }
  return results;
}

/** Placeholder for a part of a reply that the client could not observe. It matches everything. */
export const UNOBSERVED = "?unobserved";

/** Placeholder for an error whose code the product does not guarantee. It matches every error. */
export const ANY_ERROR = "!?";

export function matches(expected: Expected, reply: Reply): boolean {
  if (reply === ANY_ERROR) return typeof expected === "string" && expected.startsWith("!");
  if (reply === UNOBSERVED) return true;
  if (typeof expected === "function") return expected(reply);
  if (!Array.isArray(expected)) return reply === expected;
  return Array.isArray(reply) && reply.length === expected.length &&
    expected.every((one, i) => matches(one, reply[i]));
}
