// Delivery logic of XREADGROUP. Each new entry goes to one consumer of the group, and a consumer
// can re-read its own pending entries.

import type { Key } from "../../../store/types.ts";
import { KeyedReply, NULL_ARRAY, type Reply } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import type { Entry, Stream } from "../../../redis_data/stream.ts";
import type { ConsumerGroup } from "../../../redis_data/stream_group.ts";
import { GREATEST_ID, idAfter, type StreamId } from "../../../redis_data/stream_id.ts";
import type { CollectionAccess } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { countDeliveriesMax, entryReply, parseId, requireGroup } from "./stream_arguments.ts";
import type { Consumer, StreamReadOptions } from "./xread_arguments.ts";
import { forEachInSteps, isSteps, type MaybeSteps, type Steps } from "../../../redis_data/steps.ts";
import { REDIS_REPLY_SIZE_BYTES_MAX } from "../../../base/limits.ts";

interface Shared {
  readonly stream: Stream;
  readonly group: ConsumerGroup;
}

/**
 * Returns a stream and its group. Throws `CommandError`, with a different text if the client was
 * blocked.
 */
function sharedIn(
  collections: CollectionAccessor,
  key: Key,
  groupName: string,
  hasWaited: boolean,
): Shared {
  if (!hasWaited) {
    return requireGroup(collections, key, groupName, " in XREADGROUP with GROUP option");
  }
  if (collections.heldBy(key) !== "stream") {
    throw new CommandError("UNBLOCKED the stream key no longer exists");
  }
  const stream = collections.find(key, "stream")!;
  const group = stream.groups.get(groupName);
  if (group !== undefined) return { stream, group };
  throw new CommandError(
    "NOGROUP the consumer group this client was blocked on no longer exists",
  );
}

/** What the entries of one command may still take, over all of its streams. */
interface Allowance {
  count: number;
  sizeBytes: number;
}

/** Number of entries that are read between two checks of the allowance. */
const PIECE_LENGTH = 64;
/** Approximate size of the framing of an ID, a field or a value in a reply. */
const FRAMING_SIZE_BYTES = 16;
/** Size of the reply at which delivery stops. */
const DELIVERY_BYTES_MAX = REDIS_REPLY_SIZE_BYTES_MAX / 2;
/**
 * Number of entries beyond which delivery already stops at `FORWARDABLE_BYTES`, so that a node
 * without a replica can forward the reply to a backlog of any length.
 */
const LONG_DELIVERY_LENGTH = 5000;
const FORWARDABLE_BYTES = 8 * 1024 * 1024;

/**
 * Delivers entries in pieces until the allowance is spent. It delivers at least one, because an
 * empty list would mean that there are none. `next` reads a piece, and `deliver` returns an entry's
 * reply.
 */
function* deliverInPieces<Item>(
  countMax: number,
  left: Allowance,
  next: (count: number) => MaybeSteps<readonly Item[]>,
  deliver: (item: Item) => Reply,
): Steps<Reply[]> {
  const replies: Reply[] = [];
  for (;;) {
    const allowed = left.sizeBytes > 0 ? Math.max(1, left.count) : 1;
    const count = Math.min(PIECE_LENGTH, countMax - replies.length, allowed);
    const piece = next(count);
    const items = isSteps(piece) ? yield* piece : piece;
    yield* forEachInSteps(items, (item) => void replies.push(deliver(item)));
    const isLarge = DELIVERY_BYTES_MAX - left.sizeBytes > FORWARDABLE_BYTES;
    if (isLarge && replies.length >= LONG_DELIVERY_LENGTH) left.count = 0;
    const isSpent = left.count <= 0 || left.sizeBytes <= 0;
    if (items.length < count || replies.length === countMax || isSpent) return replies;
  }
}

/** Returns an entry's reply, and deducts the entry from the allowance. */
function chargeEntry(entry: Entry, left: Allowance): Reply {
  left.count--;
  for (const text of [entry.id, ...entry.fields, ...entry.values]) {
    left.sizeBytes -= FRAMING_SIZE_BYTES + text.length;
  }
  return entryReply(entry);
}

/** Delivers entries that no consumer of the group has received yet. */
function deliverNew(
  { stream, group }: Shared,
  { countMax, staysPending }: StreamReadOptions,
  consumer: string,
  timeMs: number,
  left: Allowance,
): Steps<Reply[]> {
  return deliverInPieces(countMax, left, (count) => {
    const first = idAfter(group.last);
    return first === undefined ? [] : stream.range(first, GREATEST_ID, count);
  }, (entry: Entry) => {
    stream.advance(group, entry.id);
    if (staysPending) group.put({ id: entry.id, consumer, deliveredMs: timeMs, deliveries: 1 });
    return chargeEntry(entry, left);
  });
}

/** Redelivers the consumer's pending entries. */
function* redeliverPending(
  { stream, group }: Shared,
  after: StreamId,
  { countMax }: StreamReadOptions,
  consumer: string,
  timeMs: number,
  left: Allowance,
): Steps<Reply[]> {
  const own = yield* group.pendingOf(consumer, after, Math.min(countMax, Math.max(1, left.count)));
  let at = 0;
  const next = (count: number) => own.slice(at, at += count);
  return yield* deliverInPieces(countMax, left, next, (pending) => {
    const entry = stream.find(pending.id);
    if (entry === undefined) return [pending.id, NULL_ARRAY];
    group.put({ ...pending, deliveredMs: timeMs, deliveries: pending.deliveries + 1 });
    return chargeEntry(entry, left);
  });
}

/** Validates the ID argument of XREADGROUP. Throws `CommandError`. */
function checkGroupStart(after: string): void {
  if (after === "$") {
    throw new CommandError(
      "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this " +
        "consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return " +
        "an empty result set.",
    );
  }
  if (after !== ">") parseId(after);
}

/**
 * Builds one XREADGROUP attempt. `hasWaited` means that the client has blocked on these streams, so
 * their groups existed earlier.
 */
export function readForGroup(
  options: StreamReadOptions,
  { groupName, name }: Consumer,
  keys: ReadonlySet<Key>,
  hasWaited: boolean,
): CollectionAccess["run"] {
  return function* (collections, timeMs) {
    const found = options.streams.filter(({ key }) => keys.has(key)).map(({ key, after }) => {
      const shared = sharedIn(collections, key, groupName, hasWaited);
      checkGroupStart(after);
      return { key, after, shared };
    });
    const replies: [Key, Reply][] = [];
    const left = {
      count: countDeliveriesMax(groupName, name),
      sizeBytes: DELIVERY_BYTES_MAX,
    };
    for (const { key, after, shared } of found) {
      const entries = after === ">"
        ? yield* deliverNew(shared, options, name, timeMs, left)
        : yield* redeliverPending(shared, parseId(after), options, name, timeMs, left);
      if (entries.length === 0 && after === ">") continue;
      const isNew = !shared.group.seenMs.has(name);
      shared.group.seenMs.set(name, timeMs);
      collections.changed(key);
      if (isNew) collections.announce(key, "xgroup-createconsumer");
      replies.push([key, entries]);
    }
    return replies.length === 0 ? NULL_ARRAY : new KeyedReply(replies);
  };
}
