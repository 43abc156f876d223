// Helpers that encode edits and read lists for the unit tests of large collections.

import { latin1FromRange } from "../../../src/base/bytes.ts";
import { BytesWriter } from "../../../src/base/codec.ts";
import { Item } from "../../../src/store/collections/btree_leaf.ts";
import { writeEdit, writeItem } from "../../../src/store/collections/edits.ts";
import { itemOf, whole } from "./support.ts";

/** Encodes one edit. Each item is a pair of a key and a value. */
export function spliceOf(list, position, removed, ...items) {
  const writer = new BytesWriter();
  writeEdit(writer, list, position, removed, items.length);
  for (const [key, value = ""] of items) writeItem(writer, whole(itemOf(key, value)));
  return writer.take();
}

export const joined = (...edits) => Uint8Array.from(edits.flatMap((one) => [...one]));

/** Returns the key and value of each item of a list, concatenated. */
export function textsOf(list) {
  const texts = [];
  list.walk(0, ({ bytes, keyAt, end }) => texts.push(latin1FromRange(bytes, keyAt, end)) > 0);
  return texts;
}

/** Returns a reference to an item with this key and value. */
export function itemWith(key, value = "") {
  return Object.assign(new Item(), whole(itemOf(key, value)));
}
