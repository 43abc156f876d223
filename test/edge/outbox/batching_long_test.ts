// Merging must be invisible. A random backlog goes through the outbox, and the same transactions go
// one by one to `POST /txn` with other keys. Both must end with the same verdicts and values.

import { assertEquals } from "@std/assert";
import { JSON_TYPE } from "../shop.ts";
import { numbers, tillTest } from "./till_shop.ts";

const SEED_COUNT = 3;
const ENTRY_COUNT = 150;

const VALUES = [
  { value: "0" },
  { value: "3" },
  { value: "12.5" },
  { value: "" },
  { value: "\uFEFFcrème" },
  { value: "/wA=", encoding: "base64" },
  { value: "AQAAAAAAAAA=", encoding: "base64" },
  { json: 3 },
  { json: "3" },
  { json: null },
  { json: { value: "a:b", n: [1] } },
];
const STORED = [
  ...VALUES,
  { value: " 3\n", contentType: "Application/JSON; charset=utf-8" },
  { value: "3", contentType: "application/geo+json" },
  { value: "3", contentType: "image/png" },
];

function drawComparison(random, key) {
  if (random.chance(0.3)) return { key, exists: random.chance(0.8) };
  const op = random.pick(["=", "!=", "!=", "!=", "<", ">"]);
  if (random.chance(0.8)) return { key, op, ...random.pick(VALUES) };
  return { key, op, [random.pick(["revision", "createRevision"])]: 0 };
}

function drawOperation(random, key) {
  const by = random.int(7) - 3;
  if (random.chance(0.4)) return { op: "increment", key, by };
  return {
    key,
    ...random.pick([
      { op: "increment", by, min: 0 },
      { op: "increment", by: String(by), max: 5, initial: 2 },
      { op: "put", value: "3" },
      { op: "put", ...random.pick(STORED) },
      { op: "delete" },
      { op: "touch", ttl: 9999 },
      { op: "append", value: random.pick(["1", "x"]) },
      { op: random.pick(["sum", "min", "max"]), by: Math.abs(by) },
    ]),
  };
}

function withPrefix(prefix, txn) {
  const move = (items) => items.map((item) => ({ ...item, key: prefix + item.key }));
  return { if: move(txn.if), then: move(txn.then) };
}

for (let seed = 1; seed <= SEED_COUNT; seed++) {
  tillTest(`a backlog ends like its entries one by one (seed ${seed})`, { seed }, async (shop) => {
    const random = shop.random.stream("entries");
    const keys = numbers(1, random.pick([6, 20, 60]));
    const redis = await shop.dial(shop.home.nodes[0].name);
    const stored = keys.map((key) => ({ op: "put", key, ...random.pick(STORED) }));
    for (const prefix of ["merged/", "single/"]) {
      await shop.txn(withPrefix(prefix, { if: [], then: stored.slice(2) }).then);
      await redis("HSET", `${prefix}1`, "a", 1);
      await redis("RPUSH", `${prefix}2`, ...numbers(1, 3000));
    }
    const draw = (count, make) =>
      Array.from({ length: count }, () => make(random, random.pick(keys)));
    const expected = [];
    shop.setCut(true);
    for (const id of numbers(1, ENTRY_COUNT)) {
      const txn = {
        if: draw(random.pick([0, 0, 1, 2]), drawComparison),
        then: draw(1 + random.int(3), drawOperation),
      };
      assertEquals((await shop.submit(id, withPrefix("merged/", txn), "?overwrite")).status, 202);
      const body = JSON.stringify(withPrefix("single/", txn));
      const { json } = await shop.atHome("/txn", { method: "POST", body, headers: JSON_TYPE });
      if (!json.succeeded) expected.push(id);
    }
    shop.setCut(false);
    await shop.drain();
    assertEquals((await shop.office.listRejections()).map(({ id }) => id.slice(6)), expected);
    const read = async (key) => {
      const response = await shop.fetchAtHome(`${shop.home.urls.split(",")[0]}/key/${key}?raw`);
      const bytes = await response.bytes();
      return response.ok && [response.headers.get("content-type"), bytes.toHex()];
    };
    for (const key of keys) {
      assertEquals(await read(`merged/${key}`), await read(`single/${key}`), key);
    }
  });
}
