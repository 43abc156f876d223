// History of transactions on append-only lists, and its checks: every transaction is atomic, its
// reported outcome is true, and the history is strictly serializable. The checks ignore the keys of
// abandoned partitions, because a lost partition may have committed a part that the others aborted.

import { checkTransactions, type TransactionEvent } from "../../../../checker/mod.ts";

export type Step =
  | readonly ["r", string, readonly number[] | null]
  | readonly ["append", string, number];

export type Outcome = "ok" | "fail" | "info";

/** A transaction that appends its ID to each list that it writes. */
export interface Transaction {
  readonly id: number;
  readonly steps: readonly Step[];
  /** Counter that the transaction also increments. */
  readonly counter: string | undefined;
  outcome: Outcome;
}

export function parseList(value: unknown): number[] {
  return value === undefined ? [] : String(value).split(",").slice(1).map(Number);
}

export class ListHistory {
  readonly transactions: Transaction[] = [];
  readonly #events: { type: "invoke" | Outcome; process: number; value: readonly Step[] }[] = [];

  /** Records an invocation. `build` receives the transaction's ID. */
  begin(build: (id: number) => readonly Step[], counter?: string): Transaction {
    const id = this.transactions.length + 1;
    const transaction: Transaction = { id, steps: build(id), counter, outcome: "info" };
    this.transactions.push(transaction);
    this.#events.push({ type: "invoke", process: id, value: transaction.steps });
    return transaction;
  }

  end(transaction: Transaction, outcome: Outcome, steps = transaction.steps): void {
    transaction.outcome = outcome;
    this.#events.push({ type: outcome, process: transaction.id, value: steps });
  }

  /** Describes the first violation, given the final value of every key that exists. */
  findViolation(
    final: ReadonlyMap<string, unknown>,
    survives: (key: string) => boolean,
  ): string | undefined {
    return this.#findPartialCommit(final, survives) ?? this.#findCycle(survives);
  }

  #findPartialCommit(final: ReadonlyMap<string, unknown>, survives: (key: string) => boolean) {
    const lists = new Map([...final].map(([key, value]) => [key, parseList(value)]));
    /** Lowest and highest possible value of each counter. */
    const bounds = new Map<string, readonly [number, number]>();
    for (const { id, steps, counter, outcome } of this.transactions) {
      const keys = steps.flatMap(([f, key]) => f === "append" && survives(key) ? [key] : []);
      const applied = keys.filter((key) => lists.get(key)?.includes(id));
      const mayCommit = outcome !== "fail" && applied.length === keys.length;
      const mayAbort = outcome !== "ok" && applied.length === 0;
      if (!mayCommit && !mayAbort) {
        return `transaction ${id} (${outcome}) wrote [${applied}] of [${keys}]`;
      }
      if (counter === undefined || !survives(counter)) continue;
      const [min, max] = bounds.get(counter) ?? [0, 0];
      bounds.set(counter, [min + Number(!mayAbort), max + Number(mayCommit)]);
    }
    for (const [counter, [min, max]] of bounds) {
      const count = Number(final.get(counter) ?? 0);
      if (count < min || count > max) return `${counter} is ${count}, not ${min} to ${max}`;
    }
  }

  #findCycle(survives: (key: string) => boolean): string | undefined {
    const events = this.#events.map((event) => {
      return { ...event, value: event.value.filter(([, key]) => survives(key)) };
    });
    const options = { model: "list-append", examplesMax: 1 } as const;
    const verdict = checkTransactions(events as unknown as TransactionEvent[], options);
    if (verdict.verdict !== "illegal") return undefined;
    return `${verdict.anomalyTypes}: ${JSON.stringify(verdict.anomalies).slice(0, 3000)}`;
  }
}
