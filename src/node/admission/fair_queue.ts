// Self-clocked fair queueing (Golestani, 1994). Each flow is served in order, and the flows that
// have items get equal shares of the cost. A cheap item of a new flow therefore goes first.

import { Heap } from "../../base/heap.ts";

interface Flow<Item> {
  readonly name: unknown;
  /** The flow's items, oldest first from `head`. There is at least one. */
  items: Item[];
  head: number;
  /** Virtual time at which its first item is served. */
  turn: number;
  /** Order of arrival, which breaks ties. */
  readonly sequence: number;
}

function isBefore(a: Flow<unknown>, b: Flow<unknown>): boolean {
  return a.turn < b.turn || a.turn === b.turn && a.sequence < b.sequence;
}

export class FairQueue<Item> {
  readonly #measure: (item: Item) => number;
  readonly #flows = new Map<unknown, Flow<Item>>();
  #turns = new Heap<Flow<Item>>(isBefore);
  #virtualTime = 0;
  #sequence = 0;
  #length = 0;

  /** @param measure Returns an item's cost. */
  constructor(measure: (item: Item) => number) {
    this.#measure = measure;
  }

  get length(): number {
    return this.#length;
  }

  /** The item whose turn it is. */
  get first(): Item | undefined {
    const flow = this.#turns.first;
    return flow?.items[flow.head];
  }

  /** Returns whether the flow has an item in the queue. */
  has(name: unknown): boolean {
    return this.#flows.has(name);
  }

  push(name: unknown, item: Item): void {
    this.#length++;
    const known = this.#flows.get(name);
    if (known !== undefined) return void known.items.push(item);
    const turn = this.#virtualTime + this.#measure(item);
    const flow = { name, items: [item], head: 0, turn, sequence: this.#sequence++ };
    this.#flows.set(name, flow);
    this.#turns.push(flow);
  }

  /** Removes and returns the item whose turn it is. */
  shift(): Item | undefined {
    const flow = this.#turns.first;
    if (flow === undefined) return undefined;
    this.#length--;
    this.#virtualTime = flow.turn;
    const item = flow.items[flow.head++];
    if (flow.head < flow.items.length) {
      flow.turn += this.#measure(flow.items[flow.head]);
      this.#turns.siftDownFirst();
    } else {
      this.#turns.shift();
      this.#flows.delete(flow.name);
    }
    return item;
  }

  /** Removes and returns the items that match. It also drops the references to served items. */
  extract(matches: (item: Item) => boolean): Item[] {
    const extracted: Item[] = [];
    if (this.#length === 0) return extracted;
    this.#turns = new Heap<Flow<Item>>(isBefore);
    for (const flow of this.#flows.values()) {
      const kept: Item[] = [];
      for (const item of flow.items.slice(flow.head)) (matches(item) ? extracted : kept).push(item);
      flow.items = kept;
      flow.head = 0;
      if (kept.length > 0) this.#turns.push(flow);
      else this.#flows.delete(flow.name);
    }
    this.#length -= extracted.length;
    return extracted;
  }
}
