// Aggregate checkers for Jepsen's bank, counter and total-queue workloads. As in Jepsen, each
// checks invariants that must hold in every order, and does not check linearizability.

import {
  HistoryError,
  isKnown,
  type Json,
  type Operation,
  type PartitionKey,
} from "../history/types.ts";
import type { Model } from "./model.ts";
import { badFunction, canonical, fieldsOf, show } from "./values.ts";

interface Input {
  readonly f: string;
  readonly value?: Json;
  /** Description of the violation, set by `place` if this operation breaks an invariant. */
  readonly flaw?: string;
}

type TotalOperation = Operation<Input, Json>;

interface Totals {
  readonly name: string;
  readonly functions: readonly string[];
  /** Returns a description of each violation, keyed by operation index. */
  flaws(history: readonly TotalOperation[]): ReadonlyMap<number, string>;
  validate?(operation: TotalOperation): string | undefined;
}

function aggregateModel({ name, functions, flaws, validate }: Totals): Model<null, TotalOperation> {
  return {
    name,
    init: () => null,
    hash: () => 0,
    place(history) {
      if (history.some(({ input }) => input?.flaw !== undefined)) return history;
      for (const operation of history) {
        const wrong = badFunction(operation.input, functions) ?? validate?.(operation);
        if (wrong !== undefined) throw new HistoryError(wrong, operation.line);
      }
      const found = flaws(history);
      return history.map((operation, i) =>
        found.has(i)
          ? { ...operation, input: { ...operation.input, flaw: found.get(i)! } }
          : operation
      );
    },
    partition: ({ input, call }): PartitionKey => input.flaw === undefined ? "" : call,
    step: (state, { input }) => input.flaw === undefined ? state : undefined,
    describe(operation) {
      const { f, value, flaw } = operation.input;
      const asked = value === undefined || value === null ? "" : `(${show(value)})`;
      const output = isKnown(operation) ? operation.output : "?";
      const answer =
        output === undefined || output === null || canonical(output) === canonical(value)
          ? ""
          : ` -> ${output === "?" ? output : show(output)}`;
      return `${f}${asked}${answer}${flaw === undefined ? "" : `, but ${flaw}`}`;
    },
    describeState: () => "irrelevant",
  };
}

/**
 * Creates the bank checker. `transfer` takes `{from, to, amount}`, and `read` returns the balance
 * of each account. Every read must show the expected total and no negative balance.
 *
 * @param total Expected sum of the balances. Default: the sum in the first read.
 */
export function bank(total?: number): Model<null, TotalOperation> {
  const balancesOf = (operation: TotalOperation) =>
    operation.input.f === "read" && isKnown(operation) ? fieldsOf(operation.output) : undefined;
  const sumOf = (balances: { readonly [account: string]: Json | undefined }) =>
    Object.values(balances).reduce<number>((sum, balance) => sum + Number(balance), 0);
  return aggregateModel({
    name: "bank",
    functions: ["transfer", "read"],
    flaws(history) {
      const flaws = new Map<number, string>();
      let expected = total;
      history.forEach((operation, i) => {
        const balances = balancesOf(operation);
        if (balances === undefined) return;
        const sum = sumOf(balances);
        expected ??= sum;
        const debt = Object.entries(balances).find(([, balance]) => Number(balance) < 0);
        if (sum !== expected) flaws.set(i, `the total is ${sum} instead of ${expected}`);
        else if (debt !== undefined) flaws.set(i, `account ${debt[0]} has balance ${debt[1]}`);
      });
      return flaws;
    },
    validate(operation) {
      const wrong = Object.entries(balancesOf(operation) ?? {}).find(([, balance]) =>
        typeof balance !== "number"
      );
      return wrong && `the balance of account ${wrong[0]} must be a number: got ${show(wrong[1])}`;
    },
  });
}

/**
 * Creates the counter checker. A `read` must include every `add` that was acknowledged before the
 * read was called, and may include any `add` that was called before the read returned. Negative
 * amounts move the opposite bound.
 */
