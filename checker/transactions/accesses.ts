// Reduces a transactional history to its reads-from relation, which is the input of the exact
// search (`execution_search.ts`). Values are unique, so each read identifies its writer.

import { type ColumnarHistory, NIL, OK, UNSEEN, WRITE } from "./columnar_history.ts";
import { WriteIndex } from "./write_index.ts";

/** Source of a read that saw the initial state of its key. */
export const INITIAL = -1;

/** The externally visible reads and writes of a committed transaction. */
export interface Accesses {
  /** Index of the transaction in the history. */
  readonly id: number;
  readonly process: number;
  readonly call: number;
  /** Position of the completion, or `NEVER` if the outcome is unknown. */
  readonly end: number;
  /** For each key that it read, the ID of the transaction whose version it saw, or `INITIAL`. */
  readonly reads: Map<number, number>;
  readonly writes: Set<number>;
}

/**
 * Returns the accesses of the committed transactions in history order. A transaction of unknown
 * outcome is included only if one of its writes was read, because otherwise it can be assumed to
 * have aborted. Returns undefined if a write of null makes the source of a read ambiguous.
 *
 * The history must be free of the anomalies that involve no cycle, such as `G1a` and `internal`.
 */
export function listAccesses(record: ColumnarHistory): Accesses[] | undefined {
  const { model, outcome, firstStep, stepKind, stepKey, stepValue, versions } = record;
  const writers = new WriteIndex(record);
  const writerOf = (key: number, value: number) => {
    const pair = writers.find(key, value);
    return pair < 0 ? INITIAL : writers.transaction.items[pair]!;
  };
  const isCommitted = new Uint8Array(record.length);
  const longest = versions.root.items.slice(0, record.keyCount);
  const all: Accesses[] = [];
  for (let t = 0; t < record.length; t++) {
    const [reads, writes] = [new Map<number, number>(), new Set<number>()];
    const isOk = outcome.items[t] === OK;
    if (isOk) isCommitted[t] = 1;
    for (let s = firstStep.items[t]!; s < firstStep.items[t + 1]!; s++) {
      const key = stepKey.items[s]!;
      let value = stepValue.items[s]!;
      if (stepKind.items[s] === WRITE) {
        if (model === "rw-register" && value === NIL) return undefined;
        writes.add(key);
      } else if (!isOk || value === UNSEEN) {
        continue;
      } else if (model === "list-append") {
        if (versions.depthOf(value) > versions.depthOf(longest[key]!)) longest[key] = value;
        // A read that follows the transaction's own append reveals only the order of the appends.
        if (writes.has(key)) continue;
        value = versions.depthOf(value) === 0
          ? INITIAL
          : writerOf(key, versions.value.items[value]!);
        reads.set(key, value);
      } else if (!writes.has(key)) {
        const source = writerOf(key, value);
        reads.set(key, source);
        if (source !== INITIAL) isCommitted[source] = 1;
      }
    }
    const [process, call, end] = [record.process, record.call, record.end].map((column) =>
      column.items[t]!
    ) as [number, number, number];
    all.push({ id: t, process, call, end, reads, writes });
  }
  // An append extends the previous version of its list, so it counts as a read of that version.
  for (let key = 0; model === "list-append" && key < longest.length; key++) {
    let previous = INITIAL;
    for (const element of versions.elements(longest[key]!)) {
      const writer = writerOf(key, element);
      if (writer === previous) continue;
      isCommitted[writer] = 1;
      // A different explicit read is a dependency cycle, which has already been ruled out or is
      // allowed. The appender then reads from itself, which no execution satisfies.
      const { reads } = all[writer]!;
      reads.set(key, (reads.get(key) ?? previous) === previous ? previous : writer);
      previous = writer;
    }
  }
  return all.filter(({ id }) => isCommitted[id] === 1);
}
