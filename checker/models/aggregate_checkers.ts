// Aggregate checkers for Jepsen's bank, counter and total-queue workloads. As in Jepsen, each
// checks invariants that must hold in every order, and does not check linearizability. Each `key`
// is a separate object. An operation that cannot be checked is an error.

import { unwrapTuples } from "../history/tuples.ts";
import {
  HistoryError,
  isKnown,
  type Json,
  type Operation,
  type PartitionKey,
} from "../history/types.ts";
import type { BrokenInvariant, Model } from "./model.ts";
import { badFunction, canonical, fieldsOf, show } from "./values.ts";

interface Input {
  readonly f: string;
  readonly key?: Json;
  readonly value?: Json;
  /** The invariant that this operation breaks, if any. Set by `place`. */
  readonly broken?: BrokenInvariant | undefined;
}

type TotalOperation = Operation<Input, Json>;
type Violations = Map<TotalOperation, BrokenInvariant>;

interface Totals {
  readonly name: string;
  readonly functions: readonly string[];
  /** The functions whose results are checked. */
  readonly reads: readonly string[];
  /** Returns the violations among the operations on one object. */
  findViolations(operations: readonly TotalOperation[]): Violations;
  validate(operation: TotalOperation): string | undefined;
}

function aggregateModel(totals: Totals): Model<null, TotalOperation> {
  return {
    name: totals.name,
    init: () => null,
    hash: () => 0,
    place(recorded) {
      const history = unwrapTuples(recorded);
      const byKey = new Map<string, TotalOperation[]>();
      for (const [i, operation] of history.entries()) {
        const { input, line } = operation;
        const wrong = badFunction(input, totals.functions) ?? totals.validate(operation);
        if (wrong !== undefined) {
          throw new HistoryError(line === undefined ? `operation ${i}: ${wrong}` : wrong, line);
        }
        const key = canonical(input.key);
        if (!byKey.has(key)) byKey.set(key, []);
        byKey.get(key)!.push(operation);
      }
      const found = new Map([...byKey.values()].flatMap((own) => [...totals.findViolations(own)]));
      return history.map((operation) => {
        const broken = found.get(operation);
        return broken === operation.input.broken
          ? operation
          : { ...operation, input: { ...operation.input, broken } };
      });
    },
    partition: ({ input, call }): PartitionKey => input.broken === undefined ? "" : call,
    step: (state, { input }) => input.broken === undefined ? state : undefined,
    brokenInvariant: ({ input }) => input.broken,
    unobserved: (history) =>
      history.some((one) => isKnown(one) && totals.reads.includes(one.input.f))
        ? undefined
        : `no ${totals.reads.join(" or ")} completed, so there is nothing to check`,
    describe(operation) {
      const { f, key, value, broken } = operation.input;
      const { output } = operation;
      const requested = value === undefined || value === null ? "" : `(${show(value)})`;
      const isEcho = f !== "read" &&
        ((output ?? null) === null || canonical(output) === canonical(value));
      const response = !isKnown(operation) ? " -> ?" : isEcho ? "" : ` -> ${show(output)}`;
      return `${key === undefined ? "" : `${canonical(key)}: `}${f}${requested}${response}` +
        (broken === undefined ? "" : `, but ${broken.text}`);
    },
    describeState: () => "",
  };
}

function isCompletedRead(operation: TotalOperation): boolean {
  return operation.input.f === "read" && isKnown(operation);
}

/** Returns whether `a` exceeds `b` by more than the rounding error of a sum of fractions. */
function exceeds(a: number, b: number): boolean {
  const isExact = Number.isInteger(a) && Number.isInteger(b);
  return a - b > (isExact ? 0 : 1e-12 * Math.max(1000, Math.abs(a), Math.abs(b)));
}

/**
 * Creates the bank checker. `transfer` takes `{from, to, amount}`, and `read` returns the balances
 * as a map or a list. Every read must show the expected total and no null balance. It must show no
 * negative balance either, unless `allowNegative` is set. `open` creates the accounts.
 *
 * @param total Expected sum of the balances. Default: the sum in the first read.
 */
export function bank(
  total?: number,
  { allowNegative = false }: { readonly allowNegative?: boolean } = {},
): Model<null, TotalOperation> {
  return aggregateModel({
    name: "bank",
    functions: ["transfer", "read", "open"],
    reads: ["read"],
    findViolations(operations) {
      const found: Violations = new Map();
      let expected = total;
      for (const read of operations.filter(isCompletedRead)) {
        const balances = Object.entries(read.output ?? {}) as [string, number | null][];
        const missing = balances.find(([, balance]) => balance === null);
        if (read.output === null || missing !== undefined) {
          const text = `${missing ? `account ${missing[0]}` : "every account"} has no balance`;
          found.set(read, { type: "missing balance", text });
          continue;
        }
        const sum = balances.reduce((sum, [, balance]) => sum + balance!, 0);
        expected ??= sum;
        const debt = allowNegative ? undefined : balances.find(([, balance]) => balance! < 0);
        if (exceeds(sum, expected) || exceeds(expected, sum)) {
          const text = `the total is ${sum} instead of ${expected}`;
          found.set(read, { type: "wrong total", text });
        } else if (debt !== undefined) {
          const text = `account ${debt[0]} has balance ${debt[1]}`;
          found.set(read, { type: "negative balance", text });
        }
      }
      return found;
    },
    validate(operation) {
      if (!isCompletedRead(operation)) return undefined;
      const { output } = operation;
      if (typeof output !== "object") {
        return `a read must return a map or list of balances: got ${show(output)}`;
      }
      const wrong = Object.entries(output ?? {}).find(([, balance]) =>
        balance !== null && !Number.isFinite(balance)
      );
      return wrong && `the balance of account ${wrong[0]} must be a number: got ${show(wrong[1])}`;
    },
  });
}

