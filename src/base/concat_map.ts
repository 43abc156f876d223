// Concatenation of many short lists on paths that run for every key.

/** Works like `items.flatMap(toList)`, which takes V8 several times as long for each element. */
export function concatMap<Item, Element>(
  items: readonly Item[],
  toList: (item: Item, index: number) => readonly Element[],
): Element[] {
  const all: Element[] = [];
  for (let i = 0; i < items.length; i++) {
    for (const element of toList(items[i], i)) all.push(element);
  }
  return all;
}
