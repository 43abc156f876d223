// Checks an outbox's guarantees once it is delivered, by replaying its entries in a sequential
// model. Every sale appends its ID to one key, which therefore shows how often and in which order
// home has applied the sales.

import type { Kv, OutboxState } from "../../../../src/client/mod.ts";
import { Violation } from "../../checks/invariants.ts";
import type { HeadOffice } from "./head_office.ts";

export const KEYS = {
  sales: "till/sales/",
  log: "till/log",
  count: "till/count",
  shelf: "till/shelf",
  basket: "till/basket",
  /** A counter whose value is not an integer. */
  fraction: "till/fraction",
};

/** The keys that the sales compete for. */
interface Model {
  readonly vouchers: Set<number>;
  shelf: number;
  basket: number;
}

export interface Sale {
  /** Returns whether home applies the sale, or undefined if that depends on head office. */
  readonly holds: (model: Model) => boolean | undefined;
  readonly apply?: ((model: Model) => unknown) | undefined;
  /** Logical time of the first submission. */
  readonly begun: number;
  /** Logical time of the first acknowledgement. */
  acknowledged?: number;
  /** Whether a submission has had another outcome than `none`. */
  mayBeStored: boolean;
  /** The states that a till has been told. */
  readonly seen: Set<OutboxState>;
}

/** The data losses that a run's faults have caused. */
export interface Losses {
  /** Whether the cursors were deleted, so that verdicts may be unknown. */
  hasLostCursors: boolean;
  /** Whether home was restored, so that head office may have taken a sale's key since. */
  wasRestored: boolean;
}

function demand(holds: boolean, invariant: string, ...facts: unknown[]): void {
  if (!holds) throw new Violation(invariant, JSON.stringify(facts));
}

/** Throws a `Violation`. `atShop` is a client of the proxy. */
export async function checkLedger(
  sales: ReadonlyMap<string, Sale>,
  atShop: Kv,
  office: HeadOffice,
  { hasLostCursors, wasRestored }: Losses,
): Promise<void> {
  const entries = await Array.fromAsync(atShop.outbox.list());
  const stored = new Map((await office.backUp("till/")).map(({ key, value }) => [key, value]));
  const records = Map.groupBy(await office.listRejections(), ({ id }) => id);
  const log = String(stored.get(KEYS.log) ?? "").split(" ").slice(0, -1);
  const [ids, applied] = [new Set(entries.map(({ id }) => id)), new Set(log)];
  for (const [id, { acknowledged, mayBeStored }] of sales) {
    demand(ids.has(id) || acknowledged === undefined, "an acknowledged entry survives", id);
    demand(!ids.has(id) || mayBeStored, "the outcome none means not stored", id);
  }
  const inOrder = entries.map(({ id }) => id).filter((id) => applied.has(id));
  demand(ids.size === entries.length, "an outbox stores an ID once", entries.map(({ id }) => id));
  demand(log.join() === inOrder.join(), "entries are applied once, in order", log, inOrder);
  const listing = atShop.outbox.list({ prefix: `${KEYS.sales}1`, state: "rejected" });
  const listed = await Array.fromAsync(listing, ({ id }) => id);
  const selected = entries
    .filter(({ id, state }) => id.startsWith(`${KEYS.sales}1`) && state === "rejected");
  demand(listed.join() === selected.map(({ id }) => id).join(), "a list selects", listed);

  const model: Model = { vouchers: new Set(), shelf: 0, basket: 0 };
  let begunMax = 0;
  for (const { id, state, reason } of entries) {
    const { holds, apply, begun, acknowledged = Infinity, seen } = sales.get(id)!;
    const [isApplied, predicted] = [applied.has(id), holds(model)];
    const facts = { id, state, reason, isApplied, predicted, seen: [...seen] };
    demand(acknowledged > begunMax, "an outbox keeps the order of its submissions", facts);
    begunMax = Math.max(begunMax, begun);
    demand(stored.has(id) === isApplied, "an entry is atomic", facts);
    const read = await atShop.outbox.get(id, { waitMs: 1000 });
    demand(read?.state === state, "an entry is read as it is listed", facts, read?.state);
    const outcomes = records.get(id)?.map(({ outcome }) => outcome) ?? [];
    const expected = { pending: "?", applied: "", rejected: "none", unknown: "unknown" }[state];
    // A rejection's record survives the deletion of the cursor, but the proxy cannot see it.
    const knowsBetter = state === "unknown" && !isApplied && outcomes.join() === "none";
    demand(
      outcomes.join() === expected || knowsBetter,
      "both ends have one verdict",
      facts,
      outcomes,
    );
    if (state === "unknown") {
      demand(hasLostCursors, "a verdict is unknown only with its cursor lost", facts);
      demand(!isApplied || predicted !== false, "an entry's conditions hold", facts);
    } else {
      demand(isApplied === (state === "applied"), "a verdict is true", facts);
      demand(isApplied === (predicted ?? isApplied), "a verdict is that of its turn", facts);
    }
    const mayBeOvertaken = wasRestored && predicted === undefined;
    demand(!seen.has("rejected") || state === "rejected", "a rejection stays one", facts);
    demand(!seen.has("applied") || isApplied || mayBeOvertaken, "an applied entry stays", facts);
    if (isApplied) apply?.(model);
  }
  const sums = [KEYS.count, KEYS.shelf, KEYS.basket].map((key) => Number(stored.get(key) ?? 0));
  const modelled = [log.length, model.shelf, model.basket];
  demand(sums.join() === modelled.join(), "the sums match the applied entries", sums, modelled);
}
