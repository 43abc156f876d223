// SORT and SORT_RO: sorts the members of a list, set or sorted set by their own value or by values
// stored under other keys.

import { compareKeys } from "../../../store/mod.ts";
import type { Key } from "../../../store/types.ts";
import { checkKeys } from "../../authorization.ts";
import { prefixOfDatabase } from "../../../redis_data/databases.ts";
import { syntaxError, WRONG_TYPE } from "../../errors.ts";
import type { Reply } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import { parseInteger } from "../arguments.ts";
import { type CollectionAccess, type Command, ONE_KEY, type PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { readAll } from "./command_builders.ts";
import { tryParseDouble } from "./scores.ts";
import { Cost, hashCost, spend, spendBytes } from "../../../redis_data/budget.ts";
import { forEachInSteps, mapInSteps, sortInSteps, type Steps } from "../../../redis_data/steps.ts";
import { readRange } from "../../../redis_data/large_collections.ts";
import { REDIS_SAMPLE_MAX, REDIS_SORT_KEYS_MAX } from "../../../base/limits.ts";

/** A parsed BY or GET pattern, which maps each member to a string key or to a hash field. */
interface KeyPattern {
  keyOf(member: string): Key;
  readonly field: string | undefined;
}

interface SortOptions {
  readonly key: Key;
  /** Source of the sort weights; `none` keeps the existing order. */
  readonly by: KeyPattern | "member" | "none";
  /** Values to return for each member. */
  readonly get: readonly (KeyPattern | "member" | "nothing")[];
  readonly offset: number;
  readonly count: number;
  readonly isReverse: boolean;
  readonly isText: boolean;
  readonly into: Key | undefined;
}

/**
 * Parses a BY or GET pattern. Returns undefined if it has no `*`, because it then refers to no key.
 */
function parseKeyPattern(pattern: string): KeyPattern | undefined {
  const star = pattern.indexOf("*");
  if (star < 0) return undefined;
  const arrow = pattern.indexOf("->", star + 1);
  const hasField = arrow >= 0 && arrow + 2 < pattern.length;
  const end = hasField ? arrow : pattern.length;
  return {
    keyOf: (member) => pattern.slice(0, star) + member + pattern.slice(star + 1, end),
    field: hasField ? pattern.slice(arrow + 2) : undefined,
  };
}

/** Parses the options of SORT. Throws `CommandError`. */
function parseSortOptions(words: readonly string[], mayStore: boolean): SortOptions {
  let by: SortOptions["by"] = "member";
  const get: SortOptions["get"][number][] = [];
  let [offset, count] = [0, -1];
  let isReverse = false;
  let isText = false;
  let into: Key | undefined;
  let at = 2;
  const next = () => {
    const word = words[at++];
    if (word === undefined) throw syntaxError();
    return word;
  };
  while (at < words.length) {
    const option = next().toUpperCase();
    if (option === "ASC") isReverse = false;
    else if (option === "DESC") isReverse = true;
    else if (option === "ALPHA") isText = true;
    else if (option === "LIMIT") [offset, count] = [parseInteger(next()), parseInteger(next())];
    else if (option === "BY") by = parseKeyPattern(next()) ?? "none";
    else if (option === "GET") {
      const pattern = next();
      get.push(pattern === "#" ? "member" : parseKeyPattern(pattern) ?? "nothing");
    } else if (option === "STORE" && mayStore) into = next();
    else throw syntaxError();
  }
  return { key: words[1], by, get, offset, count, isReverse, isText, into };
}

/**
 * Returns the members under a key in their natural order. Throws `CommandError` for other types.
 */
function* readMembers(
  collections: CollectionAccessor,
  key: Key,
): Steps<{ members: string[]; isSet: boolean }> {
  const stored = collections.heldBy(key);
  switch (stored) {
    case undefined:
      return { members: [], isSet: false };
    case "list": {
      const list = collections.find(key, stored)!;
      return { members: yield* readRange(list, 0, list.length), isSet: false };
    }
    case "set":
      return { members: yield* readAll(collections.find(key, stored)!), isSet: true };
    case "zset": {
      const scored = yield* readAll(collections.find(key, stored)!);
      return { members: scored.map(({ member }) => member), isSet: false };
    }
    default:
      throw new CommandError(WRONG_TYPE);
  }
}

function resolvePattern(
  collections: CollectionAccessor,
  { keyOf, field }: KeyPattern,
  member: string,
): string | undefined {
  const key = keyOf(member);
  spend(Cost.key + hashCost(key));
  if (field === undefined) return collections.text(key);
  return collections.heldBy(key) === "hash" ? collections.find(key, "hash")?.get(field) : undefined;
}

/** Sorts the members as the options specify. Throws `CommandError` if a weight is not a number. */
function* ordered(
  collections: CollectionAccessor,
  members: readonly string[],
  options: SortOptions,
): Steps<string[]> {
  const { by, isText, isReverse } = options;
  if (by === "none") return isReverse ? members.toReversed() : [...members];
  const weighed = yield* mapInSteps(members, (member) => {
    const text = by === "member" ? member : resolvePattern(collections, by, member);
    // Redis parses a number only up to the first NUL byte.
    const digits = text?.split("\0", 1)[0];
    const number = isText || !digits ? 0 : tryParseDouble(digits.trimStart());
    if (number === undefined) {
      throw new CommandError("ERR One or more scores can't be converted into double");
    }
    return { member, text, number };
  });
  const compare = isText
    ? (a?: string, b?: string) =>
      a === undefined || b === undefined
        ? Number(a !== undefined) - Number(b !== undefined)
        : compareKeys(a, b)
    : () => 0;
  const sorted = yield* sortInSteps(weighed, (a, b) => {
    const comparedBytes = isText ? a.text?.length ?? 0 : a.member.length;
    spend(2 * Cost.element + comparedBytes * Cost.copiedByte);
    const order = a.number === b.number ? compare(a.text, b.text) : a.number < b.number ? -1 : 1;
    const decided = order !== 0 || isText ? order : compareKeys(a.member, b.member);
    return isReverse ? -decided : decided;
  });
  return sorted.map(({ member }) => member);
}

/** Returns the distinct keys that the BY and GET patterns refer to. */
function* listNeededKeys({ by, get }: SortOptions, members: readonly string[]): Steps<Key[]> {
  const keys = new Set<Key>();
  for (const pattern of [by, ...get]) {
    if (typeof pattern === "string") continue;
    yield* forEachInSteps(members, (member) => {
      const key = pattern.keyOf(member);
      spend(Cost.key + hashCost(key));
      spendBytes(key.length);
      if (keys.add(key).size <= REDIS_SORT_KEYS_MAX) return;
      throw new CommandError(`ERR SORT may look up at most ${REDIS_SORT_KEYS_MAX} keys`);
    });
  }
  return [...keys];
}

function sort({ client, words, database }: PlanCall, mayStore: boolean): CollectionAccess {
  const prefix = prefixOfDatabase(database);
  const given = parseSortOptions(words, mayStore);
  const { key, into, offset, count, get } = given;
  return {
    keys: into === undefined ? [key] : [key, into],
    *run(collections): Steps<Reply> {
      const { members, isSet } = yield* readMembers(collections, key);
      // A set has no natural order, so sort it to make the result deterministic.
      const options: SortOptions = given.by === "none" && isSet
        ? { ...given, by: "member", isText: true }
        : given;
      const needed = yield* listNeededKeys(options, members);
      if (client.principal !== undefined) {
        checkKeys(client.principal, needed.map((key) => prefix + key), "all");
      }
      collections.need(needed);
      const from = Math.max(0, offset);
      const chosen = (yield* ordered(collections, members, options))
        .slice(from, count < 0 ? undefined : from + count);
      if (chosen.length * get.length > REDIS_SAMPLE_MAX) {
        throw new CommandError(`ERR SORT may return at most ${REDIS_SAMPLE_MAX} values`);
      }
      const results: (string | null)[] = get.length === 0 ? chosen : [];
      yield* forEachInSteps(get.length === 0 ? [] : chosen, (member) => {
        for (const pattern of get) {
          if (typeof pattern === "string") results.push(pattern === "member" ? member : null);
          else results.push(resolvePattern(collections, pattern, member) ?? null);
        }
      }, get.length * Cost.readMember);
      if (into === undefined) return results;
      collections.replace(into, "list", results.map((result) => result ?? ""));
      collections.announce(into, results.length > 0 ? "sortstore" : "del");
      return results.length;
    },
  };
}

/** The number of arguments of the options that have any. */
const ARGUMENT_COUNTS: Readonly<Record<string, number>> = { BY: 1, GET: 1, LIMIT: 2, STORE: 1 };

/**
 * Returns the source key and the key after the last STORE. Option values are skipped, since a
 * pattern may be "store".
 */
function keysOf(words: readonly string[]): readonly Key[] {
  let into: Key | undefined;
  for (let at = 2; at < words.length - 1; at++) {
    const option = words[at].toUpperCase();
    if (option === "STORE") into = words[at + 1];
    at += ARGUMENT_COUNTS[option] ?? 0;
  }
  return into === undefined ? [words[1]] : [words[1], into];
}

export const SORTING_COMMANDS: readonly Command[] = [
  {
    name: "sort",
    arity: -2,
    flags: ["write", "denyoom", "movablekeys"],
    group: "generic",
    since: "1.0.0",
    summary: "Sorts a list, set or sorted set, and optionally stores the result.",
    findsKeys: true,
    keysOf,
    sources: "first",
    reveals: () => true,
    collection: (call) => sort(call, true),
  },
  {
    name: "sort_ro",
    arity: -2,
    flags: ["readonly", "movablekeys"],
    group: "generic",
    since: "7.0.0",
    summary: "Returns the sorted members of a list, set or sorted set.",
    keys: ONE_KEY,
    findsKeys: true,
    collection: (call) => sort(call, false),
  },
];
