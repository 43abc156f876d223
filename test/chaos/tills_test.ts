// Tests of the checker of the `tills` workload on made-up histories, and of the wait for a delivery.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { awaitDelivery } from "../../chaos/loads/outbox_delivery.ts";
import { checkSales } from "../../chaos/workloads/tills_checker.ts";

const PENDING = { state: "pending" };
const SALES = {
  1: { shop: "a", quantity: 1 },
  2: { shop: "a", quantity: 2, voucher: 0 },
  3: { shop: "b", quantity: 3, voucher: 0 },
  4: { shop: "a", quantity: 4, voucher: 0 },
  5: { shop: "a", quantity: 5, isInvalid: true },
  6: { shop: "a", quantity: 6 },
  7: { shop: "b", quantity: 7 },
  8: { shop: "b", quantity: 8 },
};

/** Returns the state of a cluster that has applied and rejected these sales, and of its proxies. */
function settle(applied = [1, 2, 6], rejected = [3, 4, 5]) {
  const sum = (shop?) =>
    applied.filter((id) => (shop ?? SALES[id].shop) === SALES[id].shop)
      .reduce((total, id) => total + SALES[id].quantity, 0);
  const reason = (id) => SALES[id].isInvalid ? "not-a-number" : "condition-failed";
  return {
    journals: ["a", "b"].map((shop) => applied.filter((id) => SALES[id].shop === shop)),
    marks: Object.fromEntries(applied.map((id) => [id, applied.filter((n) => n === id).length])),
    stock: -sum(),
    sold: { a: sum("a"), b: sum("b") },
    vouchers: Object.fromEntries(applied.filter((id) => "voucher" in SALES[id]).map((n) => [0, n])),
    rejections: rejected.map((id) => ({ id, reason: reason(id) })),
    entries: [...new Set([...applied, ...rejected])].sort().map((id) =>
      applied.includes(id)
        ? { id, state: "applied" }
        : { id, state: "rejected", reason: reason(id) }
    ),
  };
}

/** Sales 1 to 6 are acknowledged in turn, the outcome of 7 is unknown, and 8 is refused. */
function check(audit, { more = [], areConcurrent = false } = {}) {
  const calls = [...[1, 2, 3, 4, 5, 6].map((id) => [id, "ok", PENDING]), [7, "info"], [8, "fail"]];
  const history = [...calls, ...more].map(([id, type, output], i) => ({
    ...{ input: { f: "sell", id, ...SALES[id] }, type, output, call: 2 * i },
    ...type === "ok" && { return: 2 * i + (areConcurrent ? 101 : 1) },
  }));
  return [...new Set(checkSales(history, audit).map(({ anomaly }) => anomaly))];
}

Deno.test("the tills' checker accepts whatever a correct outbox may do", () => {
  assertEquals(check(settle()), []);
  assertEquals(check(undefined), []);
  // A sale of unknown outcome may be applied, and the other shop may win the voucher.
  assertEquals(check(settle([1, 3, 6, 7], [2, 4, 5])), []);
  // A proxy deletes old entries, and may have accepted concurrent sales in any order.
  assertEquals(
    check({ ...settle([6, 4, 1], [2, 3, 5]), entries: [] }, { areConcurrent: true }),
    [],
  );
  const more = [
    [1, "ok", { state: "applied", isRepeat: true }],
    [3, "ok", { state: "rejected", reason: "condition-failed", isRepeat: true }],
    [8, "ok", PENDING],
    [7, "ok", PENDING],
  ];
  const audit = { ...settle([1, 2, 6, 8, 7]), entries: [] };
  assertEquals(check(audit, { more }), []);
});

Deno.test("the tills' checker names each broken guarantee", () => {
  const good = settle();
  const relabel = (id, entry) => good.entries.map((one) => one.id === id ? { id, ...entry } : one);
  const cases = {
    "a sale vanishes": ["lost write", settle([1, 2])],
    "a rejection has no record": ["lost write", settle([1, 2, 6], [3, 5])],
    "only the proxy has an unacknowledged sale": ["lost write", {
      ...good,
      entries: [...good.entries, { id: 7, state: "applied" }],
    }],
    "a repeat is new to the proxy": ["lost write", undefined, { more: [[1, "ok", PENDING]] }],
    "a sale is applied twice": ["duplicated write", settle([1, 2, 6, 1])],
    "a sale is applied and rejected": ["duplicated write", settle([1, 2, 6], [3, 4, 5, 6])],
    "a refused sale is applied": ["failed write took effect", settle([1, 2, 6, 8])],
    "a sale is invented": ["value never written", { ...good, journals: [[1, 2, 6, 9]] }],
    "a sale lacks its key": ["partial write", { ...good, marks: { 1: 1, 2: 1 } }],
    "a rejected sale has its key": ["partial write", { ...good, marks: { ...good.marks, 3: 1 } }],
    "an invalid sale is applied": ["partial write", settle([1, 2, 5, 6], [3, 4])],
    "the voucher names a loser": ["partial write", { ...good, vouchers: { 0: 3 } }],
    "the stock is off": ["wrong total", { ...good, stock: good.stock - 1 }],
    "a shop's counter is off": ["wrong total", { ...good, sold: { ...good.sold, b: 3 } }],
    "the tills saw another order": ["reordered write", { ...settle([1, 6, 2]), entries: [] }],
    "the proxy has another order": ["reordered write", settle([6, 1, 2]), { areConcurrent: true }],
    "two shops get the voucher": ["ignored condition", settle([1, 2, 3, 6], [4, 5])],
    "nobody gets the voucher": ["wrong verdict", settle([1, 6], [2, 3, 4, 5])],
    "a shop's later sale gets the voucher": ["wrong verdict", settle([1, 4, 6], [2, 3, 5])],
    "a valid sale is rejected": ["wrong verdict", settle([1, 2], [3, 4, 5, 6])],
    "the proxy hides a rejection": ["wrong verdict", {
      ...good,
      entries: relabel(3, { state: "applied" }),
    }],
    "the proxy is in doubt": ["wrong verdict", {
      ...good,
      entries: relabel(1, { state: "unknown", reason: "in-doubt" }),
    }],
    "a till was told otherwise": ["wrong verdict", good, {
      more: [[4, "ok", { state: "applied", isRepeat: true }]],
    }],
  };
  for (const [name, [anomaly, audit, options]] of Object.entries(cases)) {
    assertEquals(check(audit, options), [anomaly], name);
  }
});

Deno.test("only an outbox that stalls beside forwarded writes has failed to recover", async () => {
  const wait = (readOutbox, isForwarding) =>
    awaitDelivery({ readOutbox, forwardWrite: () => isForwarding, stopped: () => false }, 500);
  const stuck = () => ({ pending: 3, problem: "cursor-lost" });
  // This delivery takes longer than the patience, and pauses after each entry.
  let polls = 8;
  const [slow, stall] = await Promise.all([
    wait(() => ({ pending: Math.ceil(polls-- / 2) }), true),
    wait(stuck, true),
    assertRejects(() => wait(stuck, false), Error, "delivered nothing"),
    assertRejects(() => wait(() => undefined, true), Error, "delivered nothing"),
  ]);
  assertEquals(slow, undefined);
  assertMatch(stall, /\(cursor-lost\), although 3 of its entries waited/);
});
