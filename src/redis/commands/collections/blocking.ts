// Blocking pops and moves on lists and sorted sets (BLPOP, BLMOVE, BZPOPMIN and others), which job
// queues rely on. Inside MULTI/EXEC they do not block.

import type { Steps } from "../../../redis_data/steps.ts";
import type { Key } from "../../../store/types.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import { NULL_ARRAY, type Reply } from "../../../redis_data/resp/reply.ts";
import {
  type BlockingCall,
  type CollectionAccess,
  type Command,
  family,
  type PlanCall,
  TWO_KEYS,
} from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import {
  countedKeysIfAny,
  type FirstNonEmpty,
  parsePopMany,
  type PopFirst,
} from "./command_builders.ts";
import { move, parseEnd, popFirstList } from "./lists.ts";
import { tryParseDouble } from "./scores.ts";
import { popFirstScored } from "./sorted_sets.ts";

/** Key positions: all arguments except the last, which is the timeout. */
const KEYS_BEFORE_TIME = { first: 1, last: -2, step: 1 } as const;
/** Largest accepted timeout. Redis allows 63 bits, but a JavaScript number is exact only to 53. */
const TIMEOUT_MS_MAX = Number.MAX_SAFE_INTEGER;

/** Parses a timeout in seconds. Zero becomes `Infinity`. Throws `CommandError`. */
function parseTimeoutMs(text: string): number {
  const seconds = tryParseDouble(text);
  if (seconds === undefined) throw new CommandError("ERR timeout is not a float or out of range");
  if (seconds < 0) throw new CommandError("ERR timeout is negative");
  const ms = Math.ceil(seconds * 1000);
  if (ms > TIMEOUT_MS_MAX) throw new CommandError("ERR timeout is out of range");
  return ms === 0 ? Infinity : ms;
}

/**
 * The two handlers of a blocking command: `collection` inside a transaction, and `blockingCall`
 * otherwise.
 */
interface BlockingHandlers {
  collection(call: PlanCall): CollectionAccess;
  blockingCall(call: PlanCall): BlockingCall;
}

/** Builds the handlers of a command that pops from the first non-empty key. */
function blockingHandlers(
  queue: "list" | "zset",
  firstOf: (words: readonly string[]) => FirstNonEmpty,
  timeAt: number,
): BlockingHandlers {
  const blockingCall = ({ words }: PlanCall): BlockingCall => {
    const timeoutMs = parseTimeoutMs(words.at(timeAt)!);
    const { keys, from } = firstOf(words);
    const edit = (some: readonly Key[]) => ({ keys: some, run: from(some) });
    return { keys, timeoutMs, ignoresOtherTypes: true, queue, collection: edit };
  };
  const edit = (call: PlanCall) => {
    const { keys, collection: edit } = blockingCall(call);
    return edit(keys);
  };
  return { collection: edit, blockingCall };
}

/** Builds the handlers of a single-element blocking pop. A score follows its member. */
function popping(queue: "list" | "zset", pop: PopFirst<string | readonly Reply[]>) {
  function* popOne(collections: CollectionAccessor, keys: readonly Key[]): Steps<Reply> {
    const found = yield* pop(collections, keys, 1);
    if (found === NULL_ARRAY) return NULL_ARRAY;
    const [key, [item]] = found;
    return typeof item === "string" ? [key, item] : [key, ...item];
  }
  const handlers = blockingHandlers(queue, (words) => ({
    keys: words.slice(1, -1),
    from: (keys) => (collections) => popOne(collections, keys),
  }), -1);
  return { arity: -3, keys: KEYS_BEFORE_TIME, ...handlers };
}

/**
 * Builds the handlers of BLMPOP or BZMPOP, which take a timeout followed by the arguments of LMPOP
 * or ZMPOP.
 */
function poppingMany(queue: "list" | "zset", parseEnd: (word: string) => PopFirst<Reply>) {
  return blockingHandlers(queue, (words) => parsePopMany(words.toSpliced(1, 1), parseEnd), 1);
}

/**
 * Builds the handlers of a blocking move. `ends` returns the source end and the destination end.
 */
function moving(ends: (words: readonly string[]) => readonly [string, string]): BlockingHandlers {
  const blockingCall = ({ words }: PlanCall): BlockingCall => {
    const timeoutMs = parseTimeoutMs(words.at(-1)!);
    const [out, into] = ends(words).map(parseEnd);
    const edit = move(words[1], words[2], out, into);
    const keys = [words[1]];
    return { keys, timeoutMs, ignoresOtherTypes: false, queue: "list", collection: () => edit };
  };
  return { collection: (call) => blockingCall(call).collection([]), blockingCall };
}

const BASE = {
  group: "list",
  flags: ["write", "noscript", "blocking"],
  since: "2.0.0",
  reveals: () => true,
  consumes: true,
} as const;
const SORTED = { group: "sorted-set", since: "5.0.0" } as const;
const MANY = {
  arity: -5,
  flags: [...BASE.flags, "movablekeys"],
  since: "7.0.0",
  keysOf: (words: readonly string[]) => countedKeysIfAny(words, 2),
} as const;

export const BLOCKING_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "blpop",
    summary: "Pops the first element of the first non-empty list, blocking until one is available.",
    ...popping("list", popFirstList("left")),
  },
  {
    name: "brpop",
    summary: "Pops the last element of the first non-empty list, blocking until one is available.",
    ...popping("list", popFirstList("right")),
  },
  {
    ...MANY,
    name: "blmpop",
    summary: "Pops elements from the first non-empty list, blocking until one is available.",
    ...poppingMany("list", popFirstList),
  },
  {
    name: "blmove",
    arity: 6,
    flags: ["denyoom", ...BASE.flags],
    since: "6.2.0",
    summary: "Moves an element between lists, blocking until one is available.",
    keys: TWO_KEYS,
    ...moving((words) => [words[3], words[4]]),
  },
  {
    name: "brpoplpush",
    arity: 4,
    flags: ["denyoom", ...BASE.flags],
    since: "2.2.0",
    summary:
      "Moves the last element of a list to the head of another, blocking until one is available.",
    keys: TWO_KEYS,
    ...moving(() => ["right", "left"]),
  },
  {
    ...SORTED,
    name: "bzpopmin",
    summary: "Pops the member with the lowest score, blocking until one is available.",
    ...popping("zset", popFirstScored("min")),
  },
  {
    ...SORTED,
    name: "bzpopmax",
    summary: "Pops the member with the highest score, blocking until one is available.",
    ...popping("zset", popFirstScored("max")),
  },
  {
    ...SORTED,
    ...MANY,
    name: "bzmpop",
    summary: "Pops members from the first non-empty sorted set, blocking until one is available.",
    ...poppingMany("zset", popFirstScored),
  },
]);
