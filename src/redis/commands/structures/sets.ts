// Set commands (SADD, SMEMBERS, SSCAN and others), including union, intersection and difference.

import type { Key } from "../../../store/types.ts";
import { syntaxError } from "../../errors.ts";
import { type Reply, SetReply } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../structures/accessor.ts";
import type { CollectionKinds } from "../../../redis_data/codec.ts";
import { parseIntegerAtLeast } from "../arguments.ts";
import type { Call, CollectionAccess, Command } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import {
  ALL_KEYS,
  countedKeys,
  countedKeysIfAny,
  countOption,
  family,
  ONE_KEY,
  readCommand,
  sample,
  sampleCommand,
  scanCommand,
  spendOnInsertions,
  TWO_KEYS,
  writeCommand,
} from "./command_builders.ts";
import { Cost, hashCost, spend } from "../../../redis_data/budget.ts";

type Members = CollectionKinds["set"];

type Combine = (sets: readonly Members[]) => Set<string>;

/**
 * Tests membership and charges the lookup in an inline set. A large set charges its own lookups.
 */
function contains(set: Members, member: string): boolean {
  if (set instanceof Set) spend(3 * Cost.element);
  return set.has(member);
}

function listMembers(set: Members): string[] {
  return set instanceof Set ? [...set] : set.slice(0, set.size);
}

function collect(members: Iterable<string>, into = new Set<string>()): Set<string> {
  for (const member of members) {
    spend(hashCost(member));
    into.add(member);
  }
  return into;
}

const union: Combine = (sets) =>
  sets.reduce<Set<string>>((all, set) => collect(set, all), new Set());

const difference: Combine = ([first, ...others]) =>
  collect(listMembers(first).filter((member) => !others.some((set) => contains(set, member))));

const intersection: Combine = (sets) => {
  const [smallest, ...others] = [...sets].sort((a, b) => a.size - b.size);
  return collect(
    listMembers(smallest).filter((member) => others.every((set) => contains(set, member))),
  );
};

function readSets(structures: CollectionAccessor, keys: readonly Key[]): Members[] {
  spend(keys.length * Cost.hashedMember);
  return keys.map((key) => structures.find(key, "set") ?? new Set<string>());
}

function combining(combine: Combine): (call: Call) => CollectionAccess {
  return ({ words }) => {
    const keys = words.slice(1);
    return { keys, run: (structures) => new SetReply([...combine(readSets(structures, keys))]) };
  };
}

function storing(combine: Combine): (call: Call) => CollectionAccess {
  return ({ words }) => {
    const [, into, ...keys] = words;
    return {
      keys: [into, ...keys],
      run: (structures) => {
        const made = combine(readSets(structures, keys));
        structures.replace(into, "set", made);
        return made.size;
      },
    };
  };
}

function intersectionSize({ words }: Call): CollectionAccess {
  const count = parseIntegerAtLeast(words[1], 1, "numkeys should be greater than 0");
  if (count > words.length - 2) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  const keys = countedKeys(words, 1);
  const options = words.slice(2 + keys.length);
  const most = countOption(options, "LIMIT", 0, "LIMIT can't be negative") || Infinity;
  return {
    keys,
    run: (structures) => Math.min(most, intersection(readSets(structures, keys)).size),
  };
}

function pop(call: Call): CollectionAccess {
  const [, , count, ...rest] = call.words;
  if (rest.length > 0) throw syntaxError();
  const wanted = count === undefined
    ? 1
    : parseIntegerAtLeast(count, 0, "value is out of range, must be positive");
  return writeCommand("set", (set) => {
    const found = sample(set, wanted, call);
    for (const member of found) set.delete(member);
    const reply = count === undefined ? found[0] ?? null : new SetReply(found);
    return { reply, did: found.length > 0 };
  })(call);
}

