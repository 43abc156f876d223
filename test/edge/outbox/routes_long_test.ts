// What a till can submit to an outbox and read from it, over HTTP and with the SDK.

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { connect, PontoonError } from "../../../src/client/mod.ts";
import { setToken } from "../../sim/world/tokens.ts";
import { shopTest } from "../shop.ts";
import { bearer, numbers, RW, sale, SECURED, sleep, TILL, tillTest } from "./till_shop.ts";

const put = (fields) => ({ then: [{ op: "put", key: "k", value: "v", ...fields }] });
const guarded = (compare) => ({ if: [{ key: "k", ...compare }], ...put() });

tillTest("a transaction that cannot wait is refused with its cause", {}, async (shop) => {
  const increments = Array(501).fill({ op: "increment", key: "n" });
  const cases = [
    [put(), /could undo a newer write/],
    [{ then: [{ op: "delete", key: "k" }] }, /could undo a newer write/],
    [guarded({ revision: 7 }), /compare its value/],
    [guarded({ createRevision: 7 }), /compare its value/],
    [guarded({ lease: 7 }), /"lease"/],
    [put({ only: "absent" }), /"only"/],
    [{ if: [{ prefix: "{a}", exists: false }], ...put() }, /"prefix"/],
    [{ then: [{ op: "get", key: "k" }] }, /"get"/],
    [{ ...sale("1"), else: [] }, /else/],
    [{ if: sale("1").if }, /needs an operation/],
    [{ then: increments }, /at most 500/],
    [{ then: [{ op: "increment", key: "{outbox/shop}/cursor/x" }] }, /belong to the proxies/],
    [{ ...guarded({ exists: false }), ...put({ contentType: "application/json" }) }, /JSON/],
    [sale("1", "x".repeat(70_000)), /65536/],
    ["{", /not JSON/],
  ];
  for (const [txn, message] of cases) {
    const { status, json } = await shop.submit("1", txn);
    assertEquals(
      [status >> 2 === 100 || status === 413, json.outcome],
      [true, "none"],
      json.detail,
    );
    assertMatch(json.detail, message);
  }
  assertEquals((await shop.submit("x".repeat(300))).json.code, "invalid-key");
  assertEquals((await shop.submit("%FF")).json.code, "invalid-key");
  assertEquals((await shop.submit("1", undefined, "?overwrit")).json.code, "invalid-parameter");
  assertEquals((await shop.atShop("/outbox")).json, { entries: [] });
  assertEquals((await shop.submit("1", put(), "?overwrite&wait=5")).json.state, "applied");
});

tillTest("a repeated ID stores nothing, and says whether its body differs", {}, async (shop) => {
  shop.setCut(true);
  const replies = await Promise.all([shop.submit("1"), shop.submit("1")]);
  assertEquals(replies.map(({ json }) => json.repeat), [undefined, "same"]);
  await shop.restart();
  const { status, json } = await shop.submit("1", sale("1", { price: 340 }));
  assertEquals([status, json.state, json.repeat], [422, "pending", "different"]);
  shop.setCut(false);
  await shop.awaitApplied(["1"]);
  assertEquals((await shop.submit("1")).json, { id: "sales/1", state: "applied", repeat: "same" });
});

tillTest("a token submits and reads only within its prefixes", SECURED, async (shop) => {
  setToken("second", TILL);
  setToken("kiosk", { roles: RW, prefixes: ["stock/"] });
  setToken("blind", { roles: ["write"], prefixes: TILL.prefixes });
  setToken("screen", { roles: ["read"], prefixes: TILL.prefixes });
  setToken("clerk", { roles: RW, prefixes: ["sales/"] });
  await shop.sell(["1"]);
  const count = { then: [{ op: "increment", key: "stock/tea" }] };
  const submit = async (token, id, txn) => (await shop.submit(id, txn, "", bearer(token))).json;
  const stolen = await submit("second", "1");
  assertEquals([stolen.status, stolen.state], [422, undefined]);
  for (const id of ["1", "2"]) assertEquals((await submit("kiosk", id, count)).status, 403);
  for (const token of ["clerk", "screen"]) assertEquals((await submit(token, "2")).status, 403);
  assertEquals((await submit("nobody", "2")).status, 401);
  // The proxy's own token may only read the prices, so this entry would block all later ones.
  const stray = await submit("root", "2", { then: [{ op: "increment", key: "prices/tea" }] });
  assertMatch(stray.detail, /"courier" does not allow/);
  const read = async (token) => {
    const [one, all] = await Promise.all(
      ["/outbox/sales/1", "/outbox"].map((target) =>
        shop.atShop(target, { headers: bearer(token) })
      ),
    );
    return [one.status, all.json.entries?.length];
  };
  assertEquals(await read("screen"), [200, 1]);
  assertEquals(await read("blind"), [403, undefined]);
  for (const token of ["kiosk", "clerk"]) assertEquals(await read(token), [403, 0]);
  await shop.awaitApplied(["1"]);
});

