// How an outbox delivers: once, in order, and with a record of every entry that is not applied.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { problem } from "../../../src/http/problem.ts";
import { FOREIGN_RESPONSES } from "../../sim/themes/edge/gateways.ts";
import { setToken } from "../../sim/world/tokens.ts";
import { JSON_TYPE } from "../shop.ts";
import { COURIER, numbers, RW, sale, SECURED, sleep, tillTest } from "./till_shop.ts";

tillTest(
  "sales survive three days offline and a power cut, and apply in order",
  {},
  async (shop) => {
    const online = await shop.submit("0", undefined, "?wait=5");
    assertEquals([online.status, online.json], [200, { id: "sales/0", state: "applied" }]);
    shop.setCut(true);
    await shop.sell(numbers(1, 150));
    shop.edge.jumpWall(3 * 86_400_000);
    await shop.restart();
    await shop.sell(numbers(151, 300));
    const { pending, oldestAgeMs } = await shop.awaitPause("unreachable");
    assertEquals([pending, Math.round(oldestAgeMs / 86_400_000)], [300, 3]);
    const startMs = shop.nowMs;
    assertEquals((await shop.submit("301", undefined, "?wait=30")).json.state, "pending");
    assert(shop.nowMs - startMs < 100, "a till waits for a line that is known to be down");
    shop.setCut(false);
    await shop.awaitApplied(numbers(0, 301));
    assertEquals([await shop.valueOf("stock/tea"), await shop.rejections()], ["-302", []]);
  },
);

tillTest("an idle outbox sends nothing", {}, async (shop) => {
  await shop.sell(["1"]);
  await shop.drain();
  await sleep(1000);
  const requests = shop.spy();
  await sleep(300_000);
  assertEquals(requests, []);
});

tillTest("a lost response repeats no sale, and loses no verdict", {}, async (shop) => {
  await shop.put("sales/1", "taken");
  const lost = shop.loseNextResponse();
  await shop.sell(["2"]);
  await lost;
  await shop.sell(["1", "3"]);
  await shop.restart();
  shop.setCut(false);
  await shop.awaitApplied(["2", "3"]);
  assertEquals(await Promise.all(["1", "2"].map((id) => shop.stateOf(id))), [
    "rejected",
    "applied",
  ]);
});

tillTest(
  "a rejection is recorded with its transaction, and stops nothing",
  SECURED,
  async (shop) => {
    await shop.put("sales/2", "taken");
    await shop.sell(["1"]);
    const { status, json } = await shop.submit("2", undefined, "?wait=5");
    assertEquals(
      [status, json.state, json.reason, json.outcome],
      [409, "rejected", "condition-failed", "none"],
    );
    await shop.sell(["3"]);
    await shop.awaitApplied(["1", "3"]);
    const [{ id, token, txn, outcome, detail }] = await shop.office.listRejections();
    assertEquals([id, token, txn, outcome], ["sales/2", "till", sale("2"), "none"]);
    assertMatch(detail, /sales\/2/);
    const reported = async () => (await shop.atHome("/cluster/edges")).json.edges[0].outbox;
    await shop.until("home hears of it", 2000, async () => (await reported()).rejected === 1);
    await shop.office.withKv((kv) => kv.clear({ prefix: "{outbox/shop}/rejected/" }));
    await shop.until("the count follows", 70_000, async () => (await reported()).rejected === 0);
  },
);

const STORED = {
  text: [{ value: "crème" }, { value: "creme" }],
  json: [{ value: ' {"a": 1}\n', contentType: "application/json" }, { value: '{"a": 1}' }],
  bytes: [{ value: "/wA=", encoding: "base64" }, { value: "/wE=", encoding: "base64" }],
};

for (const [kind, [stored, other]] of Object.entries(STORED)) {
  tillTest(`false comparisons of ${kind} values cost one read`, {}, async (shop) => {
    const ids = numbers(1, 60);
    await shop.txn(ids.map((id) => ({ op: "put", key: `sales/${id}`, ...stored })));
    const { contentType: _, ...same } = stored;
    shop.setCut(true);
    await shop.sell(["0"]);
    await shop.awaitPause("unreachable");
    await shop.sell(ids, (id) => ({
      ...sale(id),
      if: [{ key: `sales/${id}`, ...id % 20 === 7 ? other : same }],
    }));
    const requests = shop.spy();
    shop.setCut(false);
    await shop.awaitApplied(["0", ...ids.filter((id) => id % 20 !== 7)]);
    assertEquals(await shop.rejections(), [7, 27, 47].map((id) => `${id} condition-failed`));
    // The cursor, the batch, its keys, the batch again, and the count of the rejections.
    assert(requests.length <= 5, `${requests.length} requests`);
  });
}

