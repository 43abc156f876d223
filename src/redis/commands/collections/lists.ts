// List commands (LPUSH, LPOP, LRANGE, LMOVE and others). The blocking forms are in `blocking.ts`.

import {
  REDIS_ITEMS_COMPARED_MAX,
  REDIS_LIST_PIECE_LENGTH,
  REDIS_STEP_UNITS,
} from "../../../base/limits.ts";
import type { Key } from "../../../store/types.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import { syntaxError, wrongArguments } from "../../errors.ts";
import { NULL_ARRAY, OK, type Reply } from "../../../redis_data/resp/reply.ts";
import type { CollectionKinds } from "../../../redis_data/codec.ts";
import { parseInteger, parseIntegerAtLeast } from "../arguments.ts";
import {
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
  accessAllKeys,
  type Change,
  countedKeysIfAny,
  parsePopMany,
  type PopFirst,
  popFirst,
  readCommand,
  resolveIndexRange,
  writeCommand,
} from "./command_builders.ts";
import { Cost, isPauseDue, spend } from "../../../redis_data/budget.ts";
import { type Steps } from "../../../redis_data/steps.ts";
import { readRange } from "../../../redis_data/large_collections.ts";

export type End = "left" | "right";

const PUSHES = { left: "lpush", right: "rpush" } as const;
const POPS = { left: "lpop", right: "rpop" } as const;

export function parseEnd(word: string): End {
  const end = word.toLowerCase();
  if (end === "left" || end === "right") return end;
  throw syntaxError();
}

type List = CollectionKinds["list"];

function* push(list: List, end: End, members: readonly string[]): Steps<void> {
  // Push in chunks, because JavaScript limits the number of arguments of a call.
  for (let at = 0; at < members.length; at += REDIS_LIST_PIECE_LENGTH) {
    const piece = members.slice(at, at + REDIS_LIST_PIECE_LENGTH);
    if (end === "left" && Array.isArray(list)) spend(list.length * Cost.copiedByte);
    if (end === "right") list.splice(list.length, 0, ...piece);
    else list.splice(0, 0, ...piece.reverse());
    spend(piece.length * Cost.element);
    if (isPauseDue()) yield;
  }
}

function* take(list: List, end: End, countMax: number): Steps<string[]> {
  const count = Math.min(countMax, list.length);
  const from = end === "left" ? 0 : list.length - count;
  const taken = yield* readRange(list, from, from + count);
  drop(list, from, count);
  return end === "left" ? taken : taken.reverse();
}

function drop(list: List, from: number, count: number): void {
  if (!Array.isArray(list)) return list.remove(from, count);
  spend((list.length - from) * Cost.copiedByte);
  list.splice(from, count);
}

/** Returns the indexes in [from, to) at which the array contains `member`. */
function searchArray(list: readonly string[], member: string, from: number, to: number): number[] {
  spend((to - from) * Cost.step);
  const found: number[] = [];
  for (let at = from; at < to; at++) if (list[at] === member) found.push(at);
  return found;
}

/**
 * Returns the first `countMax` indexes of `member` among the `most` elements nearest to one end,
 * starting at that end. Throws `CommandError` after `REDIS_ITEMS_COMPARED_MAX` elements (invariant:
 * bounded-collection-access).
 */
function* search(
  list: List,
  member: string,
  from: End,
  countMax: number,
  most = Infinity,
): Steps<number[]> {
  const { length } = list;
  const all: number[] = [];
  // Each element may have to be compared with the whole member.
  const fitCount = Math.ceil(REDIS_STEP_UNITS / (member.length * Cost.scannedByte));
  const pieceLength = Math.min(REDIS_LIST_PIECE_LENGTH, fitCount);
  for (let done = 0; done < Math.min(length, most); done += pieceLength) {
    if (done >= REDIS_ITEMS_COMPARED_MAX) {
      throw new CommandError(
        `ERR a command may search at most ${REDIS_ITEMS_COMPARED_MAX} members of a list`,
      );
    }
    const end = Math.min(length, most, done + pieceLength);
    const [start, stop] = from === "left" ? [done, end] : [length - end, length - done];
    const found = Array.isArray(list)
      ? searchArray(list, member, start, stop)
      : list.search(member, start, stop);
    spend(found.length * Cost.hashedMember);
    if (all.push(...from === "left" ? found : found.reverse()) >= countMax) break;
    if (isPauseDue()) yield;
  }
  return all.slice(0, countMax);
}

function pushing(end: End, needsList = false): Behavior {
  const edit = writeCommand("list", PUSHES[end], function* (list, { words }) {
    if (needsList && list.length === 0) return { reply: 0, did: false };
    yield* push(list, end, words.slice(2));
    return { reply: list.length, did: true };
  });
  return { arity: -3, flags: ["write", "denyoom", "fast"], collection: edit };
}

