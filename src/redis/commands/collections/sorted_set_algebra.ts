// Union, intersection and difference of sorted sets. A plain set is treated as a sorted set whose
// scores are 1.

import type { Key } from "../../../store/types.ts";
import { syntaxError } from "../../errors.ts";
import type { Reply } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import { SortedSet } from "../../../redis_data/sorted_set.ts";
import { type CollectionAccess, type Command, family, type PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { countedKeys, countedKeysIfAny, countOption, readAll } from "./command_builders.ts";
import { tryParseDouble } from "./scores.ts";
import { scoredReply } from "./sorted_sets.ts";
import { Cost, hashCost, spend } from "../../../redis_data/budget.ts";
import { forEachInSteps, mapInSteps, type Steps } from "../../../redis_data/steps.ts";
import type { EventName } from "../../../redis_data/events.ts";

/**
 * An input with its weight applied. Intersections and differences list only one input and look its
 * members up in the others, so those may be too large to list.
 */
interface Scores {
  readonly size: number;
  forEach(visit: (member: string, score: number) => void): Steps<void>;
  get(member: string): number | undefined;
}

type Aggregate = (a: number, b: number) => number;
type Combine = (all: readonly Scores[], aggregate: Aggregate) => Steps<Map<string, number>>;

/** Replaces NaN, from `inf - inf` or `inf * 0`, with 0, as Redis does. */
function orZero(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

const sum: Aggregate = (a, b) => orZero(a + b);
/** AGGREGATE functions. The second operand may be NaN. */
const AGGREGATES: Readonly<Record<string, Aggregate>> = {
  SUM: sum,
  MIN: (a, b) => b < a ? b : a,
  MAX: (a, b) => b > a ? b : a,
};

const union: Combine = function* (all, aggregate) {
  const made = new Map<string, number>();
  for (const scores of all) {
    yield* scores.forEach((member, score) => {
      const before = made.get(member);
      const own = orZero(score);
      made.set(member, before === undefined ? own : aggregate(before, own));
    });
  }
  return made;
};

const intersection: Combine = function* (all, aggregate) {
  // With infinite scores the order of aggregation matters, and Redis starts with the smallest set.
  const [smallest, ...others] = [...all].sort((a, b) => a.size - b.size);
  const made = yield* union([smallest], aggregate);
  for (const other of others) {
    yield* forEachInSteps(made, ([member, score]) => {
      const found = other.get(member);
      if (found === undefined) made.delete(member);
      else made.set(member, aggregate(score, found));
    });
  }
  return made;
};

const difference: Combine = function* ([first, ...others], aggregate) {
  const made = yield* union([first], aggregate);
  for (const other of others) {
    yield* forEachInSteps(
      made.keys(),
      (member) => other.get(member) !== undefined && made.delete(member),
    );
  }
  return made;
};

function readScores(collections: CollectionAccessor, key: Key, weight: number): Scores {
  const set = collections.heldBy(key) === "set" ? collections.find(key, "set") : undefined;
  const sorted = set === undefined ? collections.find(key, "zset") : undefined;
  return {
    size: (set ?? sorted)?.size ?? 0,
    *forEach(visit) {
      const weigh = (member: string, score: number) => {
        spend(hashCost(member));
        visit(member, score * weight);
      };
      if (set !== undefined) {
        yield* forEachInSteps(yield* readAll(set), (scored) => weigh(scored, 1));
      }
      if (sorted === undefined) return;
      yield* forEachInSteps(yield* readAll(sorted), ({ member, score }) => weigh(member, score));
    },
    get(member) {
      spend(hashCost(member));
      const score = set?.has(member) ? 1 : sorted?.score(member);
      return score === undefined ? undefined : score * weight;
    },
  };
}

interface CombinationOptions {
  readonly keys: readonly Key[];
  readonly weights: readonly number[];
  readonly aggregate: Aggregate;
  readonly withScores: boolean;
}

/** Parses the keys and options, given the index `at` of the `numkeys` argument. */
function parseOptions(
  words: readonly string[],
  at: number,
  isDifference: boolean,
): CombinationOptions {
  const keys = countedKeys(words, at);
  let weights = keys.map(() => 1);
  let aggregate = sum;
  let withScores = false;
  const options = words.slice(at + 1 + keys.length);
  for (let i = 0; i < options.length; i++) {
    const option = options[i].toUpperCase();
    if (option === "WITHSCORES" && at === 1) withScores = true;
    else if (option === "WEIGHTS" && !isDifference && i + keys.length < options.length) {
      weights = options.slice(i + 1, i + 1 + keys.length).map((text) => {
        const weight = tryParseDouble(text);
        if (weight === undefined) throw new CommandError("ERR weight value is not a float");
        return weight;
      });
      i += keys.length;
    } else if (option === "AGGREGATE" && !isDifference && i + 1 < options.length) {
      const named = AGGREGATES[options[++i].toUpperCase()];
      if (named === undefined) throw syntaxError();
      aggregate = named;
    } else throw syntaxError();
  }
  return { keys, weights, aggregate, withScores };
}

function* combineSets(
  collections: CollectionAccessor,
  combine: Combine,
  { keys, weights, aggregate }: CombinationOptions,
): Steps<Map<string, number>> {
  const read = (i: number) => readScores(collections, keys[i], weights[i]);
  return yield* combine(yield* mapInSteps(keys.keys(), read, Cost.key), aggregate);
}

function replying(combine: Combine): (call: PlanCall) => CollectionAccess {
  return ({ words }) => {
    const options = parseOptions(words, 1, combine === difference);
    return {
      keys: options.keys,
      isBulk: true,
      *run(collections): Steps<Reply> {
        const scores = yield* combineSets(collections, combine, options);
        const members = scores.entries().map(([member, score]) => ({ member, score }));
        const { ranked } = yield* SortedSet.from(members);
        return options.withScores ? yield* scoredReply(ranked) : ranked.map(({ member }) => member);
      },
    };
  };
}

function storing(combine: Combine, event: EventName): (call: PlanCall) => CollectionAccess {
  return ({ words }) => {
    const into = words[1];
    const options = parseOptions(words, 2, combine === difference);
    return {
      keys: [into, ...options.keys],
      *run(collections) {
        const scores = yield* combineSets(collections, combine, options);
        // Weights can produce -0, which appears in replies but is stored as 0.
        const members = scores.entries().map(([member, score]) => ({ member, score: score + 0 }));
        collections.replace(into, "zset", yield* SortedSet.from(members));
        collections.announce(into, scores.size > 0 ? event : "del");
        return scores.size;
      },
    };
  };
}

function intersectionSize({ words }: PlanCall): CollectionAccess {
  const keys = countedKeys(words, 1);
  const options = words.slice(2 + keys.length);
  const most = countOption(options, "LIMIT", 0, "LIMIT can't be negative") || Infinity;
  const parsed = { keys, weights: keys.map(() => 1), aggregate: sum, withScores: false };
  return {
    keys,
    isBulk: true,
    *run(collections) {
      return Math.min(most, (yield* combineSets(collections, intersection, parsed)).size);
    },
  };
}

const READS = ["readonly", "movablekeys"] as const;
const WRITES = ["write", "denyoom", "movablekeys"] as const;

function keysAt(at: number): (words: readonly string[]) => readonly Key[] {
  return (words) => {
    const sources = countedKeysIfAny(words, at);
    return sources.length === 0 ? [] : [...words.slice(1, at), ...sources];
  };
}

const reads = { arity: -3, flags: READS, since: "6.2.0", keysOf: keysAt(1) } as const;
const writes = {
  arity: -4,
  flags: WRITES,
  since: "2.0.0",
  keysOf: keysAt(2),
  sources: "rest",
  reveals: () => true,
} as const;

export const SORTED_SET_COMBINATION_COMMANDS: readonly Command[] = family(
  { group: "sorted-set", since: "2.0.0" },
  [
    {
      ...reads,
      name: "zunion",
      summary: "Returns the union of sorted sets.",
      collection: replying(union),
    },
    {
      ...reads,
      name: "zinter",
      summary: "Returns the intersection of sorted sets.",
      collection: replying(intersection),
    },
    {
      ...reads,
      name: "zdiff",
      summary: "Returns the difference of sorted sets.",
      collection: replying(difference),
    },
    {
      ...reads,
      name: "zintercard",
      since: "7.0.0",
      summary: "Returns the size of the intersection of sorted sets.",
      collection: intersectionSize,
    },
    {
      ...writes,
      name: "zunionstore",
      summary: "Stores the union of sorted sets.",
      collection: storing(union, "zunionstore"),
    },
    {
      ...writes,
      name: "zinterstore",
      summary: "Stores the intersection of sorted sets.",
      collection: storing(intersection, "zinterstore"),
    },
    {
      ...writes,
      name: "zdiffstore",
      since: "6.2.0",
      summary: "Stores the difference of sorted sets.",
      collection: storing(difference, "zdiffstore"),
    },
  ],
);
