// Set commands (SADD, SMEMBERS, SSCAN and others), including union, intersection and difference.

import type { Key } from "../../../store/types.ts";
import { syntaxError } from "../../errors.ts";
import { type Reply, SetReply } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import type { CollectionKinds } from "../../../redis_data/codec.ts";
import { parseIntegerAtLeast } from "../arguments.ts";
import {
  ALL_KEYS,
  type Behavior,
  type CollectionAccess,
  type Command,
  family,
  ONE_KEY,
  type PlanCall,
  TWO_KEYS,
} from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import {
  countedKeys,
  countedKeysIfAny,
  countOption,
  fetchItemCursor,
  memberReadCommand,
  readAll,
  readCommand,
  removeCommand,
  sample,
  sampleCommand,
  scanCommand,
  writeCommand,
} from "./command_builders.ts";
import { Cost, hashCost, isPauseDue, spend } from "../../../redis_data/budget.ts";
import { forEachInSteps, mapInSteps, type Steps } from "../../../redis_data/steps.ts";
import type { EventName } from "../../../redis_data/events.ts";

type Members = CollectionKinds["set"];

type Combine = (sets: readonly Members[]) => Steps<Set<string>>;

/**
 * Tests membership and charges the lookup in an inline set. A large set charges its own lookups.
 */
function contains(set: Members, member: string): boolean {
  if (set instanceof Set) spend(3 * Cost.element);
  return set.has(member);
}

function addMember(set: Set<string>, member: string): void {
  spend(hashCost(member));
  set.add(member);
}

function* union(sets: readonly Members[]): Steps<Set<string>> {
  const all = new Set<string>();
  for (const set of new Set(sets)) {
    yield* forEachInSteps(yield* readAll(set), (member) => addMember(all, member));
  }
  return all;
}

/** Returns the members of `first` that all other sets contain, or that none contains. */
function* filter([first, ...others]: readonly Members[], isWanted: boolean): Steps<Set<string>> {
  const members = new Set<string>();
  for (const member of yield* readAll(first)) {
    if (others.every((set) => contains(set, member) === isWanted)) addMember(members, member);
    if (isPauseDue()) yield;
  }
  return members;
}

const difference: Combine = (sets) => filter(sets, false);
const intersection: Combine = (sets) =>
  filter([...new Set(sets)].sort((a, b) => a.size - b.size), true);

function* combineSets(
  collections: CollectionAccessor,
  keys: readonly Key[],
  combine: Combine,
): Steps<Set<string>> {
  const find = (key: Key) => collections.find(key, "set") ?? new Set<string>();
  return yield* combine(yield* mapInSteps(keys, find, Cost.key));
}

function combining(combine: Combine): Behavior {
  const edit = ({ words }: PlanCall): CollectionAccess => {
    const keys = words.slice(1);
    return {
      keys,
      isBulk: true,
      *run(collections) {
        return new SetReply([...yield* combineSets(collections, keys, combine)]);
      },
    };
  };
  return { arity: -2, flags: ["readonly"], keys: ALL_KEYS, collection: edit };
}

function storing(combine: Combine, event: EventName): Behavior {
  const edit = ({ words }: PlanCall): CollectionAccess => {
    const [, into, ...keys] = words;
    return {
      keys: [into, ...keys],
      *run(collections) {
        const made = yield* combineSets(collections, keys, combine);
        collections.replace(into, "set", made);
        collections.announce(into, made.size > 0 ? event : "del");
        return made.size;
      },
    };
  };
  return {
    arity: -3,
    flags: ["write", "denyoom"],
    keys: ALL_KEYS,
    sources: "rest",
    reveals: () => true,
    collection: edit,
  };
}

function intersectionSize({ words }: PlanCall): CollectionAccess {
  const count = parseIntegerAtLeast(words[1], 1, "numkeys should be greater than 0");
  if (count > words.length - 2) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  const keys = countedKeys(words, 1);
  const options = words.slice(2 + keys.length);
  const most = countOption(options, "LIMIT", 0, "LIMIT can't be negative") || Infinity;
  return {
    keys,
    isBulk: true,
    *run(collections) {
      return Math.min(most, (yield* combineSets(collections, keys, intersection)).size);
    },
  };
}

function pop(call: PlanCall): CollectionAccess {
  const [, , count, ...rest] = call.words;
  if (rest.length > 0) throw syntaxError();
  const limit = count === undefined
    ? 1
    : parseIntegerAtLeast(count, 0, "value is out of range, must be positive");
  return writeCommand("set", "spop", function* (set) {
    const found = yield* sample(set, limit, call);
    yield* forEachInSteps(found, (member) => set.delete(member), Cost.hashedMember);
    const reply = count === undefined ? found[0] ?? null : new SetReply(found);
    return { reply, did: found.length > 0 };
  })(call);
}

