// Renders large collections as JSON values within a CPU budget, for transactions and watch events.

import { DOCUMENT_ITEM_WORK_BYTES } from "../../base/limits.ts";
import type { ContentType } from "../types.ts";
import { applyEdits, type Lists } from "./edits.ts";
import { CountedBTree } from "./counted_btree.ts";
import { mayFitDocument, measureDocumentWork, renderCollectionJson } from "./layouts.ts";

/** One version of a large collection: the `base` lists with `edits` applied in order. */
export interface CollectionVersion {
  readonly base: Lists;
  readonly edits: readonly Uint8Array[];
}

/**
 * Renderer with a work budget. The work counted depends only on the items, never on their layout in
 * leaves, so all replicas stop at the same collection.
 */
export class CollectionRenderer {
  #workLeftBytes: number;

  constructor(workBytesMax: number) {
    this.#workLeftBytes = workBytesMax;
  }

  /** Whether the budget is used up. The collection that exceeds the budget is still rendered. */
  get isExhausted(): boolean {
    return this.#workLeftBytes <= 0;
  }

  /** Returns the JSON value, or undefined if it exceeds `sizeBytesMax` or the budget is used up. */
  render(
    contentType: ContentType,
    { base, edits }: CollectionVersion,
    sizeBytesMax: number,
  ): string | undefined {
    // Reach: TXN_DOCUMENTS_WORK_BYTES_MAX
    if (this.isExhausted) return undefined;
    const lists = [...base];
    const forks: CountedBTree[] = [];
    const forkOf = (number: number) =>
      forks[number] ??= lists[number] = (base[number] ?? new CountedBTree()).fork();
    for (const edit of edits) {
      applyEdits(edit, forkOf);
      this.#workLeftBytes -= edit.length + DOCUMENT_ITEM_WORK_BYTES;
    }
    let document: string | undefined;
    if (mayFitDocument(contentType, lists, sizeBytesMax)) {
      document = renderCollectionJson(contentType, lists, sizeBytesMax);
      this.#workLeftBytes -= Math.max(measureDocumentWork(lists), document?.length ?? 0);
    }
    for (const fork of forks) fork?.release();
    return document;
  }
}
