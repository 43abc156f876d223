// Reduces a transactional history to the writers that each read observed, which is the input of the
// search for a commit order (`commit_order_search.ts`). Unlike `accesses.ts`, it keeps every read
// and its place in the transaction, because weak models allow two reads of a key to differ.

import { type ColumnarHistory, NIL, OK, UNSEEN, WRITE } from "./columnar_history.ts";
import { WriteIndex } from "./write_index.ts";

/** A read of another transaction's write, or of the initial state. */
export interface ObservedRead {
  readonly key: number;
  /** Index of the read among the steps of the history. */
  readonly step: number;
  /** The read observed the first `count` of these transactions. All reads of a list share them. */
  readonly writers: readonly number[];
  readonly count: number;
}

/** A committed transaction. */
export interface Observer {
  /** Index of the transaction in the history. */
  readonly id: number;
  /** Position at which it probably committed. The search tries this order first. */
  readonly hint: number;
  readonly reads: ObservedRead[];
  /** The step of its last write to each key. */
  readonly writes: Map<number, number>;
}

export interface Observations {
  readonly transactions: readonly Observer[];
  /** For each list, the transactions that appended to its longest version, in order. */
  readonly appenders: ReadonlyMap<number, readonly number[]>;
}

/**
 * Returns the observations of the committed transactions. A transaction of unknown outcome counts
 * as committed only if one of its writes was read. Returns undefined if a write of null makes the
 * source of a read ambiguous.
 *
 * The history must be free of the anomalies that read-committed forbids.
 */
export function listObservations(record: ColumnarHistory): Observations | undefined {
  const { model, outcome, firstStep, stepKind, stepKey, stepValue, versions } = record;
  const index = new WriteIndex(record);
  const writerOf = (key: number, value: number) => index.transaction.items[index.find(key, value)];
  const appenders = new Map<number, number[]>();
  /** Number of appenders of each list version that has been visited. */
  const counts = new Map<number, number>();
  const countAppenders = (key: number, version: number): number => {
    const writers = appenders.get(key) ?? appenders.set(key, []).get(key)!;
    const path: number[] = [];
    for (let node = version; versions.depthOf(node) > 0 && !counts.has(node);) {
      path.push(node);
      node = versions.parent.items[node]!;
    }
    for (const node of path.reverse()) {
      const writer = writerOf(key, versions.value.items[node]!)!;
      if (writer !== writers.at(-1)) writers.push(writer);
      counts.set(node, writers.length);
    }
    return counts.get(version) ?? 0;
  };
  const isRead = new Uint8Array(record.length);
  const all: Observer[] = [];
  for (let id = 0; id < record.length; id++) {
    const isOk = outcome.items[id] === OK;
    const hint = (isOk ? record.end : record.call).items[id]!;
    const { reads, writes } = all[id] = { id, hint, reads: [], writes: new Map() } as Observer;
    for (let step = firstStep.items[id]!; step < firstStep.items[id + 1]!; step++) {
      const [key, value] = [stepKey.items[step]!, stepValue.items[step]!];
      if (stepKind.items[step] === WRITE) {
        if (model === "rw-register" && value === NIL) return undefined;
        writes.set(key, step);
      } else if (!isOk || value === UNSEEN) {
        continue;
      } else if (model === "list-append") {
        const count = countAppenders(key, value);
        const writers = appenders.get(key)!;
        const endsWithOwn = writes.has(key) && writers[count - 1] === id;
        reads.push({ key, step, writers, count: endsWithOwn ? count - 1 : count });
      } else {
        const writer = writerOf(key, value);
        if (writer === id && isEarlierWrite(record, id, step)) continue;
        const writers = writer === undefined ? [] : [writer];
        if (writer !== undefined) isRead[writer] = 1;
        reads.push({ key, step, writers, count: writers.length });
      }
    }
  }
  for (const writers of appenders.values()) for (const writer of writers) isRead[writer] = 1;
  const transactions = all.filter(({ id }) => outcome.items[id] === OK || isRead[id] === 1);
  return { transactions, appenders };
}

/** Returns whether transaction `id` had written the value that it read in step `read`. */
function isEarlierWrite(record: ColumnarHistory, id: number, read: number): boolean {
  const { firstStep, stepKind, stepKey, stepValue } = record;
  for (let step = firstStep.items[id]!; step < read; step++) {
    if (
      stepKind.items[step] === WRITE && stepKey.items[step] === stepKey.items[read] &&
      stepValue.items[step] === stepValue.items[read]
    ) return true;
  }
  return false;
}