function move({ words: [, from, to, member] }: PlanCall): CollectionAccess {
  return {
    keys: [from, to],
    run: (collections): Reply => {
      const source = collections.find(from, "set");
      if (source === undefined) return 0;
      const target = collections.open(to, "set");
      if (!source.has(member)) return 0;
      if (from === to) return 1;
      source.delete(member);
      collections.changed(from);
      collections.announce(from, "srem");
      if (target.has(member)) return 1;
      target.add(member);
      collections.changed(to);
      collections.announce(to, "sadd");
      return 1;
    },
  };
}

const READS = ["readonly", "fast"] as const;

export const SET_COMMANDS: readonly Command[] = family(
  { group: "set", keys: ONE_KEY, since: "1.0.0" },
  [
    {
      name: "sadd",
      arity: -3,
      flags: ["write", "denyoom", "fast"],
      summary: "Adds members and returns the number added.",
      collection: writeCommand("set", "sadd", function* (set, { words }) {
        const before = set.size;
        yield* forEachInSteps(words.slice(2), (member) => set.add(member), Cost.insertedMember);
        return { reply: set.size - before, did: set.size > before };
      }),
    },
    {
      name: "srem",
      arity: -3,
      flags: ["write", "fast"],
      summary: "Removes members and returns the number removed.",
      collection: removeCommand("set", "srem"),
    },
    {
      name: "smembers",
      arity: 2,
      flags: ["readonly"],
      summary: "Returns all members.",
      collection: readCommand("set", new SetReply([]), function* (set) {
        return new SetReply(yield* readAll(set));
      }),
    },
    {
      name: "sismember",
      arity: 3,
      flags: READS,
      summary: "Returns whether a value is a member.",
      collection: readCommand("set", 0, (set, { words }) => set.has(words[2]) ? 1 : 0),
    },
    {
      name: "smismember",
      arity: -3,
      flags: READS,
      since: "6.2.0",
      summary: "Returns whether each of several values is a member.",
      collection: memberReadCommand("set", 0, (set, member) => set.has(member) ? 1 : 0),
    },
    {
      name: "scard",
      arity: 2,
      flags: READS,
      summary: "Returns the number of members.",
      collection: readCommand("set", 0, (set) => set.size),
    },
    {
      name: "spop",
      arity: -2,
      flags: ["write", "fast"],
      summary: "Removes and returns random members.",
      consumes: true,
      reveals: () => true,
      collection: pop,
    },
    {
      name: "srandmember",
      arity: -2,
      flags: ["readonly"],
      summary: "Returns random members.",
      collection: sampleCommand("set", (set) => set, (member) => member),
    },
    {
      name: "smove",
      arity: 4,
      flags: ["write", "fast"],
      summary: "Moves a member from one set to another.",
      keys: TWO_KEYS,
      collection: move,
    },
    {
      name: "sinter",
      summary: "Returns the intersection of sets.",
      ...combining(intersection),
    },
    {
      name: "sunion",
      summary: "Returns the union of sets.",
      ...combining(union),
    },
    {
      name: "sdiff",
      summary: "Returns the difference of sets.",
      ...combining(difference),
    },
    {
      name: "sinterstore",
      summary: "Stores the intersection of sets.",
      ...storing(intersection, "sinterstore"),
    },
    {
      name: "sunionstore",
      summary: "Stores the union of sets.",
      ...storing(union, "sunionstore"),
    },
    {
      name: "sdiffstore",
      summary: "Stores the difference of sets.",
      ...storing(difference, "sdiffstore"),
    },
    {
      name: "sintercard",
      arity: -3,
      flags: ["readonly", "movablekeys"],
      since: "7.0.0",
      summary: "Returns the size of the intersection of sets.",
      keys: undefined,
      keysOf: (words) => countedKeysIfAny(words, 1),
      collection: intersectionSize,
    },
    {
      name: "sscan",
      arity: -3,
      flags: ["readonly"],
      since: "2.8.0",
      summary: "Iterates over members.",
      isPortable: false,
      prepare: fetchItemCursor,
      collection: scanCommand("set", {
        all: (set) => set,
        page: (set, from, to, mayStop) => set.slice(from, to, mayStop),
        show: (member: string) => [member],
      }),
    },
  ],
);
