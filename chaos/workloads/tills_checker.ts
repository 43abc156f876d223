// Checks the guarantees of an outbox on a history of the `tills` workload.
//
// Each sale appends its ID to a journal of its shop. The journals therefore tell how often and in
// which order the cluster has applied the sales, and all other keys must agree with them.

import type { HistoryEntry, WorkloadViolation } from "../workload_module.ts";

export interface Sale {
  readonly f: "sell";
  readonly id: number;
  /** Name of the edge proxy. */
  readonly shop: string;
  readonly quantity: number;
  /** The voucher, which only one sale can redeem. */
  readonly voucher?: number;
  /** True if the sale counts down a key that is not a number, and so must be rejected. */
  readonly isInvalid?: boolean;
}

/** What a proxy says about a sale. */
export interface Receipt {
  readonly state: string;
  readonly reason?: string;
  /** True if the proxy had the sale already. */
  readonly isRepeat?: boolean;
}

/** The state of the cluster and of the proxies, at a time when no entry was pending. */
export interface Audit {
  /** The IDs in each journal, in the order of their application. */
  readonly journals: readonly (readonly number[])[];
  /** The value of each sale's own key, by ID. Each application adds 1. */
  readonly marks: Readonly<Record<number, number>>;
  /** The counter that all shops share. It starts at 0. */
  readonly stock: number;
  /** The counter of each shop. */
  readonly sold: Readonly<Record<string, number>>;
  /** The ID of the sale that has redeemed each voucher. */
  readonly vouchers: Readonly<Record<number, number>>;
  /** The cluster's records of rejections. */
  readonly rejections: readonly { readonly id: number; readonly reason: string }[];
  /** The entries that the proxies still have. Those of one proxy are in its order. */
  readonly entries: readonly (Receipt & { readonly id: number })[];
}

export type Submission = HistoryEntry<Sale, Receipt>;

/** Everything that is known about one sale. */
interface Fate {
  readonly sale: Sale;
  /** The submissions that may have reached the outbox, oldest first. */
  readonly sent: readonly Submission[];
  /** Those that were acknowledged, in the order of their responses. */
  readonly acknowledged: readonly Submission[];
  appliedCount: number;
  readonly reasons: string[];
  /** The sale's entry at its proxy, and its place in `Audit.entries`. */
  entry?: Receipt & { readonly place: number };
}

type Fates = ReadonlyMap<number, Fate>;

function report(anomaly: string, message: string, ...fates: Fate[]): WorkloadViolation {
  const operations = fates.flatMap(({ acknowledged, sent }) => acknowledged[0] ?? sent[0] ?? []);
  return { anomaly, message, operations };
}

function name({ sale }: Fate): string {
  return `sale ${sale.id} at ${sale.shop}`;
}

function describeVerdict({ state, reason }: Receipt): string {
  return reason === undefined ? state : `${state} (${reason})`;
}

/** Checks that a proxy has recognized every repeat of a sale that it had acknowledged. */
function checkRepeats(fate: Fate): WorkloadViolation[] {
  const operations = fate.acknowledged.filter(({ output }) => !output!.isRepeat);
  const message = `the proxy had acknowledged ${name(fate)}, and took its repeat for a new sale`;
  return operations.length > 1 ? [{ anomaly: "lost write", message, operations }] : [];
}

/** Checks that a sale is applied whole and once, or else recorded once, as its proxy says. */
function checkFate(fate: Fate, { marks }: Audit): WorkloadViolation[] {
  const { sale, sent, acknowledged, appliedCount, reasons, entry } = fate;
  const fail = (anomaly: string, what: string) => [report(anomaly, `${name(fate)} ${what}`, fate)];
  const settledCount = appliedCount + reasons.length;
  if (settledCount > 1) {
    const counts = `${appliedCount} applications and ${reasons.length} records of a rejection`;
    return fail("duplicated write", `has ${counts}`);
  }
  if ((marks[sale.id] ?? 0) !== appliedCount) return fail("partial write", "was applied in part");
  if (settledCount === 0) {
    const isKnown = acknowledged.length > 0 || entry !== undefined;
    return isKnown ? fail("lost write", "was accepted, and is neither applied nor rejected") : [];
  }
  if (sent.length === 0) return fail("failed write took effect", "was refused, and delivered");
  const verdict = describeVerdict({
    state: appliedCount > 0 ? "applied" : "rejected",
    reason: reasons[0],
  });
  const other = [...acknowledged.map(({ output }) => output!), ...entry ? [entry] : []]
    .filter(({ state }) => state !== "pending").map(describeVerdict).find((one) => one !== verdict);
  if (other !== undefined) {
    return fail("wrong verdict", `is ${verdict} at the cluster, and was ${other} at the proxy`);
  }
  if (sale.isInvalid) return appliedCount > 0 ? fail("partial write", "skipped an error") : [];
  return appliedCount === 0 && sale.voucher === undefined
    ? fail("wrong verdict", `is valid, and was ${verdict}`)
    : [];
}

