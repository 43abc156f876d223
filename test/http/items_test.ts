// Tests of large collections over HTTP: paginated reads, adding items, and their representation in
// other routes.

import { assertEquals } from "@std/assert";
import { requiredPermissions } from "../../src/http/access/permissions.ts";
import { CONTENT_TYPES } from "../../src/redis_data/codec.ts";
import { largeTest } from "../support/scale.ts";
import { Api, assertProblem, type TestResponse } from "./harness.ts";

const ABSENT = { "if-none-match": "*" };
const { hash, list, zset } = CONTENT_TYPES;

function add(
  api: Api,
  key: string,
  contentType: string,
  items: unknown,
  headers: HeadersInit,
  query = "",
) {
  const body = new TextEncoder().encode(JSON.stringify(items));
  return api.call("POST", `/key/${key}/items${query}`, {
    body,
    headers: { "content-type": contentType, ...headers },
  });
}

async function pages(api: Api, target: string): Promise<unknown[]> {
  const found: unknown[] = [];
  for (let next: string | null = ""; next !== null;) {
    const { json } = await api.get(`${target}&after=${next}`);
    found.push(json.value);
    next = json.next as string | null;
  }
  return found;
}

function names(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `member ${String(i).padStart(4, "0")}`);
}

Deno.test("added items can be read all at once or in pages", async () => {
  const api = new Api();
  const first = await add(api, "board", zset, [["b", 2], ["a", 1]], ABSENT);
  assertEquals([first.status, first.json], [201, { key: "board", revision: 1, created: true }]);
  const second = await add(api, "board", zset, [["c", 1.5]], { "if-match": '"1"' });
  assertEquals([second.status, second.json.created], [200, false]);
  const whole = await api.get("/key/board");
  assertEquals(whole.json.value, [["a", 1], ["c", 1.5], ["b", 2]]);
  assertEquals([whole.json.contentType, whole.json.createRevision], [zset, 1]);
  assertEquals(await pages(api, "/key/board?limit=2"), [[["a", 1], ["c", 1.5]], [["b", 2]]]);
  assertEquals(await pages(api, "/key?key64=Ym9hcmQ&limit=9"), [[["a", 1], ["c", 1.5], ["b", 2]]]);
  const raw = await api.get("/key/board?raw");
  assertEquals(raw.text, '[["a",1],["c",1.5],["b",2]]');
});

Deno.test("adding items fails for duplicates, a wrong type or a wrong revision", async () => {
  const api = new Api();
  await add(api, "h", hash, { a: "1" }, ABSENT);
  assertProblem(await add(api, "h", hash, { b: "1" }, ABSENT), "condition-failed");
  assertProblem(await add(api, "h", hash, { b: "1" }, { "if-match": '"9"' }), "condition-failed");
  assertProblem(
    await add(api, "h", hash, { b: "1", a: "2" }, { "if-match": '"1"' }),
    "no-such-items",
  );
  assertProblem(await add(api, "h", list, ["a"], { "if-match": '"1"' }), "no-such-items");
  const { length } = api.node.writes;
  assertProblem(await add(api, "h", hash, { b: "1" }, {}), "invalid-condition");
  assertProblem(await add(api, "h", hash, { b: "1" }, { "if-match": "*" }), "invalid-condition");
  assertProblem(await add(api, "h", hash, ["b"], { "if-match": '"1"' }), "invalid-body");
  assertProblem(await add(api, "h", "application/json", {}, { "if-match": '"1"' }), "invalid-body");
  const late = await add(api, "h", hash, { b: "1" }, { "if-match": '"1"' }, "?ttl=5");
  assertProblem(late, "invalid-parameter");
  assertEquals(api.node.writes.length, length);
  assertEquals((await api.get("/key/h")).json.value, { a: "1" });
});

Deno.test("a change invalidates a list's cursor, but not a hash's", async () => {
  const api = new Api();
  await add(api, "l", list, names(10), ABSENT);
  await add(api, "h", hash, { a: "1", b: "2", c: "3" }, ABSENT);
  const { json: { next } } = await api.get("/key/l?limit=4");
  const { json: { next: nextField } } = await api.get("/key/h?limit=1");
  await add(api, "l", list, ["new"], { "if-match": '"1"' });
  await add(api, "h", hash, { b2: "new" }, { "if-match": '"2"' });
  const changed = await api.get(`/key/l?after=${next}`);
  assertProblem(changed, "condition-failed");
  assertEquals(changed.json.revision, 3);
  const { json } = await api.get(`/key/h?after=${nextField}`);
  assertEquals([json.value, json.next], [{ b: "2", b2: "new", c: "3" }, null]);
});