/** Parses a non-negative count. Throws `CommandError`. */
function positive(text: string): number {
  return parseIntegerAtLeast(text, 0, "value is out of range, must be positive");
}

function popping(end: End): Behavior {
  function* pop(list: List, count: number | undefined): Steps<Change> {
    const isMissing = list.length === 0;
    const taken = yield* take(list, end, count ?? 1);
    const reply = count === undefined ? taken[0] ?? null : isMissing ? NULL_ARRAY : taken;
    return { reply, did: taken.length > 0 };
  }
  const edit = (call: PlanCall): CollectionAccess => {
    const { words } = call;
    if (words.length > 3) throw wrongArguments(words[0]);
    const count = words[2] === undefined ? undefined : positive(words[2]);
    return writeCommand("list", POPS[end], (list) => pop(list, count))(call);
  };
  return { arity: -2, flags: ["write", "fast"], reveals: () => true, collection: edit };
}

export function move(from: Key, to: Key, out: End, into: End): CollectionAccess {
  return { keys: [from, to], run: (collections) => moveOne(collections, from, to, out, into) };
}

function* moveOne(
  collections: CollectionAccessor,
  from: Key,
  to: Key,
  out: End,
  into: End,
): Steps<Reply> {
  const source = collections.find(from, "list");
  if (source === undefined) return null;
  const target = collections.open(to, "list");
  const taken = yield* take(source, out, 1);
  // A full node must see the removal, also if the list is only rotated.
  collections.changed(from);
  yield* push(target, into, taken);
  collections.changed(to);
  collections.announce(to, PUSHES[into]);
  collections.announce(from, POPS[out]);
  return taken[0];
}

export function popFirstList(word: string): PopFirst<string> {
  const end = parseEnd(word);
  return popFirst("list", POPS[end], (list, count) => take(list, end, count));
}

function insert(call: PlanCall): CollectionAccess {
  const where = call.words[2].toLowerCase();
  if (where !== "before" && where !== "after") throw syntaxError();
  return writeCommand("list", "linsert", function* (list, { words: [, , , pivot, member] }) {
    if (list.length === 0) return { reply: 0, did: false };
    const [at] = yield* search(list, pivot, "left", 1);
    if (at === undefined) return { reply: -1, did: false };
    list.splice(where === "before" ? at : at + 1, 0, member);
    return { reply: list.length, did: true };
  })(call);
}

function* remove(list: List, { words: [, , countText, member] }: PlanCall): Steps<Change> {
  const count = parseInteger(countText);
  const most = count === 0 ? Infinity : Math.abs(count);
  const found = yield* search(list, member, count < 0 ? "right" : "left", most);
  if (count < 0) found.reverse();
  // Remove runs of adjacent matches, last run first, so that the remaining indexes stay valid.
  for (let end = found.length; end > 0;) {
    let first = end - 1;
    while (first > 0 && found[first - 1] === found[first] - 1) first--;
    drop(list, found[first], end - first);
    end = first;
    if (isPauseDue()) yield;
  }
  return { reply: found.length, did: found.length > 0 };
}

function position(call: PlanCall): CollectionAccess {
  const [, , member, ...options] = call.words;
  let rank = 1;
  let count: number | undefined;
  let examined = Infinity;
  for (let i = 0; i < options.length; i += 2) {
    const value = options[i + 1];
    if (value === undefined) throw syntaxError();
    switch (options[i].toUpperCase()) {
      case "RANK":
        rank = parseInteger(value);
        if (rank === 0) {
          throw new CommandError(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use " +
              "negative to start from the end of the list",
          );
        }
        break;
      case "COUNT":
        count = parseInteger(value);
        if (count < 0) throw new CommandError("ERR COUNT can't be negative");
        break;
      case "MAXLEN": {
        const most = parseInteger(value);
        if (most < 0) throw new CommandError("ERR MAXLEN can't be negative");
        if (most > 0) examined = most;
        break;
      }
      default:
        throw syntaxError();
    }
  }
  return readCommand("list", count === undefined ? null : [], function* (list) {
    const limit = count === undefined ? 1 : count === 0 ? Infinity : count;
    const skipped = Math.abs(rank) - 1;
    const from = rank > 0 ? "left" : "right";
    const found = (yield* search(list, member, from, skipped + limit, examined)).slice(skipped);
    return count === undefined ? found[0] ?? null : found;
  })(call);
}