/** Returns whether the proxy of both sales is known to have accepted `first` before `second`. */
function precedes(first: Fate, second: Fate): boolean {
  if (first.sale.shop !== second.sale.shop) return false;
  return (first.entry?.place ?? Infinity) < (second.entry?.place ?? -1) ||
    (first.acknowledged[0]?.return ?? Infinity) < (second.sent[0]?.call ?? -1);
}

function checkOrder(journal: readonly Fate[]): WorkloadViolation[] {
  // Of the earlier sales, these two are the last by each of the orders in `precedes`.
  let [lastListed, lastSent] = [journal[0], journal[0]];
  for (const fate of journal) {
    const later = [lastListed, lastSent].find((earlier) => precedes(fate, earlier));
    if (later !== undefined) {
      const message = `${name(fate)} was accepted before sale ${later.sale.id}, and applied after`;
      return [report("reordered write", message, fate, later)];
    }
    if ((fate.entry?.place ?? -1) > (lastListed.entry?.place ?? -1)) lastListed = fate;
    if ((fate.sent[0]?.call ?? -1) > (lastSent.sent[0]?.call ?? -1)) lastSent = fate;
  }
  return [];
}

/** Checks that exactly one of the delivered sales has a voucher, and was the first at its shop. */
function checkVoucher(voucher: number, rivals: readonly Fate[], audit: Audit): WorkloadViolation[] {
  const winners = rivals.filter(({ appliedCount }) => appliedCount > 0);
  if (winners.length > 1) {
    const message = `voucher ${voucher} was redeemed by ${winners.map(name).join(" and ")}`;
    return [report("ignored condition", message, ...winners)];
  }
  const [winner, holder] = [winners.at(0), audit.vouchers[voucher]];
  if (holder !== winner?.sale.id) {
    const message = `voucher ${voucher} names sale ${holder ?? "none"}, and was redeemed by ` +
      (winner === undefined ? "none" : name(winner));
    return [report("partial write", message, ...winners)];
  }
  return rivals
    .filter((loser) => loser.reasons.length > 0 && (!winner || precedes(loser, winner)))
    .map((loser) =>
      report("wrong verdict", `${name(loser)} was rejected while its voucher was free`, loser)
    );
}

function checkCounters(fates: readonly Fate[], { stock, sold }: Audit): WorkloadViolation[] {
  const sum = (own: readonly Fate[]) =>
    own.reduce((total, { sale, appliedCount }) => total + sale.quantity * appliedCount, 0);
  const counters = [...Map.groupBy(fates, ({ sale }) => sale.shop)]
    .map(([shop, own]) => [`the counter of ${shop}`, sold[shop] ?? 0, sum(own)] as const);
  return [["the stock", stock, -sum(fates)] as const, ...counters]
    .filter(([, value, expected]) => value !== expected)
    .map(([what, value, expected]) =>
      report("wrong total", `${what} is ${value}, and the applied sales make it ${expected}`)
    );
}

function groupBySale(submissions: readonly Submission[]): Fates {
  return new Map(
    Map.groupBy(submissions, ({ input }) => input.id).entries().map(([id, own]) => [id, {
      sale: own[0].input,
      sent: own.filter(({ type }) => type !== "fail"),
      acknowledged: own.filter(({ type }) => type === "ok").sort((a, b) => a.return! - b.return!),
      appliedCount: 0,
      reasons: [],
    }]),
  );
}

/** @param audit undefined if the final read has not succeeded */
export function checkSales(
  submissions: readonly Submission[],
  audit: Audit | undefined,
): WorkloadViolation[] {
  const fates = groupBySale(submissions);
  const all = [...fates.values()];
  const repeats = all.flatMap(checkRepeats);
  if (audit === undefined) return repeats;
  const { journals, rejections, entries } = audit;
  const stranger = [...journals.flat(), ...[...rejections, ...entries].map(({ id }) => id)]
    .find((id) => !fates.has(id));
  if (stranger !== undefined) {
    return [report("value never written", `no till has submitted sale ${stranger}`), ...repeats];
  }
  for (const id of journals.flat()) fates.get(id)!.appliedCount++;
  for (const { id, reason } of rejections) fates.get(id)!.reasons.push(reason);
  for (const [place, entry] of entries.entries()) fates.get(entry.id)!.entry = { ...entry, place };
  const redeeming = all.filter(({ sale }) => sale.voucher !== undefined);
  return [
    ...all.flatMap((fate) => checkFate(fate, audit)),
    ...repeats,
    // A duplicate is out of order too.
    ...journals.flatMap((ids) => checkOrder([...new Set(ids)].map((id) => fates.get(id)!))),
    ...Map.groupBy(redeeming, ({ sale }) => sale.voucher!).entries()
      .flatMap(([voucher, rivals]) => checkVoucher(voucher, rivals, audit)),
    ...checkCounters(all, audit),
  ];
}
