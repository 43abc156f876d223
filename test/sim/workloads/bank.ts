// Jepsen-style bank workload within one partition. Clients read all accounts, then transfer money
// conditional on the revisions that they read. Every read must see the same total.

import type { TxnInput, TxnOutput } from "../../../checker/mod.ts";
import type { SeededRandom } from "../world/random.ts";

/** Account keys. The hash tag puts them in the same partition as the other transaction keys. */
export const ACCOUNTS: readonly string[] = ["{t}account0", "{t}account1", "{t}account2"];
const OPENING_BALANCE = 100;
const SUM = ACCOUNTS.length * OPENING_BALANCE;
const TRANSFER_MAX = 30;

interface Account {
  readonly balance: number;
  readonly revision: number;
}

/** Generates one client's bank transactions from the balances that it last read. */
export class Teller {
  #known: readonly Account[] | undefined;

  next(random: SeededRandom): TxnInput {
    const known = this.#known;
    if (known === undefined || random.chance(0.3)) return readAllAccounts();
    if (known.length === 0) return opening();
    const from = random.int(ACCOUNTS.length);
    const to = (from + 1 + random.int(ACCOUNTS.length - 1)) % ACCOUNTS.length;
    const amount = 1 + random.int(TRANSFER_MAX);
    const seen = (account: number) => ({
      target: "revision" as const,
      key: ACCOUNTS[account],
      operator: "=" as const,
      revision: known[account].revision,
    });
    const put = (account: number, change: number) => ({
      kind: "put" as const,
      key: ACCOUNTS[account],
      value: String(known[account].balance + change),
    });
    return { f: "txn", if: [seen(from), seen(to)], then: [put(from, -amount), put(to, amount)] };
  }

  /** Caches the balances returned by a read, and discards them after any other transaction. */
  observe(input: TxnInput, output: TxnOutput): void {
    if (!isReadAll(input)) this.#known = undefined;
    else if (output.results?.every(({ found }) => found !== undefined)) {
      this.#known = output.results.filter(({ found }) => found).map(({ value, revision }) => ({
        balance: Number(value),
        revision: revision ?? 0,
      }));
    }
  }
}

function readAllAccounts(): TxnInput {
  return { f: "txn", then: ACCOUNTS.map((key) => ({ kind: "get", key })) };
}

function opening(): TxnInput {
  return {
    f: "txn",
    if: [{ target: "exists", key: ACCOUNTS[0], exists: false }],
    then: ACCOUNTS.map((key) => ({ kind: "put", key, value: String(OPENING_BALANCE) })),
  };
}

function isReadAll({ then = [] }: TxnInput): boolean {
  return then.length === ACCOUNTS.length &&
    then.every((step, i) => step.kind === "get" && step.key === ACCOUNTS[i]);
}

/** Describes the violation if a read of all accounts saw a wrong total, or returns undefined. */
export function findBankViolation(input: TxnInput, output: TxnOutput): string | undefined {
  const results = output.results ?? [];
  // A replayed response carries no values.
  if (!isReadAll(input) || results.some(({ found }) => found === undefined)) return undefined;
  const balances = results.filter(({ found }) => found).map(({ value }) => Number(value));
  if (balances.length === 0) return undefined;
  const sum = balances.reduce((total, balance) => total + balance, 0);
  if (balances.length === ACCOUNTS.length && sum === SUM) return undefined;
  return `account balances sum to ${balances.join(" + ")} = ${sum}, expected ${SUM}`;
}