function move({ words: [, from, to, member] }: Call): CollectionAccess {
  return {
    keys: [from, to],
    run: (structures): Reply => {
      const source = structures.find(from, "set");
      if (source === undefined) return 0;
      const target = structures.open(to, "set");
      if (!source.has(member)) return 0;
      if (from === to) return 1;
      source.delete(member);
      structures.changed(from);
      if (target.has(member)) return 1;
      target.add(member);
      structures.changed(to);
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
      edit: writeCommand("set", (set, { words }) => {
        const before = set.size;
        spendOnInsertions(set, words.length - 2);
        for (const member of words.slice(2)) set.add(member);
        return { reply: set.size - before, did: set.size > before };
      }),
    },
    {
      name: "srem",
      arity: -3,
      flags: ["write", "fast"],
      summary: "Removes members and returns the number removed.",
      edit: writeCommand("set", (set, { words }) => {
        const count = words.slice(2).filter((member) => set.delete(member)).length;
        return { reply: count, did: count > 0 };
      }),
    },
    {
      name: "smembers",
      arity: 2,
      flags: ["readonly"],
      summary: "Returns all members.",
      edit: readCommand("set", new SetReply([]), (set) => new SetReply(listMembers(set))),
    },
    {
      name: "sismember",
      arity: 3,
      flags: READS,
      summary: "Returns whether a value is a member.",
      edit: readCommand("set", 0, (set, { words }) => set.has(words[2]) ? 1 : 0),
    },
    {
      name: "smismember",
      arity: -3,
      flags: READS,
      since: "6.2.0",
      summary: "Returns whether each of several values is a member.",
      edit: readCommand(
        "set",
        ({ words }) => words.slice(2).map(() => 0),
        (set, { words }) => words.slice(2).map((member) => set.has(member) ? 1 : 0),
      ),
    },
    {
      name: "scard",
      arity: 2,
      flags: READS,
      summary: "Returns the number of members.",
      edit: readCommand("set", 0, (set) => set.size),
    },
    {
      name: "spop",
      arity: -2,
      flags: ["write", "fast"],
      summary: "Removes and returns random members.",
      reveals: () => true,
      edit: pop,
    },
    {
      name: "srandmember",
      arity: -2,
      flags: ["readonly"],
      summary: "Returns random members.",
      edit: sampleCommand("set", (set) => set, (member) => member),
    },
    {
      name: "smove",
      arity: 4,
      flags: ["write", "fast"],
      summary: "Moves a member from one set to another.",
      keys: TWO_KEYS,
      edit: move,
    },
    {
      name: "sinter",
      arity: -2,
      flags: ["readonly"],
      summary: "Returns the intersection of sets.",
      keys: ALL_KEYS,
      edit: combining(intersection),
    },
    {
      name: "sunion",
      arity: -2,
      flags: ["readonly"],
      summary: "Returns the union of sets.",
      keys: ALL_KEYS,
      edit: combining(union),
    },
    {
      name: "sdiff",
      arity: -2,
      flags: ["readonly"],
      summary: "Returns the difference of sets.",
      keys: ALL_KEYS,
      edit: combining(difference),
    },
    {
      name: "sinterstore",
      arity: -3,
      flags: ["write", "denyoom"],
      summary: "Stores the intersection of sets.",
      keys: ALL_KEYS,
      reveals: () => true,
      edit: storing(intersection),
    },
    {
      name: "sunionstore",
      arity: -3,
      flags: ["write", "denyoom"],
      summary: "Stores the union of sets.",
      keys: ALL_KEYS,
      reveals: () => true,
      edit: storing(union),
    },
    {
      name: "sdiffstore",
      arity: -3,
      flags: ["write", "denyoom"],
      summary: "Stores the difference of sets.",
      keys: ALL_KEYS,
      reveals: () => true,
      edit: storing(difference),
    },
    {
      name: "sintercard",
      arity: -3,
      flags: ["readonly", "movablekeys"],
      since: "7.0.0",
      summary: "Returns the size of the intersection of sets.",
      keys: undefined,
      keysOf: (words) => countedKeysIfAny(words, 1),
      edit: intersectionSize,
    },
    {
      name: "sscan",
      arity: -3,
      flags: ["readonly"],
      since: "2.8.0",
      summary: "Iterates over members.",
      edit: scanCommand("set", {
        all: (set) => set,
        page: (set, from, to) => set.slice(from, to),
        show: (member: string) => [member],
      }),
    },
  ],
);
