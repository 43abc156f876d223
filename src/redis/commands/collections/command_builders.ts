// Handler builders and argument parsers that the collection commands share: reads, writes, scans
// and random sampling.

import { replayDraws } from "../random_choice.ts";
import {
  REDIS_ITEMS_READ_MAX,
  REDIS_SAMPLE_MAX,
  REDIS_STEP_MEMBERS,
} from "../../../base/limits.ts";
import type { Key } from "../../../store/types.ts";
import { syntaxError } from "../../errors.ts";
import { compileMatcher } from "../../glob.ts";
import { NULL_ARRAY, type Reply } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import { checkCount, readRange, type Sliceable } from "../../../redis_data/large_collections.ts";
import {
  type CollectionKind,
  type CollectionKinds,
  isLargeCollection,
  type Kind,
} from "../../../redis_data/codec.ts";
import { parseInteger, parseIntegerAtLeast, parseScanOptions } from "../arguments.ts";
import type { CollectionAccess, PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { Cost, isPauseDue, spend } from "../../../redis_data/budget.ts";
import {
  afterSteps,
  countInSteps,
  mapInSteps,
  type MaybeSteps,
  type Steps,
} from "../../../redis_data/steps.ts";
import type { EventName } from "../../../redis_data/events.ts";

/**
 * Builds a handler that reads the collection under the first key. The reply is `none` if the key is
 * absent.
 */
export function readCommand<K extends Kind>(
  kind: K,
  none: Reply | ((call: PlanCall) => Reply),
  result: (collection: CollectionKinds[K], call: PlanCall) => MaybeSteps<Reply>,
): (call: PlanCall) => CollectionAccess {
  return (call) => {
    const key = call.words[1];
    return {
      keys: [key],
      run: (collections) => {
        const collection = collections.find(key, kind);
        if (collection !== undefined) return result(collection, call);
        return typeof none === "function" ? none(call) : none;
      },
    };
  };
}

/** Result of a command that may modify a collection. */
export interface Change {
  readonly reply: Reply;
  /** Whether the collection was modified. */
  readonly did: boolean;
  readonly ackedCount?: number;
}

/**
 * Builds a handler that modifies the collection under the first key, starting empty if the key is
 * absent. A modification announces `event`.
 */
export function writeCommand<K extends CollectionKind>(
  kind: K,
  event: EventName,
  change: (
    collection: CollectionKinds[K],
    call: PlanCall,
  ) => MaybeSteps<Change>,
): (call: PlanCall) => CollectionAccess {
  return (call) => {
    const key = call.words[1];
    return {
      keys: [key],
      run: (collections) =>
        afterSteps(change(collections.open(key, kind), call), ({ reply, did }) => {
          if (!did) return reply;
          collections.changed(key);
          collections.announce(key, event);
          return reply;
        }),
    };
  };
}

/** Builds the handler of SREM, HDEL or ZREM. */
export function removeCommand(
  kind: Exclude<CollectionKind, "list">,
  event: EventName,
): (call: PlanCall) => CollectionAccess {
  return writeCommand(kind, event, function* (collection, { words }) {
    const remove = (member: string) => collection.delete(member);
    const count = yield* countInSteps(words.slice(2), remove, Cost.hashedMember);
    return { reply: count, did: count > 0 };
  });
}

/**
 * Builds the handler of a command that looks up each argument. `none` is an absent key's result.
 */
export function memberReadCommand<K extends Kind>(
  kind: K,
  none: Reply,
  readMember: (collection: CollectionKinds[K], member: string) => Reply,
): (call: PlanCall) => CollectionAccess {
  return readCommand(
    kind,
    ({ words }) => words.slice(2).map(() => none),
    (collection, { words }) =>
      mapInSteps(words.slice(2), (member) => readMember(collection, member), Cost.hashedMember),
  );
}

/** An operation on the first non-empty key of a list of keys. */
export interface FirstNonEmpty {
  readonly keys: readonly Key[];
  /** Returns the operation for a subset of the keys. */
  from(keys: readonly Key[]): CollectionAccess["run"];
}

/** Pops up to `count` items from the first non-empty key. Returns that key and the items. */
export type PopFirst<Item> = (
  collections: CollectionAccessor,
  keys: readonly Key[],
  count: number,
) => Steps<readonly [Key, readonly Item[]] | typeof NULL_ARRAY>;

export function popFirst<K extends "list" | "zset", Item>(
  kind: K,
  event: EventName,
  take: (collection: CollectionKinds[K], count: number) => Steps<readonly Item[]>,
): PopFirst<Item> {
  return function* (collections, keys, count) {
    for (const key of keys) {
      const collection = collections.find(key, kind);
      if (collection === undefined) continue;
      const taken = yield* take(collection, count);
      collections.changed(key);
      collections.announce(key, event);
      return [key, taken];
    }
    return NULL_ARRAY;
  };
}

/** Parses the arguments of LMPOP or ZMPOP. `parseEnd` parses the word that names the end. */
export function parsePopMany(
  words: readonly string[],
  parseEnd: (word: string) => PopFirst<Reply>,
): FirstNonEmpty {
  parseIntegerAtLeast(words[1], 1, "numkeys should be greater than 0");
  const keys = countedKeys(words, 1);
  const [where = "", ...options] = words.slice(2 + keys.length);
  const pop = parseEnd(where);
  const most = countOption(options, "COUNT", 1, "count should be greater than 0") ?? 1;
  return { keys, from: (some) => (collections) => pop(collections, some, most) };
}

export function accessAllKeys({ keys, from }: FirstNonEmpty): CollectionAccess {
  return { keys, run: from(keys) };
}

/** Returns the keys that follow the `numkeys` argument at index `at`. Throws `CommandError`. */
export function countedKeys(words: readonly string[], at: number): readonly Key[] {
  const count = parseInteger(words[at]);
  if (count <= 0) {
    throw new CommandError(`ERR at least 1 input key is needed for '${words[0]}' command`);
  }
  if (count > words.length - at - 1) throw syntaxError();
  return words.slice(at + 1, at + 1 + count);
}

/** Returns the keys that follow the `numkeys` argument, or none if it is missing or invalid. */
export function countedKeysIfAny(words: readonly string[], at: number): readonly Key[] {
  const count = /^\d{1,9}$/.test(words[at]) ? Number(words[at]) : 0;
  return at + count < words.length ? words.slice(at + 1, at + 1 + count) : [];
}

/**
 * Parses the integer value of a command's only option. Returns undefined if it is absent. Throws
 * `CommandError`.
 */
export function countOption(
  options: readonly string[],
  name: string,
  least: number,
  fault: string,
): number | undefined {
  if (options.length === 0) return undefined;
  if (options[0].toUpperCase() !== name || options.length !== 2) throw syntaxError();
  return parseIntegerAtLeast(options[1], least, fault);
}

/**
 * Converts inclusive indexes, counted from the end if negative, to a half-open range within
 * `length`.
 */
export function resolveIndexRange(
  start: number,
  end: number,
  length: number,
): readonly [number, number] {
  const from = start < 0 ? Math.max(0, length + start) : start;
  const to = Math.min(length, (end < 0 ? length + end : end) + 1);
  return from < to ? [from, to] : [0, 0];
}

/** A collection whose members can be accessed by index. */
export interface Indexed<T> extends Sliceable<T> {
  readonly size: number;
}

function toIndexed<T>(members: Indexed<T> | Iterable<T>): Indexed<T> {
  if ("slice" in members) return members;
  const all = [...members];
  spend(all.length * Cost.step);
  return Object.assign(all, { size: all.length });
}

/** Reads all members of a collection in steps. Throws `CommandError` if there are too many. */
export function readAll<T>(from: Indexed<T> | Iterable<T>): Steps<T[]> {
  const members = toIndexed(from);
  return readRange(members, 0, members.size);
}

type Long<S> = Extract<S, { indexAfter(member: string): number }>;

/** Type-specific parts of HSCAN, SSCAN and ZSCAN. */
interface Scanning<S, T> {
  /** Returns all members of an inline collection. */
  all(collection: Exclude<S, Long<S>>): Iterable<T>;
  /**
   * Returns a page of a large collection, in an order that changes to other members do not affect.
   */
  page(collection: Long<S>, from: number, to: number, mayStop?: boolean): readonly T[];
  /** Returns whether an item of a page is a live member. If omitted, all are live. */
  isMember?(collection: Long<S>, item: T): boolean;
  /** Returns the reply elements of a member. The first is the string that MATCH applies to. */
  show(member: T): readonly [text: string, ...rest: Reply[]];
}

/** Fetches the cursor of a collection scan, if another node has issued it. */
export function fetchItemCursor(call: PlanCall): Promise<void> | undefined {
  return call.context.cursors.fetch(call, call.words[2]);
}

const PACKED = ["listpack", "intset"];

/** Returns the members that follow `after`, in the order of a large collection. */
function sortAfter<T>(
  members: readonly T[],
  show: Scanning<never, T>["show"],
  after: string | undefined,
): T[] {
  spend(members.length * Cost.hashedMember);
  return members.map((member) => ({ member, text: show(member)[0] }))
    .filter(({ text }) => after === undefined || text > after)
    .sort((a, b) => a.text < b.text ? -1 : 1).map(({ member }) => member);
}

/**
 * Builds the handler of a collection scan. A cursor identifies the last member examined (invariant:
 * item-cursors).
 */
export function scanCommand<K extends Exclude<CollectionKind, "list">, T>(
  kind: K,
  { all, page, isMember, show }: Scanning<CollectionKinds[K], T>,
): (call: PlanCall) => CollectionAccess {
  return (call) => {
    const { context: { cursors, encodings }, words } = call;
    const cursor = words[2];
    const { pattern, count: wanted, hasCount } = parseScanOptions(words.slice(2), false);
    const count = Math.min(wanted, REDIS_ITEMS_READ_MAX - 1);
    const matches = compileMatcher(pattern);
    return readCommand(kind, ["0", []], function* (collection) {
      /** The page, and one more member unless it is the last page. */
      let found: readonly T[];
      let isPaged = true;
      let isLive = (_member: T) => true;
      if (isLargeCollection(collection)) {
        const after = cursors.find(call, cursor, "members")?.after;
        const from = after === undefined ? 0 : collection.indexAfter(after);
        const large = collection as Long<CollectionKinds[K]>;
        const pages: Sliceable<T> = { slice: (...range) => page(large, ...range) };
        found = yield* readRange(
          pages,
          from,
          Math.min(from + count + 1, collection.indexedCount),
        );
        isLive = (member) => isMember?.(large, member) ?? true;
      } else {
        found = [...all(collection as Parameters<typeof all>[0])];
        // Redis returns a packed collection whole, and ignores the cursor.
        const isPacked = () => PACKED.includes(encodings.forCollection(kind, collection));
        isPaged = Number(cursor) === 0
          ? hasCount && found.length > count && !isPacked()
          : cursors.has(call, cursor) || !isPacked();
        if (isPaged) found = sortAfter(found, show, cursors.find(call, cursor, "members")?.after);
      }
      let next = "0";
      if (isPaged) {
        const to = found.length > count
          ? { partition: 0, after: show(found[count - 1])[0] }
          : undefined;
        next = cursors.advance(call, cursor, to);
      }
      const members = isPaged ? found.slice(0, count) : found;
      const results: Reply[] = [];
      for (const member of members) {
        spend(2 * Cost.element);
        const shown = show(member);
        if (isLive(member) && matches(shown[0])) results.push(...shown);
        if (isPauseDue()) yield;
      }
      return [next, results];
    })(call);
  };
}

/**
 * Draws random members: `count` distinct ones if it is positive, or `-count` with repetition if it
 * is negative.
 */
export function* sample<T>(
  from: Indexed<T> | Iterable<T>,
  count: number,
  call: PlanCall,
): Steps<T[]> {
  const members = toIndexed(from);
  const { size } = members;
  if (size === 0) return [];
  const draw = replayDraws(call);
  if ("builder" in members) checkCount(Math.min(size, Math.abs(count)));
  const at = (index: number) => {
    spend("builder" in members ? Cost.search : Cost.element);
    return members.slice(index, index + 1)[0];
  };
  if (count < 0) {
    if (-count > REDIS_SAMPLE_MAX) {
      throw new CommandError(`ERR value is out of range: the limit is ${REDIS_SAMPLE_MAX} members`);
    }
    // With more draws than members, each member is read once and then shared.
    const all = -count >= size ? yield* readAll(members) : undefined;
    const drawn: T[] = [];
    while (drawn.length < -count) {
      const index = draw(size);
      drawn.push(all === undefined ? at(index) : all[index]);
      spend(Cost.element);
      if (isPauseDue()) yield;
    }
    return drawn;
  }
  if (count >= size) return yield* readAll(members);
  // Partial Fisher-Yates shuffle, with the swapped positions kept in a sparse map.
  const moved = new Map<number, number>();
  return yield* mapInSteps(new Array(count).keys(), (i) => {
    const other = i + draw(size - i);
    const index = moved.get(other) ?? other;
    moved.set(other, moved.get(i) ?? i);
    return at(index);
  }, Cost.hashedMember);
}

/**
 * Builds the handler of SRANDMEMBER, HRANDFIELD or ZRANDMEMBER. `whole` describes the option that
 * adds values or scores to the reply.
 */
export function sampleCommand<K extends Exclude<CollectionKind, "list">, T>(
  kind: K,
  membersOf: (collection: CollectionKinds[K]) => Indexed<T> | Iterable<T>,
  textOf: (member: T) => string,
  whole?: { readonly option: string; reply(members: readonly T[]): MaybeSteps<Reply> },
): (call: PlanCall) => CollectionAccess {
  return (call) => {
    const [, , count, ...options] = call.words;
    const isWhole = whole !== undefined && options[0]?.toUpperCase() === whole.option;
    if (count === undefined) {
      return readCommand(kind, null, function* (collection) {
        return textOf((yield* sample(membersOf(collection), 1, call))[0]);
      })(call);
    }
    const limit = parseInteger(count);
    if (options.length > (isWhole ? 1 : 0)) throw syntaxError();
    const access = readCommand(
      kind,
      [],
      (collection) =>
        afterSteps(sample(membersOf(collection), limit, call), (found): MaybeSteps<Reply> => {
          if (isWhole) spend(found.length * 2 * Cost.nestedReply);
          return isWhole ? whole.reply(found) : mapInSteps(found, textOf);
        }),
    )(call);
    // With repetition, even a small collection has a long reply.
    return -limit > REDIS_STEP_MEMBERS ? { ...access, isBulk: true } : access;
  };
}
