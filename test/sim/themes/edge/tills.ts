// Tills that sell through an outbox with the SDK, and check each response. `ledger.ts` checks the
// result.

import {
  type AtomicOperation,
  connect,
  type Kv,
  type OutboxState,
  PontoonError,
} from "../../../../src/client/mod.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { SeededRandom } from "../../world/random.ts";
import { CONVERGE_MS_MAX } from "./faults.ts";
import { KEYS, type Sale } from "./ledger.ts";
import type { Stage } from "./stage.ts";

const TILL_COUNT = 3;
const PAUSES_MS = [0, 30, 1000, 3000];
const CALL_MS_MAX = 5000;

export class Tills {
  isOver = false;
  readonly sales = new Map<string, Sale & { readonly txn: AtomicOperation }>();
  readonly kv: Kv;
  readonly #stage: Stage;
  readonly #random: SeededRandom;
  /** Head office's writes that compete with sales. */
  readonly #rivals: Promise<unknown>[] = [];
  /** A logical clock. */
  #now = 0;

  private constructor(stage: Stage, kv: Kv) {
    this.#stage = stage;
    this.#random = stage.random.stream("tills");
    this.kv = kv;
  }

  static async open(stage: Stage): Promise<Tills> {
    // The SDK has no `append`, so the log's operation is added on the way.
    const fetchWithLog: typeof fetch = (url, init) => {
      if (init?.method !== "PUT") return stage.edge.fetch(url, init);
      const txn = JSON.parse(init.body as string);
      txn.then.push({ op: "append", key: KEYS.log, value: `${txn.then[0].key} ` });
      return stage.edge.fetch(url, { ...init, body: JSON.stringify(txn) });
    };
    const options = { fetch: fetchWithLog, fetchMayResend: false, timeoutMs: CALL_MS_MAX };
    return new Tills(stage, await connect("http://localhost", options));
  }

  /** Sells until `isOver`. A till sometimes repeats an old sale. */
  async run(): Promise<void> {
    const random = this.#random;
    await Promise.all(Array.from({ length: TILL_COUNT }, async () => {
      while (!this.isOver) {
        const isRepeat = this.sales.size > 0 && random.chance(0.1);
        const id = isRepeat ? random.pick([...this.sales.keys()]) : this.#ringUp();
        await this.#submit(id, random.pick([0, 0, 500]));
        await sleep(random.pick(PAUSES_MS));
      }
    }));
    await Promise.all(this.#rivals);
  }

  /** Rings up a sale, and waits for its verdict. `meanwhile` runs about once a second. */
  async settleOne(meanwhile?: () => Promise<void>): Promise<void> {
    const id = this.#ringUp();
    await this.#stage.until("a sale is settled", CONVERGE_MS_MAX, async () => {
      await meanwhile?.();
      return (await this.#submit(id, 1000) ?? "pending") !== "pending";
    });
  }

  /** Returns the sale's state, or undefined if the outbox has not acknowledged it. */
  async #submit(id: string, waitMs: number): Promise<OutboxState | undefined> {
    const sale = this.sales.get(id)!;
    const wasAcknowledged = sale.acknowledged !== undefined;
    try {
      const result = await sale.txn.submit(id, { waitMs, overwrite: true });
      if (result.repeat === "different" || wasAcknowledged && result.repeat === undefined) {
        this.#stage.fail("an outbox knows each acknowledged ID", JSON.stringify(result));
      }
      sale.mayBeStored = true;
      sale.acknowledged ??= ++this.#now;
      sale.seen.add(result.state);
      return result.state;
    } catch (error) {
      if (!(error instanceof PontoonError) || error.status >= 400 && error.status < 500) {
        throw error;
      }
      sale.mayBeStored ||= error.outcome !== "none";
    }
  }

  /** Creates a sale, and returns its ID. */
  #ringUp(): string {
    const random = this.#random;
    const id = `${KEYS.sales}${this.sales.size}`;
    const receipt = { note: "x".repeat(random.pick([0, 200, 2000])) };
    // Without a check, a sale that is delivered twice is applied twice.
    const guard = random.chance(0.2) ? { ifRevision: 0 } : {};
    const txn = this.kv.atomic().set(id, receipt, guard).increment(KEYS.count);
    const rule = this.#addCondition(txn, id);
    this.sales.set(id, { txn, ...rule, begun: ++this.#now, mayBeStored: false, seen: new Set() });
    return id;
  }

  #addCondition(txn: AtomicOperation, id: string): Pick<Sale, "holds" | "apply"> {
    const random = this.#random;
    switch (random.pick(["none", "none", "voucher", "basket", "shelf", "bad", "coupon"] as const)) {
      case "none":
        return { holds: () => true };
      case "voucher": {
        const voucher = (this.sales.size >> 4) + random.int(2);
        txn.set(`till/voucher/${voucher}`, id, { ifRevision: 0 });
        return {
          holds: ({ vouchers }) => !vouchers.has(voucher),
          apply: ({ vouchers }) => vouchers.add(voucher),
        };
      }
      case "basket": {
        const [from, to] = [random.int(2), random.int(2)];
        txn.check({ key: KEYS.basket, value: from }).set(KEYS.basket, to);
        return { holds: ({ basket }) => basket === from, apply: (model) => model.basket = to };
      }
      case "shelf": {
        const by = random.pick([-2, -1, -1, 3]);
        txn.increment(KEYS.shelf, by, by < 0 ? { min: 0 } : {});
        return { holds: ({ shelf }) => shelf + by >= 0, apply: (model) => model.shelf += by };
      }
      case "bad":
        txn.increment(KEYS.fraction);
        return { holds: () => false };
      case "coupon": {
        const key = `till/coupon/${this.sales.size}`;
        txn.set(key, id, { ifRevision: 0 });
        const init = { method: "PUT", body: "office", headers: { "if-none-match": "*" } };
        const rival = sleep(random.pick(PAUSES_MS))
          .then(() => this.#stage.atHome(`/key/${key}`, init));
        this.#rivals.push(rival.catch(() => {}));
        return { holds: () => undefined };
      }
    }
  }
}
