// Index of watchers by their filters. Finding the watchers of a key costs one lookup for each
// distinct length of the watched prefixes, however many watchers there are.

import type { Key, WatchFilter } from "../../store/types.ts";

export class FilterIndex<Watcher extends { readonly filter: WatchFilter }> {
  readonly #byKey = new Map<string, Set<Watcher>>();
  readonly #byPrefix = new Map<string, Set<Watcher>>();
  /** Number of watched prefixes of each length. */
  readonly #lengths = new Map<number, number>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(watcher: Watcher): void {
    const [index, name] = this.#locate(watcher.filter);
    let others = index.get(name);
    if (others === undefined) {
      index.set(name, others = new Set());
      if (index === this.#byPrefix) this.#count(name.length, 1);
    }
    this.#size -= others.size - others.add(watcher).size;
  }

  /** Removes the watcher, if it is in the index. */
  delete(watcher: Watcher): void {
    const [index, name] = this.#locate(watcher.filter);
    const others = index.get(name);
    if (!others?.delete(watcher)) return;
    this.#size--;
    if (others.size > 0) return;
    index.delete(name);
    if (index === this.#byPrefix) this.#count(name.length, -1);
  }

  /** Returns the watchers whose filters select `key`. */
  find(key: Key): Watcher[] {
    const found = [...this.#byKey.get(key) ?? []];
    for (const length of this.#lengths.keys()) {
      if (length > key.length) continue;
      for (const watcher of this.#byPrefix.get(key.slice(0, length)) ?? []) found.push(watcher);
    }
    return found;
  }

  listAll(): Watcher[] {
    return [...this.#byKey.values(), ...this.#byPrefix.values()].flatMap((set) => [...set]);
  }

  /** Removes and returns all watchers. */
  takeAll(): Watcher[] {
    const all = this.listAll();
    this.#byKey.clear();
    this.#byPrefix.clear();
    this.#lengths.clear();
    this.#size = 0;
    return all;
  }

  #locate(filter: WatchFilter): [Map<string, Set<Watcher>>, string] {
    return filter.kind === "key" ? [this.#byKey, filter.key] : [this.#byPrefix, filter.prefix];
  }

  #count(length: number, change: number): void {
    const count = (this.#lengths.get(length) ?? 0) + change;
    if (count === 0) this.#lengths.delete(length);
    else this.#lengths.set(length, count);
  }
}
