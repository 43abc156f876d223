// Splits a collection into JSON pages, from which the store assembles a large collection
// (`store/collections/layouts.ts`). The importer uses it.

import { ITEMS_PAGE_MAX, ITEMS_PAGE_SIZE_BYTES_MAX } from "../base/limits.ts";
import { CollectionEditBuilder, itemsAfter, type ItemsPosition } from "../store/mod.ts";
import type { ItemsPage } from "../store/collections/layouts.ts";
import { LargeHash, LargeList, LargeSet, LargeSortedSet } from "./large_collections.ts";
import { LargeStream } from "./large_stream.ts";
import { SortedSet } from "./sorted_set.ts";
import { Stream } from "./stream.ts";
import { ConsumerGroup } from "./stream_group.ts";
import { CONTENT_TYPES, type InlineCollection, type Kind } from "./codec.ts";

/**
 * Page limits. The item limit is halved because each pending entry of a stream is stored in two
 * lists.
 */
const PAGE = { itemsMax: ITEMS_PAGE_MAX / 2, sizeBytesMax: ITEMS_PAGE_SIZE_BYTES_MAX };

export function* encodePages(
  kind: Kind,
  structure: InlineCollection,
): Generator<ItemsPage, void, void> {
  const draft = new CollectionEditBuilder();
  for (const _ of copyInto(draft, structure)) draft.take(); // discard the edit log
  let after: ItemsPosition | undefined;
  do {
    const page = itemsAfter(CONTENT_TYPES[kind], draft.lists, after, PAGE)!;
    yield page;
    after = page.next;
  } while (after !== undefined);
}

/** Copies a collection into a working copy, yielding after each member. */
function* copyInto(draft: CollectionEditBuilder, structure: InlineCollection): Generator<void> {
  if (structure instanceof Stream) return yield* copyStream(new LargeStream(draft), structure);
  if (structure instanceof Map) {
    const hash = new LargeHash(draft);
    for (const [field, value] of structure) yield hash.set(field, value);
  } else if (structure instanceof SortedSet) {
    const sorted = new LargeSortedSet(draft);
    for (const { member, score } of structure.ranked) yield sorted.set(member, score);
  } else if (structure instanceof Set) {
    const set = new LargeSet(draft);
    for (const member of structure) yield set.add(member);
  } else {
    const list = new LargeList(draft);
    for (const member of structure) yield void list.splice(list.size, 0, member);
  }
}

function* copyStream(to: LargeStream, from: Stream): Generator<void> {
  for (const entry of from.entries.slice()) yield to.add(entry);
  for (const [name, { last, read, seenMs, pending }] of from.groups) {
    const group = new ConsumerGroup(last, read, to.pendingFor(name), seenMs);
    to.groups.set(name, group);
    for (const one of pending.slice()) yield group.put(one);
  }
  const { last, added, deleted } = from;
  yield Object.assign(to, { last, added, deleted }).flush();
}
