// Splits a collection of any size into small JSON documents of its kind (`codec.ts`), and joins such
// documents again. Each takes one step to write or to parse, which one large document would not.
//
// Every document of a stream has the stream's counters, and some of its entries, or some consumers
// or pending entries of one group.

import { REDIS_STEP_MEMBERS } from "../base/limits.ts";
import { Cost, isPauseDue, runIndivisible } from "./budget.ts";
import {
  type AnyCollection,
  countMembers,
  decodeStoredCollection,
  encodeCollection,
  type InlineCollection,
  type Kind,
  measureJson,
} from "./codec.ts";
import { LargeHash, LargeSet, LargeSortedSet, type Sliceable } from "./large_collections.ts";
import { SortedSet } from "./sorted_set.ts";
import { forEachInSteps, type Steps } from "./steps.ts";
import { Stream } from "./stream.ts";
import { ConsumerGroup } from "./stream_group.ts";
import { compareIds, type ItemsById, type StreamId } from "./stream_id.ts";

function* slices<T, U>(
  items: Sliceable<T>,
  count: number,
  wrap: (slice: readonly T[]) => U,
): Generator<U, void> {
  for (let at = 0; at < count;) {
    const slice = items.slice(at, Math.min(count, at + REDIS_STEP_MEMBERS), true);
    at += slice.length;
    yield wrap(slice);
  }
}

function* splitStream(stream: Stream): Generator<Stream, void> {
  const { entries, last, added, deleted } = stream;
  const withCounters = (part: Stream) => Object.assign(part, { last, added, deleted });
  if (entries.length === 0) yield withCounters(new Stream());
  yield* slices(entries, entries.length, (slice) => withCounters(new Stream([...slice])));
  for (const [name, { last, read, seenMs, pending }] of stream.groups) {
    const wrap = (group: ConsumerGroup) => withCounters(new Stream([], new Map([[name, group]])));
    const consumers = [...seenMs];
    if (consumers.length === 0) yield wrap(new ConsumerGroup(last, read));
    yield* slices(
      consumers,
      consumers.length,
      (slice) => wrap(new ConsumerGroup(last, read, [], new Map(slice))),
    );
    const times = new Map(consumers);
    yield* slices(pending, pending.length, (slice) => {
      const owners = new Map(slice.map(({ consumer }) => [consumer, times.get(consumer) ?? 0]));
      return wrap(new ConsumerGroup(last, read, [...slice], owners));
    });
  }
}

function split(collection: AnyCollection): Iterable<InlineCollection> {
  if (collection instanceof Stream) return splitStream(collection);
  const count = countMembers(collection);
  if (collection instanceof Map || collection instanceof LargeHash) {
    const pairs = collection instanceof Map ? [...collection] : collection;
    return slices(pairs, count, (slice) => new Map(slice));
  }
  if (collection instanceof Set || collection instanceof LargeSet) {
    const members = collection instanceof Set ? [...collection] : collection;
    return slices(members, count, (slice) => new Set(slice));
  }
  if (collection instanceof SortedSet || collection instanceof LargeSortedSet) {
    return slices(collection, count, (slice) => new SortedSet(slice));
  }
  return slices(collection, count, (slice) => [...slice]);
}

function measureUnits(document: string, part: InlineCollection | undefined): number {
  return document.length * Cost.documentByte + (part ? countMembers(part) * Cost.search : 0);
}

/** Yields the partial documents of a collection, at least one. `admit` first gets each size. */
export function* splitIntoDocuments(
  collection: AnyCollection,
  admit?: (leastBytes: number) => void,
): Generator<string, void> {
  for (const part of split(collection)) {
    admit?.(measureJson(part, true));
    yield runIndivisible(() => encodeCollection(part), (text) => measureUnits(text, part));
  }
}

/** Appends items, and returns false instead unless their IDs follow those that `all` has. */
function* appendInOrder<T extends { readonly id: StreamId }>(
  all: ItemsById<T>,
  more: ItemsById<T>,
): Steps<boolean> {
  const [last, first] = [all.at(-1), more.at(0)];
  if (last && first && compareIds(last.id, first.id) >= 0) return false;
  yield* forEachInSteps(more.slice(), (item) => all.splice(all.length, 0, item));
  return true;
}

function* joinStreams(whole: Stream, part: Stream): Steps<boolean> {
  if (part.last !== whole.last || !(yield* appendInOrder(whole.entries, part.entries))) {
    return false;
  }
  for (const [name, { last, read, seenMs, pending }] of part.groups) {
    const group = whole.groups.get(name) ?? whole.addGroup(name, last, read);
    yield* forEachInSteps(seenMs, ([one, ms]) => group.seenMs.set(one, ms), Cost.insertedMember);
    if (!(yield* appendInOrder(group.pending, pending))) return false;
  }
  return whole.added >= whole.entries.length;
}

/** Adds a part to a collection of the same kind. Returns false if they contradict each other. */
function* join(whole: InlineCollection, part: InlineCollection): Steps<boolean> {
  if (whole instanceof Stream) return yield* joinStreams(whole, part as Stream);
  const count = countMembers(whole) + countMembers(part);
  const each = <T>(items: Iterable<T>, add: (item: T) => unknown) =>
    forEachInSteps(items, add, Cost.insertedMember);
  if (whole instanceof Map) yield* each(part as typeof whole, (pair) => whole.set(...pair));
  else if (whole instanceof Set) yield* each(part as typeof whole, (member) => whole.add(member));
  else if (whole instanceof SortedSet) {
    yield* each((part as SortedSet).ranked, ({ member, score }) => {
      if (whole.score(member) === undefined) whole.set(member, score);
    });
  } else yield* each(part as typeof whole, (member) => whole.push(member));
  return countMembers(whole) === count;
}

/** Joins partial documents. Returns undefined unless they form a collection that can be stored. */
export function* joinDocuments(
  kind: Kind,
  documents: Iterable<string>,
): Steps<InlineCollection | undefined> {
  let whole: InlineCollection | undefined;
  for (const document of documents) {
    const part = runIndivisible(
      () => decodeStoredCollection(kind, document),
      (decoded) => measureUnits(document, decoded),
    );
    if (part === undefined || kind !== "stream" && countMembers(part) === 0) return undefined;
    if (whole === undefined) whole = part;
    else if (!(yield* join(whole, part))) return undefined;
    if (isPauseDue()) yield;
  }
  if (whole instanceof SortedSet) yield* whole.order();
  return whole;
}
