// Tests `kv outbox` against the rejections and pauses of a real proxy, and against forged records.

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { CONTROL_CHARACTERS } from "../../../src/base/control_characters.ts";
import { COURIER, numbers, sale, SECURED, sleep, tillTest } from "../../edge/outbox/till_shop.ts";
import { setToken } from "../../sim/world/tokens.ts";
import { withKv } from "./office_kv.ts";

const RETRY = ["outbox", "retry", "shop"];
const PREFIXES = ["sales/", "stock/", "log"].flatMap((prefix) => ["--prefix", prefix]);
const parseLines = (text) => text.split("\n").slice(0, -1).map((line) => JSON.parse(line));

/** Lets a malformed counter reject the sales, and then repairs the counter. */
async function rejectSales(shop, ids, make) {
  await shop.put("stock/tea", "12.5");
  await shop.sell(ids, make);
  await shop.drain();
  await shop.put("stock/tea", "12");
}

/** Writes a record as the shop's token could. */
function forge(shop, name, record, proxy = "shop") {
  const value = { reason: "not-a-number", detail: "", outcome: "none", ...record };
  return shop.office.withKv((kv) =>
    kv.set(`{outbox/${proxy}}/rejected/${name}`, typeof record === "string" ? record : value)
  );
}

const listKeys = async (shop, prefix) => (await shop.office.backUp(prefix)).map(({ key }) => key);

tillTest("rejected entries are listed, retried in order, and dropped", {}, async (shop) => {
  await shop.put("sales/2", "taken");
  await rejectSales(shop, numbers(1, 4));
  await withKv(shop, async (kv) => {
    const { out } = await kv("outbox", "rejected");
    assertMatch(out, /^PROXY +ID +ACCEPTED +TOKEN +REASON +DETAIL\n/);
    assertMatch(
      out,
      /\nshop +sales\/1 +\d{4}-\S+Z +- +not-a-number +"stock\/tea": .*\nshop +sales\/2 /,
    );
    const documents = parseLines((await kv("outbox", "rejected", "shop", "-o", "json")).out);
    assertEquals(documents.map(({ txn }) => txn), numbers(1, 4).map((id) => sale(id)));

    const preview = await kv(...RETRY);
    assertEquals([preview.code, await shop.applied()], [2, []]);
    assertMatch(
      preview.err,
      /\n {2}kv outbox retry shop --prefix sales\/ --prefix stock\/ --prefix log /,
    );
    assertEquals((await kv(...RETRY, "sales/4", ...PREFIXES)).out, "applied sales/4\n");
    assertEquals((await kv(...RETRY, "sales/4", ...PREFIXES)).code, 3);
    assertEquals(await kv(...RETRY, ...PREFIXES), {
      code: 4,
      out: "applied sales/1\nkept sales/2: a comparison is still false\napplied sales/3\n",
      err: "kv: 1 of 3 entries was kept\n",
    });
    assertEquals([await shop.applied(), await shop.valueOf("stock/tea")], [["4", "1", "3"], "9"]);

    assertEquals((await kv("outbox", "drop", "shop")).code, 2);
    const [dropped] = parseLines((await kv("outbox", "drop", "shop", "sales/2", "-ojson")).out);
    assertEquals([dropped.result, dropped.txn], ["dropped", sale("2")]);
    assertEquals(await kv("outbox", "rejected"), {
      code: 0,
      out: "",
      err: "No entry is rejected.\n",
    });
    for (const command of ["rejected", "retry"]) {
      assertEquals((await kv("outbox", command, "shpo")).code, 3);
    }
  });
  assertEquals(await shop.applied(), ["4", "1", "3"]);
});

tillTest("an entry that fails again is kept whole, and stops no other", {}, async (shop) => {
  await shop.put("stock/jam", "none");
  await rejectSales(shop, ["1", "2"], (id) => sale(id, {}, id === "1" ? "jam" : "tea"));
  const { code, out } = await withKv(shop, (kv) => kv(...RETRY, ...PREFIXES));
  assertMatch(out, /^kept sales\/1: .+\napplied sales\/2\n$/);
  assertEquals([code, await shop.rejections()], [4, ["1 not-a-number"]]);
  assertEquals(await listKeys(shop, "sales/"), ["sales/2"]);
});

