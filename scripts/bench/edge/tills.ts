// The load of the outbox's benchmarks: tills that submit two-line sales, each over a connection of
// its own.

import { Buffer } from "node:buffer";
import { HttpConnection } from "../support/http_connection.ts";

export const TILL_TOKEN = "till";
/** The number of items that a shop sells. A batch sums the changes of each item's stock. */
export const ITEM_COUNT = 200;

export interface SaleOptions {
  /** The two items, which are random by default. */
  readonly items?: readonly number[];
  /** The key of a voucher that must be unused. */
  readonly voucher?: string;
}

export function pickItem(): number {
  return Math.floor(Math.random() * ITEM_COUNT);
}

/** Returns the transaction that the SDK would submit: the sale, two totals and two stock figures. */
function formatSale(shop: string, key: string, options: SaleOptions): string {
  const { items = [pickItem(), pickItem()], voucher } = options;
  const lines = items.map((item) => ({ item, count: 1, cents: 100 + item }));
  const cents = lines.reduce((sum, line) => sum + line.cents, 0);
  const puts = [{ key, json: { lines, cents } }, ...voucher ? [{ key: voucher, json: key }] : []];
  return JSON.stringify({
    if: puts.map(({ key }) => ({ key, revision: 0 })),
    then: [
      ...puts.map(({ key, json }) => (
        { op: "put", key, value: JSON.stringify(json), contentType: "application/json" }
      )),
      { op: "increment", key: `total/${shop}/cents`, by: cents },
      { op: "increment", key: `total/${shop}/count`, by: 1 },
      ...items.map((item) => ({ op: "increment", key: `stock/${shop}/${item}`, by: -1 })),
    ],
  });
}

export class Tills implements Disposable {
  readonly #host: string;
  readonly #shop: string;
  readonly #idle: HttpConnection[] = [];

  constructor(host: string, shop: string) {
    this.#host = host;
    this.#shop = shop;
  }

  /** Submits one sale. Returns the status, which is 202 if the sale is stored. */
  async submit(options: SaleOptions = {}): Promise<number> {
    const key = `sales/${this.#shop}/${crypto.randomUUID()}`;
    const connection = this.#idle.pop() ?? await HttpConnection.open(this.#host);
    const status = await connection.send({
      host: this.#host,
      method: "PUT",
      path: `/outbox/${key}`,
      body: Buffer.from(formatSale(this.#shop, key, options)),
      isJson: true,
      headers: `authorization: Bearer ${TILL_TOKEN}\r\n`,
    });
    this.#idle.push(connection);
    return status;
  }

  /** Submits one sale, and throws unless it is stored. */
  async sell(options?: SaleOptions): Promise<void> {
    const status = await this.submit(options);
    if (status !== 202) throw new Error(`Cannot sell at ${this.#host}: status ${status}`);
  }

  [Symbol.dispose](): void {
    for (const connection of this.#idle.splice(0)) connection.close();
  }
}
