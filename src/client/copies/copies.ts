// The copies of one client: which of them can answer a stale read.

import { base64UrlOfLatin1, latin1OfBase64Url } from "../forms/base64.ts";
import { type Key, keyOfLatin1 } from "../forms/key.ts";
import { textEntryOf } from "../forms/records.ts";
import type {
  Entry,
  EntryMaybe,
  KvList,
  ListOptions,
  ListPage,
  ListSelector,
  ReadOptions,
} from "../types.ts";
import type { Answer } from "../calls/verdict.ts";
import { Ages } from "./contents.ts";
import type { MemoryCopy, MemoryPage } from "./copy.ts";

/** How the cursor of a list begins that was answered here; the last key follows. */
const CURSOR_MARK = "key:";

export class Copies {
  readonly all: Set<MemoryCopy> = new Set();
  readonly ages: Ages;

  constructor(ages: Ages = new Ages()) {
    this.ages = ages;
  }

  /** For a stale read: the key, if a copy holds it; else from `ask`, whose answer is kept where copies keep what was asked for. */
  async get<T>(
    key: Key,
    options: ReadOptions,
    ask: () => Promise<Answer>,
    entryOf: (answer: Answer) => EntryMaybe<T>,
  ): Promise<EntryMaybe<T>> {
    for (const copy of this.all) {
      const entry = copy.get<T>(key, options);
      if (entry !== undefined) return entry;
    }
    const since = this.ages.now();
    const answer = await ask();
    if (answer.status === 200) {
      for (const copy of this.all) {
        copy.note(
          key,
          () => textEntryOf(answer.text),
          answer.applied,
          since,
        );
      }
    }
    return entryOf(answer);
  }

  /** Serves a list from a copy if possible, and otherwise from `ask`, which is told whether a copy overlaps the list. */
  list<T>(
    selector: ListSelector,
    options: ListOptions,
    ask: (selector: ListSelector, options: ListOptions, isCopied: boolean) => KvList<T>,
  ): KvList<T> {
    const { cursor, ...fresh } = options;
    const isOwn = cursor?.startsWith(CURSOR_MARK) === true;
    const own = isOwn ? after(selector, cursor, options.reverse === true) : selector;
    const rest: ListOptions = isOwn ? fresh : options;
    if (rest.consistency === "stale" && (rest.cursor ?? rest.moment) === undefined) {
      for (const copy of this.all) {
        const page = copy.list<T>(own, rest);
        if (page !== undefined) return new MemoryList(page);
      }
    }
    return ask(own, rest, [...this.all].some((copy) => copy.overlaps(own)));
  }
}

/** What is left of a range after the last key of a list. */
function after(selector: ListSelector, cursor: string, reverse: boolean): ListSelector {
  const last = latin1OfBase64Url(cursor.slice(CURSOR_MARK.length));
  // The next key at the earliest.
  return reverse
    ? { ...selector, end: keyOfLatin1(last) }
    : { ...selector, start: keyOfLatin1(`${last}\0`) };
}

class MemoryList<T> implements KvList<T> {
  readonly #page: MemoryPage<T>;

  constructor(page: MemoryPage<T>) {
    this.#page = page;
  }

  get watchCursor(): string | undefined {
    return this.#page.cursor;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Entry<T>, void, void> {
    yield* this.#page.entries;
  }

  async *pages(): AsyncGenerator<ListPage<T>, void, void> {
    const { entries, last } = this.#page;
    yield { entries, cursor: last === undefined ? null : CURSOR_MARK + base64UrlOfLatin1(last) };
  }
}