export function counter(init = 0): Model<null, TotalOperation> {
  return aggregateModel({
    name: "counter",
    functions: ["add", "read"],
    flaws(history) {
      const flaws = new Map<number, string>();
      const events = history.flatMap((operation, i) => [
        { at: operation.call, rank: 0, i },
        ...isKnown(operation) ? [{ at: operation.return!, rank: 1, i }] : [],
      ]).sort((a, b) => a.at - b.at || a.rank - b.rank);
      // An add may take effect at any time after its call, and has taken effect once it returns.
      let [added, taken] = [0, 0];
      let [least, most] = [init, init];
      const since = new Map<number, readonly [from: number, to: number]>();
      for (const { i, rank } of events) {
        const { input, output } = history[i]!;
        if (input.f === "add") {
          const amount = Number(input.value);
          if ((rank === 0) === (amount > 0)) most += amount;
          else least += amount;
          if (rank === 0 && amount > 0) added += amount;
          else if (rank === 0) taken += amount;
        } else if (rank === 0) {
          since.set(i, [least - taken, most - added]);
        } else if (typeof output === "number") {
          const from = since.get(i)![0] + taken;
          const to = since.get(i)![1] + added;
          if (output < from || output > to) {
            flaws.set(
              i,
              from === to ? `the counter was ${from}` : `the counter was between ${from} and ${to}`,
            );
          }
        }
      }
      return flaws;
    },
    validate: ({ input: { f, value } }) =>
      f === "add" && typeof value !== "number"
        ? `add needs a number: got ${show(value)}`
        : undefined,
  });
}

/**
 * Creates the total-queue checker for `enqueue`, `dequeue` and `drain`. Every dequeued value must
 * have been enqueued. If a drain follows the last enqueue, every acknowledged value must have been
 * dequeued. Reordering and duplicates are allowed.
 */
export function totalQueue(): Model<null, TotalOperation> {
  const takenBy = (operation: TotalOperation): readonly Json[] => {
    const { input: { f }, output } = operation;
    if (f === "enqueue" || !isKnown(operation) || output === undefined || output === null) {
      return [];
    }
    return f === "drain" ? output as readonly Json[] : [output];
  };
  return aggregateModel({
    name: "total-queue",
    functions: ["enqueue", "dequeue", "drain"],
    flaws(history) {
      const flaws = new Map<number, string>();
      const asked = new Map<string, number>();
      let lastEnqueue = -Infinity;
      for (const { input: { f, value }, call, return: end } of history) {
        if (f !== "enqueue") continue;
        asked.set(canonical(value), Math.min(call, asked.get(canonical(value)) ?? Infinity));
        lastEnqueue = Math.max(lastEnqueue, end ?? call);
      }
      const taken = new Set<string>();
      let isDrained = false;
      let mayHide = false;
      history.forEach((operation, i) => {
        if (operation.input.f === "drain" && isKnown(operation)) {
          isDrained ||= operation.call > lastEnqueue;
        }
        // A dequeue or drain of unknown outcome may have removed elements.
        if (operation.input.f !== "enqueue" && !isKnown(operation)) mayHide = true;
        for (const element of takenBy(operation).map(canonical)) {
          taken.add(element);
          const since = asked.get(element);
          if (since === undefined) flaws.set(i, `${element} was never enqueued`);
          else if (since > operation.return!) flaws.set(i, `${element} was enqueued only later`);
        }
      });
      if (!isDrained || mayHide) return flaws;
      history.forEach((operation, i) => {
        const { f, value } = operation.input;
        if (f === "enqueue" && isKnown(operation) && !taken.has(canonical(value))) {
          flaws.set(i, "it was never dequeued, although the queue was drained");
        }
      });
      return flaws;
    },
    validate: (operation) =>
      operation.input.f === "drain" && isKnown(operation) && !Array.isArray(operation.output ?? [])
        ? `drain must return a list: got ${show(operation.output)}`
        : undefined,
  });
}