export const LIST_COMMANDS: readonly Command[] = family(
  { group: "list", keys: ONE_KEY, since: "1.0.0" },
  [
    {
      name: "lpush",
      summary: "Prepends elements to a list.",
      ...pushing("left"),
    },
    {
      name: "rpush",
      summary: "Appends elements to a list.",
      ...pushing("right"),
    },
    {
      name: "lpushx",
      since: "2.2.0",
      summary: "Prepends elements to a list if it exists.",
      ...pushing("left", true),
    },
    {
      name: "rpushx",
      since: "2.2.0",
      summary: "Appends elements to a list if it exists.",
      ...pushing("right", true),
    },
    {
      name: "lpop",
      summary: "Removes and returns the first elements.",
      consumes: true,
      ...popping("left"),
    },
    {
      name: "rpop",
      summary: "Removes and returns the last elements.",
      consumes: true,
      ...popping("right"),
    },
    {
      name: "llen",
      arity: 2,
      flags: ["readonly", "fast"],
      summary: "Returns the length of a list.",
      collection: readCommand("list", 0, (list) => list.length),
    },
    {
      name: "lrange",
      arity: 4,
      flags: ["readonly"],
      summary: "Returns the elements in a range of indexes.",
      collection: (call) => {
        const [start, end] = call.words.slice(2).map(parseInteger);
        const read = (list: List) => readRange(list, ...resolveIndexRange(start, end, list.length));
        return readCommand("list", [], read)(call);
      },
    },
    {
      name: "lindex",
      arity: 3,
      flags: ["readonly"],
      summary: "Returns the element at an index.",
      collection: (call) => {
        const at = parseInteger(call.words[2]);
        return readCommand("list", null, (list) => list.at(at) ?? null)(call);
      },
    },
    {
      name: "lset",
      arity: 4,
      flags: ["write", "denyoom"],
      summary: "Replaces the element at an index.",
      collection: writeCommand("list", "lset", (list, { words: [, , indexText, member] }) => {
        if (list.length === 0) throw new CommandError("ERR no such key");
        const index = parseInteger(indexText);
        const at = index < 0 ? list.length + index : index;
        if (at < 0 || at >= list.length) throw new CommandError("ERR index out of range");
        list.splice(at, 1, member);
        return { reply: OK, did: true };
      }),
    },
    {
      name: "linsert",
      arity: 5,
      flags: ["write", "denyoom"],
      since: "2.2.0",
      summary: "Inserts an element before or after another.",
      collection: insert,
    },
    {
      name: "lrem",
      arity: 4,
      flags: ["write"],
      summary: "Removes elements that equal a value.",
      collection: writeCommand("list", "lrem", remove),
    },
    {
      name: "ltrim",
      arity: 4,
      flags: ["write"],
      summary: "Trims a list to a range of indexes.",
      collection: (call) => {
        const [start, end] = call.words.slice(2).map(parseInteger);
        const key = call.words[1];
        return {
          keys: [key],
          run: (collections) => {
            const list = collections.find(key, "list");
            if (list === undefined) return OK;
            const before = list.length;
            const [from, to] = resolveIndexRange(start, end, before);
            drop(list, to, before - to);
            drop(list, 0, from);
            // As in Redis, a trim that removes nothing still triggers WATCH.
            if (list.length < before) collections.changed(key);
            else collections.touch(key);
            collections.announce(key, "ltrim");
            return OK;
          },
        };
      },
    },
    {
      name: "lpos",
      arity: -3,
      flags: ["readonly"],
      since: "6.0.6",
      summary: "Returns the indexes of matching elements.",
      collection: position,
    },
    {
      name: "lmove",
      arity: 5,
      flags: ["write", "denyoom"],
      since: "6.2.0",
      summary: "Moves an element from one list to another.",
      consumes: true,
      keys: TWO_KEYS,
      reveals: () => true,
      collection: ({ words: [, from, to, out, into] }) =>
        move(from, to, parseEnd(out), parseEnd(into)),
    },
    {
      name: "rpoplpush",
      arity: 3,
      flags: ["write", "denyoom"],
      since: "1.2.0",
      summary: "Moves the last element of a list to the head of another.",
      consumes: true,
      keys: TWO_KEYS,
      reveals: () => true,
      collection: ({ words: [, from, to] }) => move(from, to, "right", "left"),
    },
    {
      name: "lmpop",
      arity: -4,
      flags: ["write", "movablekeys"],
      since: "7.0.0",
      summary: "Pops elements from the first non-empty list.",
      consumes: true,
      keys: undefined,
      keysOf: (words) => countedKeysIfAny(words, 1),
      reveals: () => true,
      collection: (call) => accessAllKeys(parsePopMany(call.words, popFirstList)),
    },
  ],
);
