// The `bank` workload, as in Jepsen. Each bank is a key group. A transfer updates two balances in
// one transaction, on condition that neither has changed since it was read. In addition to the
// model check, every read must see the same total. On Pontoon, all calls go through `kv.transact`.

import type { TxnOutput, TxnStepResult } from "../../checker/mod.ts";
import { draw, pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { overwrite } from "./kv_calls.ts";
import { SdkClients } from "./sdk_calls.ts";
import { type GroupTxn, isTagged, keyIn, kvTxnByGroup, txnCall } from "./txn_calls.ts";
import type {
  Call,
  Outcome,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const ACCOUNTS = 5;
const BALANCE = 100;
export const BANK_TOTAL: number = ACCOUNTS * BALANCE;
const TRANSFER_MAX = 20;
/** Largest transfer if balances may be negative. It makes overdrafts common. */
const OVERDRAFT_TRANSFER_MAX = 2 * BALANCE;

interface Balance {
  readonly amount: number;
  readonly revision: number;
}

function accounts(bank: string): readonly string[] {
  return Array.from({ length: ACCOUNTS }, (_, i) => keyIn(bank, `account${i}`));
}

function open(group: string): GroupTxn {
  const keys = accounts(group);
  return {
    f: "txn",
    group,
    if: keys.map((key) => ({ target: "exists", key, exists: false })),
    then: keys.map((key) => ({ kind: "put", key, value: BALANCE })),
  };
}

function readAll(group: string): GroupTxn {
  const then = accounts(group).map((key) => ({ kind: "get", key }) as const);
  return { f: "txn", group, then };
}

/** Builds a transfer. If its condition fails, the response contains the two current balances. */
function transfer(
  group: string,
  from: readonly [key: string, balance: Balance],
  to: readonly [key: string, balance: Balance],
  amount: number,
  comparesRevisions: boolean,
): GroupTxn {
  return {
    f: "txn",
    group,
    if: [from, to].map(([key, { amount, revision }]) =>
      comparesRevisions
        ? { target: "revision", key, operator: "=", revision }
        : { target: "value", key, operator: "=", value: amount }
    ),
    then: [
      { kind: "put", key: from[0], value: from[1].amount - amount },
      { kind: "put", key: to[0], value: to[1].amount + amount },
    ],
    else: [from, to].map(([key]) => ({ kind: "get", key })),
  };
}

class BankRun implements WorkloadRun {
  readonly model = kvTxnByGroup();
  readonly before: readonly Call[];
  readonly #banks: readonly string[];
  readonly #random: Random;
  readonly #persists: boolean;
  readonly #mayOverdraw: boolean;
  readonly #sdk: SdkClients | undefined;
  /** Last observed balances, which may be stale. */
  readonly #balances = new Map<string, Balance>();

  constructor(
    { keys, random, hasIdempotency, hasSdk, negativeBalances = false }: WorkloadSettings,
  ) {
    this.#sdk = hasSdk ? new SdkClients() : undefined;
    this.#mayOverdraw = negativeBalances;
    this.#banks = Array.from({ length: keys }, (_, i) => `bank${i}`);
    this.before = this.#banks.map((bank) => this.#call("open", open(bank), hasIdempotency));
    this.#persists = hasIdempotency;
    this.#random = random;
  }

  next(): Call {
    const random = this.#random;
    const bank = pick(random, this.#banks);
    if (random() < 0.3) return this.#read(bank);
    const keys = accounts(bank);
    const one = draw(random, ACCOUNTS);
    const from = keys[one]!;
    const to = keys[(one + 1 + draw(random, ACCOUNTS - 1)) % ACCOUNTS]!;
    const amount = 1 + draw(random, this.#mayOverdraw ? OVERDRAFT_TRANSFER_MAX : TRANSFER_MAX);
    const source = this.#balances.get(from);
    const target = this.#balances.get(to);
    if (source === undefined || target === undefined) return this.#read(bank);
    if (source.amount < amount && !this.#mayOverdraw) return this.#read(bank);
    // An interactive transaction does not expose revisions.
    const comparesRevisions = isTagged(bank) && this.#sdk === undefined;
    const input = transfer(bank, [from, source], [to, target], amount, comparesRevisions);
    // The model ignores `transfer`, which is the call in Jepsen's terms.
    const described = { ...input, transfer: { from: one, to: keys.indexOf(to), amount } };
    return this.#call("transfer", described, this.#persists);
  }

  #call(kind: string, input: GroupTxn, persists: boolean): Call {
    return this.#sdk?.txnCall(kind, input, persists) ?? txnCall(kind, input, persists);
  }

  #read(bank: string): Call {
    return this.#call("read", readAll(bank), false);
  }

  saw(call: Call, outcome: Outcome): void {
    if (outcome.type !== "ok" || call.kind === "open") return;
    const input = call.input as unknown as GroupTxn;
    const { succeeded, revision = 0, results = [] } = outcome.output as unknown as TxnOutput;
    const steps = (succeeded ? input.then : input.else) ?? [];
    steps.forEach((step, i) => {
      if (step.kind === "put") {
        this.#balances.set(step.key, { amount: step.value as number, revision });
      } else if (step.kind === "get") this.#learn(step.key, results[i]!);
    });
  }

  #learn(key: string, { value, revision = 0 }: TxnStepResult): void {
    if (typeof value !== "number") return;
    const known = this.#balances.get(key);
    if (known === undefined || known.revision <= revision) {
      this.#balances.set(key, { amount: value, revision });
    }
  }

  readBack({ input }: Call): Call {
    return this.#read((input as unknown as GroupTxn).group);
  }

  after(): readonly Call[] {
    return this.#banks.map((bank) => this.#call("read", readAll(bank), this.#sdk === undefined));
  }

  finalWrites(): readonly Call[] {
    return this.#banks.flatMap(accounts).map(overwrite);
  }

  async close(): Promise<void> {
    await this.#sdk?.close();
  }

  violations({ calls }: RecordedRun): readonly Violation[] {
    const violations: Violation[] = [];
    for (const { kind, outcome, input, call } of calls) {
      if (kind !== "read" || outcome?.type !== "ok") continue;
      const { results = [] } = outcome.output as unknown as TxnOutput;
      // A replayed response contains only revisions, no values.
      if (results.some(({ found, value }) => found === true && value === undefined)) continue;
      const total = results.reduce((sum, { value }) => sum + Number(value ?? 0), 0);
      if (total === BANK_TOTAL) continue;
      const { group } = input as unknown as GroupTxn;
      violations.push({
        anomaly: "wrong total",
        message: `the accounts of ${group} sum to ${total} instead of ${BANK_TOTAL}`,
        calls: [call],
      });
    }
    return violations;
  }
}

export const bankWorkload: WorkloadDefinition = {
  name: "bank",
  summary:
    "conditional transfers between accounts, within and across partitions; the total is conserved",
  needs: ["txn"],
  kinds: ["read", "transfer"],
  partitions: 3,
  start: (settings) => new BankRun(settings),
};
