// Index from each written (key, value) pair to its transaction. All dependency inference assumes
// that a value is written to a key only once.

import { HistoryError } from "../history/types.ts";
import { Column, PairTable } from "./columns.ts";
import { type ColumnarHistory, FAIL, WRITE } from "./columnar_history.ts";

/** Assigns consecutive IDs to the written (key, value) pairs and records their writers. */
export class WriteIndex {
  readonly #record: ColumnarHistory;
  readonly #pairs = new PairTable();
  /** Writer of each pair. A possibly committed writer takes precedence over a failed one. */
  readonly transaction: Column = new Column();
  /** Flag per pair: 1 if it is its transaction's last write to the key. */
  readonly isFinal: Column = new Column();
  /**
   * Pairs that were written twice by possibly committed transactions, each mapped to the earlier
   * writer.
   */
  readonly repeated: Map<number, number> = new Map();

  constructor(record: ColumnarHistory) {
    this.#record = record;
    const { firstStep, stepKind, stepKey, stepValue, outcome } = record;
    // Per key, 1 + the last transaction seen writing it. Steps are scanned backwards, so the final
    // write comes first.
    const writing = new Int32Array(record.keyCount);
    for (let t = 0; t < record.length; t++) {
      for (let s = firstStep.items[t + 1]! - 1; s >= firstStep.items[t]!; s--) {
        if (stepKind.items[s] !== WRITE) continue;
        const key = stepKey.items[s]!;
        const pair = this.#pairs.add(key, stepValue.items[s]!);
        const isFinal = writing[key] === t + 1 ? 0 : 1;
        writing[key] = t + 1;
        if (pair === this.transaction.length) {
          this.transaction.push(t);
          this.isFinal.push(isFinal);
          continue;
        }
        const other = this.transaction.items[pair]!;
        if (outcome.items[t] === FAIL && other !== t) continue;
        if (outcome.items[other] !== FAIL || other === t) this.repeated.set(pair, other);
        this.transaction.items[pair] = t;
        this.isFinal.items[pair] = isFinal;
      }
    }
  }

  get length(): number {
    return this.transaction.length;
  }

  /** Returns the pair's ID, or -1 if it was never written. */
  find(key: number, value: number): number {
    return this.#pairs.find(key, value);
  }

  keyOf(pair: number): number {
    return this.#pairs.first.items[pair]!;
  }

  valueOf(pair: number): number {
    return this.#pairs.second.items[pair]!;
  }

  /** Returns whether the pair's transaction may have committed. */
  mayHaveCommitted(pair: number): boolean {
    return this.#record.outcome.items[this.transaction.items[pair]!] !== FAIL;
  }

  /** Throws a `HistoryError` that identifies both writers of a repeated pair. */
  throwRepeated(pair: number): never {
    const record = this.#record;
    const place = (t: number) => {
      const line = record.line.items[t]!;
      return line === 0 ? `index ${record.index.items[t]}` : `line ${line}`;
    };
    const [one, other] = [this.repeated.get(pair)!, this.transaction.items[pair]!];
    const value = JSON.stringify(record.names.valueOf(this.valueOf(pair)));
    const key = JSON.stringify(record.keyOf(this.keyOf(pair)));
    throw new HistoryError(
      `${value} was written to key ${key} twice, by the transactions at ${place(one)} and ` +
        `${place(other)}: values must be unique per key so that each read identifies its writer`,
    );
  }
}