/** Creates the bank checker from `--init`, which is the total or `{total, allowNegative}`. */
export function bankFromInit(init: Json | undefined): Model<null, TotalOperation> {
  const { total = null, allowNegative = false, ...rest } = fieldsOf(init) ?? { total: init };
  if (
    total !== null && typeof total !== "number" || typeof allowNegative !== "boolean" ||
    Object.keys(rest).length > 0
  ) {
    throw new TypeError(
      `the initial value of bank must be a number or {total, allowNegative}: got ${show(init)}`,
    );
  }
  return bank(total ?? undefined, { allowNegative });
}

/**
 * Creates the counter checker. A `read` must include every `add` that was acknowledged before the
 * read was called, and may include any `add` that was called before the read returned. Negative
 * amounts move the opposite bound. A read of null means that the counter does not exist yet.
 */
export function counter(init = 0): Model<null, TotalOperation> {
  return aggregateModel({
    name: "counter",
    functions: ["add", "read"],
    reads: ["read"],
    findViolations(operations) {
      const found: Violations = new Map();
      const events = operations.flatMap((operation) => [
        { at: operation.call, isReturn: false, operation },
        ...isKnown(operation) ? [{ at: operation.return!, isReturn: true, operation }] : [],
      ]).sort((a, b) => a.at - b.at || Number(a.isReturn) - Number(b.isReturn));
      // An add may take effect at any time after its call, and has taken effect once it returns.
      const called = { up: 0, down: 0, count: 0 };
      const returned = { up: 0, down: 0, count: 0 };
      const returnedAtCall = new Map<TotalOperation, typeof returned>();
      for (const { operation, isReturn } of events) {
        const { input, output } = operation;
        if (input.f === "add") {
          const [sums, amount] = [isReturn ? returned : called, input.value as number];
          sums[amount > 0 ? "up" : "down"] += amount;
          sums.count++;
        } else if (!isReturn) {
          returnedAtCall.set(operation, { ...returned });
        } else {
          const before = returnedAtCall.get(operation)!;
          const [least, most] = [init + before.up + called.down, init + before.down + called.up];
          const isLow = output === null
            ? before.count > 0 || init !== 0
            : exceeds(least, output as number);
          if (!isLow && (output === null || !exceeds(output as number, most))) continue;
          found.set(operation, {
            type: isLow ? "count too low" : "count too high",
            text: `the counter was ${least === most ? least : `between ${least} and ${most}`}`,
          });
        }
      }
      return found;
    },
    validate(operation) {
      const { input: { f, value }, output } = operation;
      if (f === "add" && !Number.isFinite(value)) return `add needs a number: got ${show(value)}`;
      return isCompletedRead(operation) && output !== null && !Number.isFinite(output)
        ? `a read must return a number: got ${show(output)}`
        : undefined;
    },
  });
}

/**
 * Creates the total-queue checker for `enqueue`, `dequeue` and `drain`. Every dequeued value must
 * have been enqueued, and every value that was acknowledged before a drain must be dequeued at some
 * point. A dequeue of unknown outcome can account for one missing value, and a drain of unknown
 * outcome for all of them. Reordering and redelivery are allowed.
 */
export function totalQueue(): Model<null, TotalOperation> {
  return aggregateModel({
    name: "total-queue",
    functions: ["enqueue", "dequeue", "drain"],
    reads: ["dequeue", "drain"],
    findViolations(operations) {
      const found: Violations = new Map();
      const enqueues = operations.filter(({ input }) => input.f === "enqueue");
      const firstCall = new Map<string, number>();
      for (const { input, call } of enqueues) {
        const element = canonical(input.value);
        firstCall.set(element, Math.min(call, firstCall.get(element) ?? Infinity));
      }
      const deliveries = new Map<string, number>();
      let lastDrain = -Infinity;
      let unobservedMax = 0;
      for (const operation of operations) {
        const { input: { f }, output = null, call } = operation;
        if (f === "enqueue") continue;
        if (!isKnown(operation)) {
          unobservedMax += f === "drain" ? Infinity : 1;
          continue;
        }
        if (f === "drain") lastDrain = Math.max(lastDrain, call);
        for (const value of output === null ? [] : f === "drain" ? output as Json[] : [output]) {
          const element = canonical(value);
          deliveries.set(element, (deliveries.get(element) ?? 0) + 1);
          const since = firstCall.get(element) ?? Infinity;
          if (since <= operation.return!) continue;
          const when = since === Infinity ? "never enqueued" : "enqueued only later";
          found.set(operation, { type: "value never written", text: `${show(value)} was ${when}` });
        }
      }
      const lost = enqueues.filter((enqueue) => {
        if (!isKnown(enqueue) || enqueue.return! >= lastDrain) return false;
        const element = canonical(enqueue.input.value);
        const left = deliveries.get(element) ?? 0;
        deliveries.set(element, left - 1);
        return left <= 0;
      });
      if (lost.length <= unobservedMax) return found;
      const text = "it was never dequeued, although the queue was drained" +
        (unobservedMax === 0
          ? ""
          : `; ${lost.length} values are missing, and dequeues of unknown outcome explain at ` +
            `most ${unobservedMax}`);
      for (const enqueue of lost.slice(unobservedMax)) {
        found.set(enqueue, { type: "lost write", text });
      }
      return found;
    },
    validate(operation) {
      const { input: { f, value = null }, output } = operation;
      if (f === "enqueue" && value === null) return "enqueue needs a value other than null";
      return f === "drain" && isKnown(operation) && !Array.isArray(output ?? [])
        ? `drain must return a list: got ${show(output)}`
        : undefined;
    },
  });
}