tillTest("two operators who lose responses apply each entry once", {}, async (shop) => {
  // Without a comparison of its own, only the record keeps an entry from being applied again.
  await rejectSales(shop, numbers(1, 20), (id) => ({ then: sale(id).then.slice(1) }));
  let [count, isDown] = [0, false];
  const lossy = async (url, init) => {
    if (isDown) throw new Error("connection reset");
    const response = await shop.fetchAtHome(url, init);
    if (init?.method !== "POST" || ++count % 3 !== 0) return response;
    await response.arrayBuffer();
    isDown = count === 3;
    throw new Error("connection reset");
  };
  await withKv(shop, async (kv) => {
    const cut = await kv(...RETRY, ...PREFIXES);
    assertEquals([cut.code, cut.out], [6, "applied sales/1\napplied sales/2\n"]);
    assertMatch(cut.err, /stopped at sales\/3; the command is safe to repeat/);
    isDown = false;
    const runs = await Promise.all([0, 1].map(() => kv(...RETRY, ...PREFIXES)));
    assertEquals(runs.map(({ code }) => code), [0, 0]);
    const out = runs[0].out + runs[1].out;
    assertEquals(out.match(/^applied /gm).length, 17);
    assertMatch(out, /^gone /m);
  }, lossy);
  assertEquals([await shop.applied(), await shop.rejections()], [numbers(1, 20), []]);
  assertEquals(await shop.valueOf("stock/tea"), "-8");
});

tillTest("a retry keeps every digit, also of a record in pieces", {}, async (shop) => {
  const exact = `[9007199254740993,1e400,"${"é".repeat(3000)}"]`;
  const values = { 1: exact, 2: "[".repeat(507) + exact + "]".repeat(507) };
  await rejectSales(
    shop,
    ["1", "2"],
    (id) => JSON.stringify(sale(id, "@")).replace('"@"', values[id]),
  );
  assert((await listKeys(shop, "{outbox/shop}/piece/")).length > 1);
  await withKv(shop, async (kv) => {
    const lines = (await kv("outbox", "rejected", "-o", "json")).out.split("\n");
    assertEquals(lines.map((line) => line.includes(exact)), [true, true, false]);
    assertEquals((await kv(...RETRY, ...PREFIXES)).out, "applied sales/1\napplied sales/2\n");
  });
  assertEquals(
    (await shop.office.backUp("sales/")).map(({ value }) => value),
    Object.values(values),
  );
  assertEquals((await listKeys(shop, "{outbox/")).filter((key) => !key.includes("/cursor/")), []);
});

tillTest(
  "a retry applies no doubt, no damaged record, and nothing outside its prefixes",
  {},
  async (shop) => {
    await shop.put("secret", "s");
    const put = { op: "put", key: "sales/x", value: "x" };
    const only = (then, compares = []) => ({ txn: { if: compares, then: [then] } });
    const cases = {
      doubt: [{ ...only(put), reason: "in-doubt", outcome: "unknown" }, /may have been applied/],
      damaged: [{ reason: "damaged", remains: "x" }, /is damaged/],
      text: ["no JSON", /is damaged/],
      "lost-piece": [{ pieces: 2 }, /is damaged/],
      other: [only({ ...put, key: "secret" }), /writes secret, outside/],
      other64: [only({ op: "delete", key64: "c2VjcmV0" }), /writes secret, outside/],
      "read-only": [only({ ...put, key: "prices/tea" }), /writes prices\/tea, outside/],
      probe: [only(put, [{ key: "secret", value: "s" }]), /compares secret, outside/],
      move: [only({ op: "move", key: "sales/x", from: "secret" }), /no outbox accepts/],
      range: [
        only({ op: "deleteRange", key: "sales/x", start: "a", end: "z" }),
        /no outbox accepts/,
      ],
      lease: [only({ ...put, lease: 1 }), /no outbox accepts/],
      cursor: [only({ ...put, key: "{outbox/other}/cursor/1" }), /no outbox accepts/],
      shapeless: [{ txn: { if: 1, then: [null] } }, /no outbox accepts/],
      stray: [only({ ...put, from: "secret" }), /from/],
      branch: [
        {
          txn: {
            if: [{ key: "sales/x", exists: true }],
            then: [put],
            else: [{ ...put, key: "z" }],
          },
        },
        /still false/,
      ],
    };
    for (const [name, [record]] of Object.entries(cases)) await forge(shop, name, record);
    const before = await listKeys(shop, "");
    await withKv(shop, async (kv) => {
      assertMatch((await kv(...RETRY, "other")).err, / other --prefix secret /);
      assertMatch((await kv(...RETRY, "probe")).err, / --prefix sales\/ --read-prefix secret /);
      const { code, out } = await kv(
        ...RETRY,
        ...PREFIXES,
        "--prefix",
        "{",
        "--read-prefix",
        "prices/",
      );
      assertEquals(code, 4);
      for (const [name, [, why]] of Object.entries(cases)) {
        assertMatch(out.split("\n").find((line) => line.startsWith(`kept ${name}: `)) ?? name, why);
      }
      assertEquals([await listKeys(shop, ""), await shop.valueOf("secret")], [before, "s"]);
      assertEquals((await kv("outbox", "drop", "shop", "--all")).code, 0);
    });
    assertEquals(await listKeys(shop, "{outbox/shop}/rejected/"), []);
  },
);

