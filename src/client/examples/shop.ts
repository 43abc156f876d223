// Example: cross-partition transactions. Each order atomically deducts stock and cash and writes a
// receipt. Run several instances concurrently: stock is never oversold, and the totals stay
// balanced.
//
//   deno run --allow-net src/client/examples/shop.ts http://127.0.0.1:7001

import { connect, type Kv } from "../mod.ts";

const PRICES: Readonly<Record<string, number>> = { apple: 30, pear: 40, plum: 10 };
const CUSTOMERS = ["ada", "bob", "eve", "joe"];
const STOCK = 50;
const CASH = 2000;

/** Creates the initial stock and balances, unless they already exist. */
export async function open(kv: Kv): Promise<void> {
  const opening = kv.atomic().check({ key: "shop", revision: 0 }).set("shop", "open");
  for (const fruit of Object.keys(PRICES)) opening.set(`stock/${fruit}`, STOCK);
  for (const who of CUSTOMERS) opening.set(`cash/${who}`, CASH);
  await opening.commit();
}

/** Places an order. Returns the key with insufficient stock or cash, or undefined on success. */
export async function order(
  kv: Kv,
  who: string,
  basket: Readonly<Record<string, number>>,
): Promise<string | undefined> {
  let total = 0;
  const purchase = kv.atomic();
  for (const [fruit, count] of Object.entries(basket)) {
    total += count * PRICES[fruit];
    purchase.increment(`stock/${fruit}`, -count, { min: 0 });
  }
  const result = await purchase
    .increment(`cash/${who}`, -total, { min: 0 })
    .increment("till", total)
    .set(`order/${crypto.randomUUID()}`, { who, basket, total })
    .commit();
  return result.ok ? undefined : String(result.outOfBounds);
}

/** Reads stock and balances in one consistent snapshot, and throws if the totals do not match. */
export async function audit(kv: Kv): Promise<{ till: number; left: number }> {
  const fruits = Object.keys(PRICES);
  const keys = [
    ...fruits.map((fruit) => `stock/${fruit}`),
    ...CUSTOMERS.map((who) => `cash/${who}`),
  ];
  const { results } = await kv.txn({ then: [...keys, "till"].map((key) => ({ op: "get", key })) });
  const numbers = results.map((result) =>
    result.op === "get" ? Number(result.entry?.value ?? 0) : 0
  );
  const stock = numbers.slice(0, fruits.length);
  const till = numbers.at(-1)!;
  const cash = numbers.slice(fruits.length, -1).reduce((sum, amount) => sum + amount, 0);
  const sold = fruits.reduce((sum, fruit, i) => sum + (STOCK - stock[i]) * PRICES[fruit], 0);
  if (cash + till !== CUSTOMERS.length * CASH || sold !== till || Math.min(...numbers) < 0) {
    throw new Error(`the books do not add up: ${sold} was sold, ${till} is in the till`);
  }
  return { till, left: stock.reduce((sum, amount) => sum + amount, 0) };
}

if (import.meta.main) {
  await using kv = await connect(Deno.args.length > 0 ? Deno.args : "http://127.0.0.1:7001");
  await open(kv);
  for (let round = 0; round < 40; round++) {
    const who = CUSTOMERS[round % CUSTOMERS.length];
    const lacking = await order(kv, who, { apple: 1 + round % 3, plum: 1 });
    if (lacking !== undefined) console.log(`order of ${who} rejected: insufficient ${lacking}`);
    const { till, left } = await audit(kv);
    if (round % 10 === 9) console.log(`${till} in the till, ${left} fruits left`);
  }
}