tillTest(
  "a page reads a bounded number of entries, and refuses a wrong query",
  SECURED,
  async (shop) => {
    setToken("clerk", { roles: RW, prefixes: ["sales/"] });
    shop.setCut(true);
    await Promise.all(numbers(1, 1200).map((id) => shop.submit(id)));
    const list = async (query, token = "till") =>
      (await shop.atShop(`/outbox?${query}`, { headers: bearer(token) })).json;
    assertEquals(await list("", "clerk"), { entries: [], after: "sales/1000" });
    const { entries, after } = await list("prefix=sales/11&state=pending&after=sales/11&limit=2");
    assertEquals([entries.map(({ id }) => id), after], [["sales/110", "sales/111"], "sales/111"]);
    assertEquals(await list("state=applied"), { entries: [] });
    assertEquals((await list("state=rejectd")).code, "invalid-parameter");
    assertEquals((await list("after=sales/0")).code, "invalid-cursor");
  },
);

tillTest("a page of large entries ends early, and the SDK lists them all", {}, async (shop) => {
  shop.setCut(true);
  await shop.sell(numbers(1, 30), (id) => sale(id, "x".repeat(60_000)));
  const { entries, after } = (await shop.atShop("/outbox")).json;
  assertEquals([entries.length < 30, after], [true, entries.at(-1).id]);
  await using kv = await shop.connect();
  assertEquals((await Array.fromAsync(kv.outbox.list())).length, 30);
});

tillTest("a crowd of submissions is stored, or refused without effect", {}, async (shop) => {
  shop.setCut(true);
  const txn = { then: [{ op: "increment", key: "n" }] };
  const replies = await Promise.all(numbers(1, 4200).map((id) => shop.submit(id, txn)));
  const refused = replies.filter(({ status }) => status !== 202);
  assertEquals(
    new Set(refused.map(({ json }) => `${json.code} ${json.outcome}`)),
    new Set(["overloaded none"]),
  );
  assertEquals((await shop.status()).pending, replies.length - refused.length);
});

shopTest("a proxy without an outbox names the flag, and forwards nothing", {}, async (shop) => {
  await shop.open();
  await using kv = await connect("http://localhost", {
    fetch: shop.edge.fetch,
    fetchMayResend: false,
  });
  const error = await assertRejects(() => kv.atomic().increment("n").submit("a"), PontoonError);
  assertMatch(error.message, /--outbox DIR/);
  assertEquals([error.outcome, (await shop.atHome("/key/n")).status], ["none", 404]);
  await assertRejects(() => kv.outbox.get("a"), PontoonError, "--outbox DIR");
});

tillTest("the SDK sells, lists its sales and goes on reading, all offline", {}, async (shop) => {
  await shop.put("prices/tea", "320");
  await shop.awaitValue("prices/tea", "320");
  await using kv = await shop.connect();
  const sell = (id, cents, options) =>
    kv.atomic().set(id, { cents }, { ifRevision: 0 }).increment("prices/sold").submit(id, options);
  const ids = ["sales/crème 1?#%", "sales/a//b/../c", ...numbers(3, 1100).map((i) => `sales/${i}`)];
  assertEquals(await sell(ids[0], 320, { waitMs: 20_000 }), { id: ids[0], state: "applied" });
  shop.setCut(true);
  for (const id of ids.slice(1)) assertEquals((await sell(id, 320)).state, "pending");
  assertEquals(await sell(ids[1], 340), { id: ids[1], state: "pending", repeat: "different" });
  assertEquals((await kv.get("prices/tea", { consistency: "stale" })).value, "320");
  const sales = await Array.fromAsync(kv.outbox.list({ prefix: "sales/" }));
  assertEquals(
    sales.map(({ id, values }) => [id, values.get(id)]),
    ids.map((id) => [id, { cents: 320 }]),
  );
  assertEquals((await Array.fromAsync(kv.outbox.list({ state: "applied" }))).length, 1);
  assertEquals(await kv.outbox.get("sales/none"), undefined);
  shop.setCut(false);
  await shop.drain();
  assertEquals((await kv.outbox.get(ids[1])).state, "applied");
  assertEquals(await shop.valueOf("prices/sold"), "1100");
});

