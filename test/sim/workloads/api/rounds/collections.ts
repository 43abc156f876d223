// Checks collections that span several leaves of their B-tree. The SDK adds and reads them in
// pages, and a Redis client removes runs of items in between.

import { assert, assertEquals } from "@std/assert";
import { SMALL_VALUES } from "../../../limits/ranges.ts";
import { limit } from "../../../reach/recorder.ts";
import { RedisUser } from "../redis_user.ts";
import { type Json, NodeClient, type Round } from "./round.ts";

const PAGES = 3;
const PAGE_ITEMS = 20;
const ITEMS = PAGES * PAGE_ITEMS;
const RENDERING_LIMITS = ["TXN_RESPONSE_SIZE_BYTES_MAX", "TXN_DOCUMENTS_WORK_BYTES_MAX"] as const;

/** A collection type. An item has a number, which determines its position, and a unique text. */
interface Kind {
  readonly type: string;
  encode(items: readonly Item[]): unknown;
  /** Returns the texts in a page, in order. */
  decode(page: Json): string[];
  /** Returns a Redis command that removes `items`, which are a run at the collection's start. */
  remove(key: string, items: readonly Item[]): string[];
}
type Item = readonly [number: number, text: string];

const texts = (items: readonly Item[]) => items.map(([, text]) => text);

const KINDS: readonly Kind[] = [{
  type: "list",
  encode: texts,
  decode: (page) => page,
  remove: (key, items) => ["LTRIM", key, `${items.length}`, "-1"],
}, {
  type: "set",
  encode: texts,
  decode: (page) => page,
  remove: (key, items) => ["SREM", key, ...texts(items)],
}, {
  type: "hash",
  encode: (items) => Object.fromEntries(items.map(([, text]) => [text.slice(0, 5), text.slice(5)])),
  decode: (page) => Object.entries(page).map((pair) => pair.join("")),
  remove: (key, items) => ["HDEL", key, ...texts(items).map((text) => text.slice(0, 5))],
}, {
  type: "zset",
  encode: (items) => items.map(([number, text]) => [text, number / 2 - 5]),
  decode: (page) =>
    page.map(([text, score]: [string, number]) => {
      assertEquals(score, parseInt(text.slice(1)) / 2 - 5);
      return text;
    }),
  remove: (key, items) => ["ZREMRANGEBYRANK", key, "0", `${items.length - 1}`],
}, {
  type: "stream",
  encode: (items) => ({
    entries: items.map(([number, text]) => [`${number + 1}-1`, 0, text]),
    fields: [["F"]],
    // Only one page may have the stream's own fields.
    ...items[0][0] === 0 && { last: `${ITEMS}-1`, added: ITEMS, deleted: "0-0" },
    groups: {},
  }),
  decode: (page) => page.entries.map(([, , text]: string[]) => text),
  remove: (key, items) => ["XTRIM", key, "MINID", `${items.at(-1)![0] + 2}`],
}];

/** Reads a collection twice in one transaction, which may omit a document only at a limit. */
async function checkRepeatedRead(round: Round, document: unknown): Promise<void> {
  const get = { op: "get", key: round.name };
  const http = await NodeClient.find(round);
  const mayOmit = RENDERING_LIMITS.some((name) => limit(name) <= Math.max(...SMALL_VALUES[name]));
  const { results } = await http.post("/txn", { then: [get, get] });
  assertEquals(results.length, 2);
  for (const { record } of results) {
    if (record.long) assert(mayOmit, "a transaction omitted a document that fits");
    else assertEquals(record.value, document);
  }
}

export async function checkCollection(round: Round): Promise<void> {
  const { env, env: { random }, kv, name: key } = round;
  const kind = random.pick(KINDS);
  const contentType = `application/x-redis-${kind.type}+json`;
  const lengthMax = random.pick([20, 900, 1500]);
  let items = Array.from({ length: ITEMS }, (_, number): Item => {
    return [number, `m${String(number).padStart(4, "0")}"` + ".".repeat(random.int(lengthMax))];
  });
  const isAppendOnly = kind.type === "list" || kind.type === "stream";
  let ifRevision = 0;
  for (let page = 0; page < PAGES; page++) {
    // Interleaved pages insert into the middle of leaves.
    const added = items.filter((_, i) =>
      (isAppendOnly ? Math.floor(i / PAGE_ITEMS) : i % PAGES) === page
    );
    const document = kind.encode(added);
    if (page === 1) {
      const stale = await kv.addItems(key, document, { contentType, ifRevision: 0 });
      assert(!stale.ok, "items were added despite a failed condition");
    }
    const result = await kv.addItems(key, document, { contentType, ifRevision });
    assert(result.ok, `the collection changed after revision ${ifRevision}`);
    assertEquals(result.created, page === 0);
    ifRevision = result.revision;
  }

  const redis = new RedisUser(env, key);
  if (await redis.connect((await NodeClient.find(round)).node)) {
    const removed = items.slice(0, 1 + random.int(items.length - 1));
    // A cluster without tokens rejects this, which is harmless.
    await redis.send([["AUTH", "root"]]);
    const [reply] = await redis.send([kind.remove(key, removed)]);
    redis.close();
    if (reply instanceof Error) return redis.env.onError(reply.message);
    assertEquals(reply, kind.type === "list" ? "OK" : removed.length);
    items = items.slice(removed.length);
  }

  const pageSize = random.pick([7, 25, 10_000]);
  const pages = await Array.fromAsync(kv.items(key, { pageSize }));
  assertEquals(pages.flatMap(({ value }) => kind.decode(value)).sort(), texts(items));
  const whole = await kv.get(key);
  const listed = kind.decode(whole.value);
  assertEquals(isAppendOnly || kind.type === "zset" ? listed : listed.sort(), texts(items));
  if (round.isLast) await checkRepeatedRead(round, whole.value);
  assert((await kv.delete(key)).deleted, "the collection was absent");
}
