// Splits a collection into JSON pages, from which the store assembles a large collection
// (`store/collections/layouts.ts`). The importer uses it.

import { ITEMS_PAGE_MAX, ITEMS_PAGE_SIZE_BYTES_MAX } from "../base/limits.ts";
import { CollectionEditBuilder, itemsAfter, type ItemsPosition } from "../store/mod.ts";
import type { ItemsPage } from "../store/collections/layouts.ts";
import { copyInto } from "./conversion.ts";
import { finish } from "./steps.ts";
import { CONTENT_TYPES, type InlineCollection, type Kind } from "./codec.ts";

/**
 * Page limits. The item limit is halved because each pending entry of a stream is stored in two
 * lists.
 */
const PAGE = { itemsMax: ITEMS_PAGE_MAX / 2, sizeBytesMax: ITEMS_PAGE_SIZE_BYTES_MAX };

export function* encodePages(
  kind: Kind,
  collection: InlineCollection,
): Generator<ItemsPage, void, void> {
  const builder = new CollectionEditBuilder();
  finish(copyInto(builder, collection));
  builder.take(); // discard the edit log
  let after: ItemsPosition | undefined;
  do {
    const page = itemsAfter(CONTENT_TYPES[kind], builder.lists, after, PAGE)!;
    yield page;
    after = page.next;
  } while (after !== undefined);
}
