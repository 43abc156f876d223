// Flat combining of one node's conflicting cross-partition transactions into batches.
//
// A transaction that conflicts with no other at this node starts its turn at once, alone. The rest
// wait. When a turn ends, the waiting transactions are grouped by their conflicts, and the longest
// prefix of each group that fits in a batch starts a turn as soon as its keys are idle here. No
// transaction overtakes an earlier one with which it conflicts (invariant: batch-order).
//
// The participants' locks provide the isolation, so the combiner affects only performance.

import {
  TXN_BATCH_MEMBERS_MAX,
  TXN_BATCH_SIZE_BYTES_MAX,
  TXN_COMBINER_SIZE_BYTES_MAX,
  TXN_COMBINER_WAITING_MAX,
  TXN_OPERATIONS_MAX,
} from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Touched } from "../../store/commands/operation.ts";
import { compareKeys } from "../../store/tree.ts";
import { Claims } from "../../store/txn/claims.ts";
import type { Key } from "../../store/types.ts";

/**
 * Time after which a turn no longer holds back other transactions. A turn that waits for an
 * unreachable partition would otherwise block keys that no partition has locked.
 */
const TURN_MS_MAX = 250;

export interface Combinable {
  /** One access for each comparison and operation. A range only reads, and has an end. */
  readonly accesses: readonly Touched[];
  readonly sizeBytes: number;
  /** Whether it no longer needs a turn, for example because its deadline has passed. */
  readonly isDone: boolean;
}

interface Turn {
  readonly accesses: readonly Touched[];
  readonly endMs: number;
}

export class TxnCombiner<Item extends Combinable> {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #run: (batch: readonly Item[]) => Promise<readonly Item[]>;
  /** Turns in progress, oldest first, and their accesses. */
  readonly #turns = new Set<Turn>();
  readonly #running = new Claims();
  #waiting: Item[] = [];
  #waitingBytes = 0;
  #wanted = new Claims();

  /** `run` runs one turn, and returns the items that need another. It never rejects. */
  constructor(
    clock: Pick<Clock, "monotonicMs">,
    run: (batch: readonly Item[]) => Promise<readonly Item[]>,
  ) {
    this.#clock = clock;
    this.#run = run;
  }

  /** Starts or queues the item, or refuses it if it is too large or the queue is full. */
  add(item: Item): "started" | "queued" | "refused" {
    const { accesses, sizeBytes } = item;
    if (sizeBytes > TXN_BATCH_SIZE_BYTES_MAX) return "refused";
    if (!this.#running.blocksAny(accesses) && !this.#wanted.blocksAny(accesses)) {
      this.#start([item]);
      return "started";
    }
    const isFull = this.#waiting.length >= TXN_COMBINER_WAITING_MAX ||
      this.#waitingBytes + sizeBytes > TXN_COMBINER_SIZE_BYTES_MAX;
    if (isFull) return "refused";
    this.#enqueue(item);
    return "queued";
  }

  #enqueue(item: Item): void {
    this.#waiting.push(item);
    this.#waitingBytes += item.sizeBytes;
    this.#wanted.add(item.accesses);
  }

  async #start(batch: readonly Item[]): Promise<void> {
    const accesses = batch.flatMap((item) => item.accesses);
    const turn = { accesses, endMs: this.#clock.monotonicMs() + TURN_MS_MAX };
    this.#turns.add(turn);
    this.#running.add(accesses);
    this.#end(turn, await this.#run(batch));
  }

  /** Frees the turn's keys, puts `deferred` first in the queue, and starts what can start. */
  #end(turn: Turn, deferred: readonly Item[]): void {
    if (this.#turns.delete(turn)) this.#running.remove(turn.accesses);
    if (deferred.length === 0 && !this.#wanted.blocksAny(turn.accesses)) return;
    const waiting = [...deferred, ...this.#waiting].filter((item) => !item.isDone);
    const batches = groupByConflicts(waiting).map(takeBatch)
      .filter((batch) => !batch.some(({ accesses }) => this.#running.blocksAny(accesses)));
    const started = new Set(batches.flat());
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#wanted = new Claims();
    for (const item of waiting) if (!started.has(item)) this.#enqueue(item);
    for (const batch of batches) this.#start(batch);
  }

  /** Ends the turns that have lasted too long. Call on every tick. */
  tick(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const turn of this.#turns) {
      if (turn.endMs > nowMs) return;
      this.#end(turn, []);
    }
  }
}

/** Returns the connected components of the conflict graph, each in the order of `items`. */
function groupByConflicts<Item extends Combinable>(items: readonly Item[]): Item[][] {
  const written = new Set<Key>();
  for (const { accesses } of items) {
    for (const { start, writes } of accesses) if (writes) written.add(start);
  }
  // Union-find over the items' positions.
  const parents = items.map((_, i) => i);
  const findRoot = (i: number): number => {
    while (parents[i] !== i) i = parents[i] = parents[parents[i]];
    return i;
  };
  const firstUsers = new Map<Key, number>();
  for (const [i, { accesses }] of items.entries()) {
    for (const { start } of accesses) {
      const first = firstUsers.get(start);
      if (first !== undefined) parents[findRoot(i)] = findRoot(first);
      else if (written.has(start)) firstUsers.set(start, i);
    }
  }
  // A range joins the users of the keys that are written in it. One sweep in key order visits each
  // key once: `reach` is the open range that ends last, and the ranges before it have joined it.
  const ranges = items.flatMap(({ accesses }, i) =>
    accesses.flatMap(({ start, end, isRange }) => isRange ? { start, end: end!, i } : [])
  ).sort((a, b) => compareKeys(a.start, b.start));
  let next = 0;
  let reach: typeof ranges[number] | undefined;
  for (const key of ranges.length === 0 ? [] : [...written].sort()) {
    const join = (i: number) => parents[findRoot(i)] = findRoot(firstUsers.get(key)!);
    if (reach !== undefined && key < reach.end) join(reach.i);
    for (; ranges[next]?.start <= key; next++) {
      const range = ranges[next];
      if (key >= range.end) continue;
      join(range.i);
      if (reach === undefined || reach.end < range.end) reach = range;
    }
  }
  return [...Map.groupBy(items, (_, i) => findRoot(i)).values()];
}

/** Returns the longest prefix of the group that fits in one batch, and at least its first item. */
function takeBatch<Item extends Combinable>(group: readonly Item[]): Item[] {
  let sizeBytes = 0;
  let accessCount = 0;
  let rangeCount = 0;
  const end = group.findIndex((item, i) => {
    sizeBytes += item.sizeBytes;
    accessCount += item.accesses.length;
    // Every write is checked against each locked range, so a batch has few ranges for each member.
    for (const { isRange } of item.accesses) rangeCount += Number(isRange);
    return i >= TXN_BATCH_MEMBERS_MAX || rangeCount > 2 * TXN_BATCH_MEMBERS_MAX ||
      sizeBytes > TXN_BATCH_SIZE_BYTES_MAX ||
      accessCount > TXN_OPERATIONS_MAX;
  });
  return group.slice(0, end < 0 ? group.length : Math.max(1, end));
}