tillTest(
  "no text of a record controls the terminal, or hides another proxy's",
  {},
  async (shop) => {
    const evil = "\x1b[2J\r\n\x9b\u202e";
    const txn = { if: [], then: [{ op: "put", key: evil, value: evil }] };
    await forge(shop, evil, {
      id: evil,
      token: evil,
      reason: evil,
      detail: evil.repeat(9000),
      txn,
    });
    await forge(shop, `${evil}2`, { id: 7, acceptedAtMs: 1e300, detail: {} });
    await forge(shop, "1", { id: "first" }, "a%2Bb");
    await forge(shop, "1", { id: "last" }, "shop.2");
    const stray = numbers(1, 40).map((n) => ({ op: "put", key: `{outbox/b ${n}`, value: "" }));
    await shop.txn(stray);
    await withKv(shop, async (kv) => {
      const { out } = await kv("outbox", "rejected", "-o", "raw");
      assertEquals(out.match(/^[^\t\n]+/gm), ["a+b", "shop.2", "shop", "shop"]);
      assert(out.length < 2000);
      const shown = out.split("\n")[2].split("\t")[1];
      const commands = [
        ...["table", "json"].map((form) => ["outbox", "rejected", "-o", form]),
        RETRY,
        [...RETRY, ...PREFIXES],
        [...RETRY, ...PREFIXES, "-o", "json"],
        ["outbox", "drop", "shop", shown],
      ];
      for (const args of commands) {
        const { out, err } = await kv(...args);
        assert(out + err !== "");
        assertEquals((out + err).replaceAll("\n", "").match(CONTROL_CHARACTERS), null);
        assertNotMatch(out + err, /^\W*(\\x9b|\\u009b)/m);
      }
    });
    assertEquals((await listKeys(shop, "{outbox/shop}/rejected/")).length, 1);
  },
);

/** Waits until the cluster has heard of a pause. */
function awaitReported(shop, problem) {
  return shop.until(
    `home hears of ${problem}`,
    120_000,
    async () => (await shop.atHome("/cluster/edges")).json.edges[0]?.outbox?.problem === problem,
  );
}

tillTest(
  "resume ends the reported pause, and refuses an order that does not fit",
  {},
  async (shop) => {
    const resume = (...args) => withKv(shop, (kv) => kv("outbox", "resume", ...args));
    await shop.sell(["1"]);
    await shop.drain();
    assertEquals([(await resume("shop")).code, (await resume("shpo")).code], [4, 3]);
    await shop.office.withKv((kv) => kv.clear({ prefix: "{outbox/" }));
    await shop.sell(["2"]);
    await awaitReported(shop, "cursor-lost");
    for (const flag of ["--resend", "--reject"]) {
      const { code, err } = await resume("shop", flag);
      assertEquals([code, await listKeys(shop, "{outbox/")], [4, []]);
      assertMatch(err, /its problem is cursor-lost: restore the keys/);
    }
    assertEquals((await resume("shop", "--resend", "--reject")).code, 2);
    const { incident } = await shop.status();
    assertEquals(parseLines((await resume("shop", "-o", "json")).out), [
      { proxy: "shop", problem: "cursor-lost", incident, order: "skip" },
    ]);
    await shop.awaitApplied(["1", "2"]);
  },
);

tillTest(
  "resume --resend fills a new cluster, also if the shop is offline then",
  {},
  async (shop) => {
    await shop.sell(["1", "2"]);
    await shop.drain();
    await shop.office.restore([]);
    await awaitReported(shop, "new-cluster");
    shop.setCut(true);
    await sleep(130_000);
    const { code, err } = await withKv(shop, (kv) => kv("outbox", "resume", "shop", "--resend"));
    assertEquals(code, 0);
    assertMatch(err, /It obeys when it returns/);
    shop.setCut(false);
    await shop.awaitApplied(["1", "2"]);
  },
);

tillTest(
  "resume --reject passes a forbidden entry, which a retry then applies",
  SECURED,
  async (shop) => {
    shop.setCut(true);
    await shop.sell(["1", "2"], (id) => sale(id, {}, id === "1" ? "jam" : "tea"));
    setToken("courier", { ...COURIER, prefixes: ["sales/", "log", "stock/tea", "{outbox/shop}/"] });
    shop.setCut(false);
    await awaitReported(shop, "forbidden");
    await withKv(shop, async (kv) => {
      assertEquals((await kv("outbox", "resume", "shop")).code, 4);
      assertEquals((await kv("outbox", "resume", "shop", "--reject")).code, 0);
      await shop.awaitApplied(["2"]);
      assertEquals((await kv(...RETRY, ...PREFIXES)).out, "applied sales/1\n");
    });
    assertEquals(await shop.applied(), ["2", "1"]);
  },
);
