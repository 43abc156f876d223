// The `tills` workload: clients submit sales to the outboxes of the proxies of `--edge`. A till
// repeats each sale of unknown outcome, and now and then another. One final read compares the
// cluster with the proxies (`tills_checker.ts`).

import { parseViolations } from "../../checker/mod.ts";
import { draw, pick } from "../base/random.ts";
import type { Connection, Workload } from "../workload_module.ts";
import { expectStatus, toBuiltInCall } from "./module/built_in.ts";
import { chooseEdge, toCall, toHistory } from "./module/calls.ts";
import { OperationCalls } from "./module/operation_calls.ts";
import { performOperation } from "./module/perform.ts";
import { createRequest } from "./module/request.ts";
import { type Audit, checkSales, type Receipt, type Sale } from "./tills_checker.ts";
import { buildSaleTxn, readAudit, TEXT_KEY, toEntryId } from "./tills_keys.ts";
import type {
  Call,
  Conclusion,
  Outcome,
  RecordedRun,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const QUANTITY_MAX = 5;
const REPEAT_CHANCE = 0.1;
/**
 * Distances between the IDs of sales with a voucher, and of invalid sales. A rejection takes requests
 * that commit nothing, so with many of them a fault would seldom hit a commit.
 */
const EVERY = { voucher: 45, invalid: 251 };
/** Number of sales that compete for one voucher. */
const RIVALS = 3;
/** Number of a shop's latest sales that may be repeated. They reach back beyond a restart. */
const RECENT_MAX = 500;

const SELLING: Pick<Workload<Sale, Receipt>, "perform"> = {
  async perform(sale, proxy) {
    const path = `/outbox/${encodeURIComponent(toEntryId(sale.id))}`;
    const response = await proxy.request("PUT", path, { json: buildSaleTxn(sale) });
    const { state, reason, repeat } = expectStatus(response, path, [200, 202, 409]).json();
    return { state, ...reason && { reason }, ...repeat && { isRepeat: true } };
  },
};

const PREPARING = {
  async perform(_: unknown, node: Connection): Promise<void> {
    const path = `/key/${encodeURIComponent(TEXT_KEY)}`;
    expectStatus(await node.request("PUT", path, { json: "text" }), path, [200, 201]);
  },
};

class TillsRun implements WorkloadRun {
  readonly before = [toBuiltInCall(PREPARING, { f: "prepare" })];
  readonly #settings: WorkloadSettings;
  /** Each shop's sales of unknown outcome, and its latest sales. */
  readonly #shops = new Map<string, { unknown: Sale[]; recent: Sale[] }>();
  #nextId = 0;

  constructor(settings: WorkloadSettings) {
    this.#settings = settings;
  }

  next(client: number): Call {
    const { edges, random } = this.#settings;
    const edge = chooseEdge(edges, client)!;
    const { unknown, recent } = this.#shops.getOrInsert(edge.name, { unknown: [], recent: [] });
    const isRepeat = recent.length > 0 && random() < REPEAT_CHANCE;
    const sale = unknown.shift() ?? (isRepeat ? pick(random, recent) : this.#createSale(edge.name));
    return toCall(sale, [], () => performOperation(SELLING, sale, edge));
  }

  #createSale(shop: string): Sale {
    const { random } = this.#settings;
    const id = this.#nextId++;
    const sale: Sale = {
      ...{ f: "sell", id, shop, quantity: 1 + draw(random, QUANTITY_MAX) },
      ...id % EVERY.voucher === 0 && { voucher: Math.floor(id / EVERY.voucher / RIVALS) },
      ...id % EVERY.invalid === 1 && { isInvalid: true },
    };
    const { recent } = this.#shops.get(shop)!;
    if (recent.push(sale) > RECENT_MAX) recent.shift();
    return sale;
  }

  saw({ kind, input }: Call, { type }: Outcome): void {
    const sale = input as unknown as Sale;
    if (kind === "sell" && type === "info") this.#shops.get(sale.shop)!.unknown.push(sale);
  }

  after(): Call[] {
    const perform = (_: unknown, home: Connection) => {
      const proxies = this.#settings.edges!
        .map((edge) => ({ request: createRequest(new OperationCalls(edge)) }));
      return readAudit(home, proxies);
    };
    return [toBuiltInCall({ perform, reads: ["audit"] }, { f: "audit" })];
  }

  conclude({ calls }: RecordedRun): Conclusion {
    const submissions = toHistory<Sale, Receipt>(calls.filter(({ kind }) => kind === "sell"));
    const audit = toHistory<unknown, Audit>(calls.filter(({ kind }) => kind === "audit"))
      .findLast(({ type }) => type === "ok")?.output;
    const rejections = audit?.rejections ?? [];
    const isContested = rejections.some(({ reason }) => reason === "condition-failed");
    return {
      violations: parseViolations(checkSales(submissions, audit)),
      holds: "every sale was applied once and in order, or recorded as rejected",
      ...audit && !isContested && { undecided: "too few sales: no two competed for a voucher" },
      figures: audit === undefined ? [] : [{
        label: "sales",
        value: audit.journals.flat().length.toLocaleString("en"),
        note: `applied, and ${rejections.length.toLocaleString("en")} rejected`,
      }],
    };
  }
}

export const tillsWorkload: WorkloadDefinition = {
  name: "tills",
  summary: "sales through the outboxes of edge proxies",
  needs: ["txn", "frontends"],
  kinds: ["sell"],
  partitions: 3,
  edgePrefixes: [],
  start: (settings) => new TillsRun(settings),
};