tillTest("an entry sees the writes of the entries before it", {}, async (shop) => {
  const edit = (from, to) => ({
    if: [{ key: "basket", value: from }],
    then: [{ op: "put", key: "basket", value: to }],
  });
  const take = (by) => ({ then: [{ op: "increment", key: "left", by, min: 0 }] });
  await shop.put("basket", "a");
  await shop.put("left", "3");
  shop.setCut(true);
  const txns = [edit("a", "b"), edit("b", "c"), edit("a", "x"), ...[-2, -2, -2, 4, -2].map(take)];
  await shop.sell(numbers(0, 7), (id) => txns[id]);
  shop.setCut(false);
  await shop.drain();
  assertEquals([await shop.valueOf("basket"), await shop.valueOf("left")], ["c", "3"]);
  assertEquals(await shop.rejections(), ["2 condition-failed", "4 out-of-range", "5 out-of-range"]);
});

tillTest("a counter that is no number rejects only its sales, in one attempt", {}, async (shop) => {
  await shop.put("stock/jam", "12.5");
  shop.setCut(true);
  await shop.sell(["0"]);
  await shop.awaitPause("unreachable");
  await shop.sell(numbers(1, 60), (id) => sale(id, {}, id % 6 === 0 ? "jam" : "tea"));
  const requests = shop.spy();
  shop.setCut(false);
  await shop.awaitApplied(["0", ...numbers(1, 60).filter((id) => id % 6 > 0)]);
  assertEquals(await shop.rejections(), numbers(1, 10).map((i) => `${6 * i} not-a-number`));
  assert(requests.length <= 4, `${requests.length} requests`);
});

tillTest("numbers keep their digits, through a restart and in a rejection", {}, async (shop) => {
  const value = '{"id":9007199254740993,"x":1e400}';
  const body = (id) =>
    `{"if":[{"key":"${id}","exists":false}],"then":[{"op":"put","key":"${id}","json":${value}}]}`;
  await shop.put("b", "taken");
  shop.setCut(true);
  await shop.sell(["a", "b"], body);
  await shop.restart();
  shop.setCut(false);
  await shop.drain();
  for (const target of ["/key/a", "/keys?prefix={outbox/shop}/rejected/"]) {
    assert((await shop.atHome(target)).text.includes(value), target);
  }
});

async function narrowCourier(shop) {
  const { access } = SECURED.config;
  // The site's file lacks the proxy's token, so the proxy does not know its prefixes.
  const find = (header, digest) =>
    header === "Bearer courier" ? undefined : access.tokens().find(header, digest);
  shop.edge.config = { ...shop.edge.config, access: { ...access, tokens: () => ({ find }) } };
  setToken("courier", { ...COURIER, prefixes: ["sales/", "log", "stock/tea", "{outbox/shop}/"] });
  await shop.restart();
  await shop.sell(numbers(1, 9), (id) => sale(id, {}, id % 3 === 0 ? "jam" : "tea"));
  await shop.awaitPause("forbidden");
  assertEquals([await shop.applied(), await shop.rejections()], [["1", "2"], []]);
}

tillTest(
  "a token that lacks a prefix pauses delivery, and rejects nothing",
  SECURED,
  async (shop) => {
    await narrowCourier(shop);
    setToken("courier", COURIER);
    await shop.awaitApplied(numbers(1, 9));
  },
);

tillTest(
  "an order rejects the forbidden entries so far, and no later one",
  SECURED,
  async (shop) => {
    await narrowCourier(shop);
    await shop.resume("forbidden", "reject");
    assertEquals(await shop.rejections(), [3, 6, 9].map((id) => `${id} forbidden`));
    await shop.sell(["10"], (id) => sale(id, {}, "jam"));
    await shop.awaitPause("forbidden");
  },
);

tillTest("a revoked token pauses delivery", SECURED, async (shop) => {
  for (
    const rights of [undefined, { roles: RW, prefixes: ["sales/", "stock/", "log", "prices/"] }]
  ) {
    setToken("courier", rights);
    await shop.sell([rights ? "2" : "1"]);
    await shop.until("a pause", 60_000, async () => (await shop.status()).problem === "refused");
    setToken("courier", COURIER);
    await shop.drain();
  }
  assertEquals([await shop.applied(), await shop.rejections()], [["1", "2"], []]);
});