tillTest(
  "a check by value lets a key be edited twice offline, and works in a commit",
  {},
  async (shop) => {
    await using kv = await shop.connect();
    const edit = (from, to) => kv.atomic().check({ key: "basket", value: from }).set("basket", to);
    await kv.set("basket", []);
    const entry = await kv.get("basket");
    assertEquals(
      [(await edit([0], [1]).commit()).ok, (await edit([], []).commit()).ok],
      [false, true],
    );
    // An entry has a value too, but its revision counts.
    assertEquals((await kv.atomic().check(entry).delete("basket").commit()).ok, false);
    assertThrows(() => edit(null, []), TypeError, "revision: 0");
    shop.setCut(true);
    const error = await assertRejects(() => kv.atomic().check(entry).delete("basket").submit("x"));
    assertEquals([error.code, error.outcome], ["invalid-body", "none"]);
    await edit([], ["tea"]).submit("edit/1");
    await edit(["tea"], ["tea", "jam"]).submit("edit/2");
    await edit(["tea"], ["milk"]).submit("edit/3");
    shop.setCut(false);
    await shop.drain();
    assertEquals(await shop.valueOf("basket"), ["tea", "jam"]);
    assertEquals(await edit(["tea"], ["milk"]).submit("edit/3"), {
      id: "edit/3",
      state: "rejected",
      reason: "condition-failed",
      repeat: "same",
    });
  },
);

tillTest("submit refuses a mistaken option or ID before it sends anything", {}, async (shop) => {
  await using kv = await shop.connect();
  const txn = kv.atomic().increment("n");
  for (const id of [undefined, "", "..", 41]) await assertRejects(() => txn.submit(id), TypeError);
  for (const options of [{ wait: 5 }, { idempotencyKey: "a" }, 500]) {
    await assertRejects(() => txn.submit("a", options), TypeError);
  }
  await assertRejects(() => txn.submit("a", { waitMs: 90_000 }), RangeError);
  assertEquals((await shop.status()).pending, 0);
});

tillTest("a wait ends with the state, and not with the call's timeout", {}, async (shop) => {
  await using kv = await shop.connect();
  shop.edge.gateway = async (send, { body }) => {
    if (new TextDecoder().decode(body).includes("increment")) await sleep(20_000);
    return await send();
  };
  const txn = kv.atomic().increment("n");
  assertEquals((await txn.submit("a", { waitMs: 30_000, timeoutMs: 3000 })).state, "pending");
  assertEquals((await txn.submit("a", { waitMs: 30_000 })).state, "applied");
});

tillTest(
  "submit retries only at its first proxy, and takes no foreign response",
  {},
  async (shop) => {
    const hosts = [];
    let tamper;
    const fetch = async (url, init) => {
      const { hostname, pathname, search } = new URL(url);
      if (!pathname.startsWith("/outbox")) return await shop.edge.fetch(url, init);
      hosts.push(hostname);
      return await tamper(() => shop.edge.fetch(`http://localhost${pathname}${search}`, init));
    };
    await using kv = await connect(["http://localhost", "http://127.0.0.1"], { fetch });
    tamper = async (send) => {
      const response = await send();
      if (hosts.length < 3) throw new TypeError("connection reset");
      return response;
    };
    assertEquals((await kv.atomic().increment("n").submit("a")).repeat, "same");
    assertEquals(hosts, Array(3).fill("localhost"));
    for (const status of [200, 409]) {
      tamper = () => Response.json({ state: "applied", captive: true }, { status });
      const error = await assertRejects(() => kv.atomic().increment("n").submit("b"), PontoonError);
      assert(error.outcome === "unknown", error.message);
    }
  },
);