Deno.test("an inline collection is a single page, and invalid cursors and limits are rejected", async () => {
  const api = new Api();
  await api.put("/key/k", '["a","b","c"]', { "content-type": list });
  const { json } = await api.get("/key/k?limit=1");
  assertEquals([json.value, json.next], [["a", "b", "c"], null]);
  assertProblem(await api.get("/key/none?limit=1"), "not-found");
  assertProblem(await api.get("/key/k?limit=0"), "invalid-parameter");
  assertProblem(await api.get("/key/k?limit=10001"), "invalid-parameter");
  assertProblem(await api.get("/key/k?after=eHg"), "invalid-cursor");
  assertProblem(await api.get("/key/k?limit=1&raw"), "invalid-parameter");
});

Deno.test("a collection too large for a response is reported as long, and can be paged and replaced", async () => {
  const api = new Api();
  const items = names(1000);
  await add(api, "s", CONTENT_TYPES.set, items, ABSENT);
  for (const store of api.node.stores.values()) store.documentSizeBytesMax = 10_000;
  assertProblem(await api.get("/key/s"), "long-value");
  assertProblem(await api.get("/key/s?raw"), "long-value");
  assertEquals((await pages(api, "/key/s?limit=300")).flat(), items);
  const isLong = ({ value, long }: TestResponse["json"]) => [value, long];
  assertEquals((await api.get("/keys")).json.keys.map(isLong), [[undefined, true]]);
  const batch = { operations: [{ op: "get", key: "s" }] };
  const body = new TextEncoder().encode(JSON.stringify(batch));
  const headers = { "content-type": "application/json" };
  const { json } = await api.call("POST", "/batch", { body, headers });
  assertEquals(isLong(json.results[0].record), [undefined, true]);
  assertEquals((await api.put("/key/s", "short")).status, 200);
  assertEquals((await api.get("/key/s")).json.value, "short");
});

Deno.test("a move renames a value of any size and requires access to both keys", async () => {
  const api = new Api();
  const move = async (key: string, from: string) => {
    const body = new TextEncoder().encode(JSON.stringify({ then: [{ op: "move", key, from }] }));
    const headers = { "content-type": "application/json" };
    return (await api.call("POST", "/txn", { body, headers })).json.results;
  };
  await add(api, "old", list, names(2000), ABSENT);
  await api.put("/key/plain?ttl=9", "v");
  assertEquals(await move("new", "old"), [{ op: "put", created: true, revision: 3 }]);
  assertEquals(await move("new2", "plain"), [{ op: "put", created: true, revision: 4 }]);
  assertEquals(await move("new", "none"), [{ op: "skipped", revision: 3 }]);
  assertEquals((await api.get("/key/new")).json.value, names(2000));
  const { json } = await api.get("/key/new2");
  assertEquals([json.value, json.ttlMs], ["v", 9000]);
  assertEquals((await api.get("/keys")).json.keys.length, 2);
  const needs = requiredPermissions(
    { then: [{ op: "move", key: "a/1", from: "b/1" }] },
    "operations",
  );
  assertEquals(
    [needs.isWithin({ prefixes: ["a/"] }), needs.isWithin({ prefixes: ["a/", "b/"] })],
    [false, true],
  );
  assertEquals([...needs.roles].sort(), ["read", "write"]);
});

largeTest("one read serializes only a limited number of large collections", async () => {
  const api = new Api();
  const keys = Array.from({ length: 12 }, (_, i) => `{tag}${String(i).padStart(2, "0")}`);
  for (const key of keys) await add(api, encodeURIComponent(key), list, names(10_000), ABSENT);
  const store = api.node.stores.get(api.node.partitionOf(keys[0]))!;
  assertEquals(store.readMany({ keys, ranges: [] }), undefined);
  assertEquals(
    [undefined, 1].map((sizeBytesMax) =>
      store.explainRejectedRead({ keys, ranges: [], sizeBytesMax })
    ),
    [
      "the keys hold too many large collections for one read; read fewer keys",
      "the keys and values exceed 1 bytes",
    ],
  );
  assertEquals(store.readMany({ keys: keys.slice(0, 2), ranges: [] })?.records.length, 2);
  const all = { start: "", end: undefined, reverse: false, limit: 100, sizeBytesMax: 1 << 20 };
  const { records, resume } = store.page({ ...all, want: "records" }, "pass");
  assertEquals([records.length < keys.length, resume], [true, records.at(-1)!.key]);
  assertEquals(store.page({ ...all, want: "keys" }, "pass").records.length, keys.length);
});