tillTest("no response of a portal or a gateway rejects a sale", {}, async (shop) => {
  const fake = () => Response.json({ code: "invalid-body", retryable: false }, { status: 400 });
  const success = () => Response.json({ succeeded: true, results: [] });
  const tooLarge = () => new Response("too large", { status: 413 });
  const responses = [...FOREIGN_RESPONSES, fake, success, tooLarge];
  for (const [i, respond] of responses.entries()) {
    shop.edge.intercept = ({ pathname }) => pathname === "/txn" ? respond() : undefined;
    await shop.sell([`${i}`]);
    await sleep(5000);
    assertEquals(await shop.stateOf(i), "pending");
    shop.edge.intercept = () => {};
    await shop.drain();
  }
  assertEquals(await shop.applied(), numbers(0, responses.length - 1));
});

tillTest("a backlog passes a gateway that takes only small requests", {}, async (shop) => {
  shop.setCut(true);
  await shop.sell(
    numbers(1, 100),
    (id) => sale(id, { note: "x".repeat(id === "90" ? 30_000 : 2000) }),
  );
  let sizeBytesMax = 16_000;
  shop.edge.gateway = (send, { body }) =>
    body?.length > sizeBytesMax ? Promise.resolve(new Response("", { status: 413 })) : send();
  shop.setCut(false);
  await shop.awaitPause("gateway-limit");
  assertEquals([await shop.applied(), await shop.rejections()], [numbers(1, 89), []]);
  sizeBytesMax = 64_000;
  await shop.awaitApplied(numbers(1, 100));
});

tillTest(
  "a large compared value does not stall a slow line",
  { bytesPerSecond: 25_000 },
  async (shop) => {
    await shop.put("sales/5", "x".repeat(4 << 20));
    shop.setCut(true);
    await shop.sell(numbers(1, 9));
    shop.setCut(false);
    await shop.drain(60_000);
    assertEquals(await shop.rejections(), ["5 condition-failed"]);
  },
);

tillTest("a rejection that is too deep for one value is stored in pieces", {}, async (shop) => {
  const deep = JSON.parse("[".repeat(508) + `"${"é".repeat(3000)}"` + "]".repeat(508));
  await shop.put("sales/1", "taken");
  await shop.sell(["1", "2"], (id) => sale(id, deep));
  await shop.awaitApplied(["2"]);
  const [{ pieces }] = await shop.office.listRejections();
  const stored = await shop.office.backUp("{outbox/shop}/piece/");
  assertEquals(stored.length, pieces);
  assertEquals(JSON.parse(stored.map(({ value }) => value).join("")), sale("1", deep));
});

tillTest("a full cluster gets few requests, and the pause names its error", {}, async (shop) => {
  let count = 0;
  shop.edge.gateway = async (send, { url, body, headers }) => {
    if (url.pathname !== "/txn") return await send();
    count++;
    if (!new TextDecoder().decode(body).includes('"put"')) return await send();
    const echo = { "pontoon-cluster": headers.get("pontoon-cluster").split(/[ ;,]/)[0] };
    return problem("memory-full", "injected", { headers: echo });
  };
  await shop.sell(["1"]);
  await shop.awaitPause("memory-full");
  for (let i = 0; i < 60; i++) {
    await sleep(1000);
    assertEquals((await shop.status()).problem, "memory-full");
  }
  assert(count < 30, `${count} requests`);
  assertEquals(shop.findLogged("edge.outbox_paused").length, 1);
  shop.edge.gateway = undefined;
  await shop.awaitApplied(["1"]);
});

tillTest("a thousand sales cross 16 kbit/s", { bytesPerSecond: 2000 }, async (shop) => {
  shop.setCut(true);
  await shop.sell(numbers(1, 1000));
  shop.setCut(false);
  await shop.drain(300_000);
  assertEquals(await shop.applied(), numbers(1, 1000));
});

tillTest(
  "a renamed proxy delivers, although its token has only the new name",
  SECURED,
  async (shop) => {
    await shop.sell(["1"]);
    await shop.drain();
    setToken("courier", { ...COURIER, prefixes: ["sales/", "stock/", "log", "{outbox/leeds}/"] });
    shop.edge.config = { ...shop.edge.config, name: "leeds" };
    await shop.restart();
    await shop.sell(["2"]);
    await shop.awaitApplied(["1", "2"]);
  },
);

tillTest("a node has no outbox, and applies nothing", {}, async (shop) => {
  const init = { method: "PUT", body: JSON.stringify(sale("1")), headers: JSON_TYPE };
  assertEquals((await shop.atHome("/outbox/sales/1", init)).json.code, "no-such-route");
  assertEquals(await shop.applied(), []);
});
