// Values that are usually at hand, but that a user's module delivers later from its own process.

export type Awaitable<T> = T | Promise<T>;

/** Applies `map` at once, or as soon as `value` has resolved. */
export function mapAwaitable<T, U>(value: Awaitable<T>, map: (value: T) => U): U | Promise<U> {
  return value instanceof Promise ? value.then(map) : map(value);
}

/** Joins lists at once, or as soon as all have resolved. */
export function joinAwaitable<T>(lists: readonly Awaitable<T[]>[]): Awaitable<T[]> {
  return lists.some((list) => list instanceof Promise)
    ? Promise.all(lists).then((all) => all.flat())
    : (lists as T[][]).flat();
}
