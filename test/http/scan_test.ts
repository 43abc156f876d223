// Tests of `GET /keys`: ordering across partitions, pagination, NDJSON streaming and backpressure.

import { assert, assertEquals } from "@std/assert";
import { readWatchCursor } from "../../src/http/cursor_codec.ts";
import { encodeBase64Url } from "../../src/base/base64url.ts";
import { largeTest } from "../support/scale.ts";
import { Api, assertProblem, rawRequest, type TestResponse } from "./harness.ts";
import { failureOf, PARTITION } from "./fake_node.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { testSeed } from "../store/support.ts";

const LINES = { accept: "application/x-ndjson" };

function keysOf(response: TestResponse): string[] {
  assertEquals(response.status, 200, response.text);
  return response.json.keys.map((record: { key: string }) => record.key);
}

async function filled(...keys: string[]): Promise<Api> {
  const api = new Api();
  for (const key of keys) await api.put(`/key/${key}`, `value of ${key}`);
  return api;
}

/** Follows a scan's cursors and returns the keys of every page. */
async function pagesOf(api: Api, query: string): Promise<string[][]> {
  const pages: string[][] = [];
  for (let cursor: string | null = "";;) {
    const response: TestResponse = await api.get(
      `/keys?${query}${cursor === "" ? "" : `&cursor=${cursor}`}`,
    );
    pages.push(keysOf(response));
    cursor = response.json.cursor;
    if (cursor === null) return pages;
    assert(pages.length < 1000, "the scan does not end");
  }
}

Deno.test("GET /keys returns the records of all partitions in key order", async () => {
  const api = await filled("farb", "a", "fara", "z", "m");
  const response = await api.get("/keys");
  assertEquals(keysOf(response), ["a", "fara", "farb", "m", "z"]);
  assertEquals(response.json.keys[0], {
    key: "a",
    value: "value of a",
    revision: 2,
    createRevision: 2,
    contentType: "text/plain; charset=utf-8",
  });
  assertEquals(response.json.cursor, null);
  assertEquals(response.json.applied, { [PARTITION]: 5, [PARTITION + 1]: 5 });
  assertEquals(
    readWatchCursor(response.json.watchCursor.split(".")[0])?.map(({ partition }) => partition),
    [
      PARTITION,
      PARTITION + 1,
    ],
  );
});

Deno.test("GET /keys honours prefix, start and end", async () => {
  const api = await filled("a", "b1", "b2", "b3", "c", "farb2");
  assertEquals(keysOf(await api.get("/keys?prefix=b")), ["b1", "b2", "b3"]);
  assertEquals(keysOf(await api.get("/keys?prefix=b&start=b2")), ["b2", "b3"]);
  assertEquals(keysOf(await api.get("/keys?prefix=b&end=b3")), ["b1", "b2"]);
  assertEquals(keysOf(await api.get("/keys?start=b3")), ["b3", "c", "farb2"]);
  assertEquals(keysOf(await api.get("/keys?start=c&end=b")), []);
  assertEquals(keysOf(await api.get(`/keys?prefix64=${encodeBase64Url("b")}`)).length, 3);
  assertEquals(keysOf(await api.get("/keys?reverse&start=b2&end=c")), ["b3", "b2"]);
});

Deno.test("GET /keys finds binary keys by a binary prefix", async () => {
  const api = new Api();
  const keys = ["\xff", "\xff\xff", "\xffa", "\xfe"];
  for (const key of keys) await api.put(`/key?key64=${encodeBase64Url(key)}`, "v");
  const response = await api.get(`/keys?prefix64=${encodeBase64Url("\xff")}`);
  assertEquals(
    response.json.keys.map((record: { key64: string }) => record.key64),
    ["\xff", "\xffa", "\xff\xff"].map(encodeBase64Url),
  );
});

Deno.test("GET /keys reads one partition if the prefix has a complete hash tag", async () => {
  const api = await filled("{t}a", "{t}b", "{tt}c");
  assertEquals(keysOf(await api.get("/keys?prefix={t}")), ["{t}a", "{t}b"]);
  assertEquals(api.node.pages.map(({ partition }) => partition), [PARTITION]);
});

Deno.test("keysOnly omits values, and countOnly returns the count", async () => {
  const api = await filled("a", "b", "farc");
  const [first] = (await api.get("/keys?keysOnly")).json.keys;
  assertEquals(first, {
    key: "a",
    revision: 1,
    createRevision: 1,
    contentType: "text/plain; charset=utf-8",
  });
  const counted = await api.get("/keys?countOnly&start=b");
  assertEquals(counted.json.count, 2);
  assertEquals(counted.json.applied, { [PARTITION]: 3, [PARTITION + 1]: 3 });
});

largeTest("countOnly is exact for more keys than a page examines", async () => {
  const api = new Api();
  for (let from = 10_000; from < 35_000; from += 500) {
    const operations = Array.from({ length: 500 }, (_, i) => (
      { op: "put", key: `k${from + i}`, value: "", ...i === 0 && { ttl: 1 } }
    ));
    const headers = { "content-type": "application/json" };
    const body = JSON.stringify({ operations });
    assertEquals((await api.call("POST", "/batch", { headers, body })).status, 200);
  }
  assertEquals((await api.get("/keys?countOnly")).json.count, 25_000);
  api.node.timeMs = 4000;
  await api.put("/key/other", "v");
  assertEquals((await api.get("/keys?countOnly&prefix=k")).json.count, 24_950);
  assertEquals((await api.get("/keys?countOnly&start=k11000&end=k34000")).json.count, 22_954);
});

Deno.test("GET /keys omits expired keys, even before they are removed", async () => {
  const api = new Api();
  await api.put("/key/short?ttl=1", "v");
  await api.put("/key/long?ttl=9", "v");
  api.node.timeMs = 4000;
  await api.put("/key/other", "v");
  const response = await api.get("/keys");
  assertEquals(keysOf(response), ["long", "other"]);
  assertEquals(response.json.keys[0].ttlMs, 5000);
  assertEquals((await api.get("/keys?countOnly")).json.count, 2);
});

Deno.test("pagination returns every key once and in order, for any limit", async () => {
  const seed = testSeed();
  const random = new SeededRandom(seed);
  const keys = new Set<string>();
  while (keys.size < 150) {
    keys.add(`${random.int(2) === 0 ? "far" : ""}${random.int(4)}k${random.int(400)}`);
  }
  const api = await filled(...keys);
  const sorted = [...keys].sort();
  for (const limit of [1, 2, 7, 64, 150, 151]) {
    const forward = await pagesOf(api, `limit=${limit}`);
    assertEquals(forward.flat(), sorted, `seed ${seed}, limit ${limit}`);
    assert(forward.slice(0, -1).every((page) => page.length === limit), "pages are full");
    const backward = await pagesOf(api, `limit=${limit}&reverse`);
    assertEquals(backward.flat(), sorted.toReversed(), `seed ${seed}, limit ${limit}, reverse`);
  }
});

Deno.test("a cursor resumes after the last key despite concurrent inserts and deletes", async () => {
  const api = await filled("a", "b", "farc", "d", "fare");
  const first = await api.get("/keys?limit=3");
  assertEquals(keysOf(first), ["a", "b", "d"]);
  await api.put("/key/c0", "new, behind the cursor");
  await api.put("/key/e0", "new, before it");
  await api.call("DELETE", "/key/farc");
  const second = await api.get(`/keys?limit=3&cursor=${first.json.cursor}`);
  assertEquals(keysOf(second), ["e0", "fare"]);
  // The watch cursor stays at the start of the scan, not at the latest page.
  assertEquals(second.json.watchCursor, first.json.watchCursor);
  assertEquals(second.json.applied, { [PARTITION]: 8, [PARTITION + 1]: 8 });
});

Deno.test("GET /keys rejects malformed cursors and cursors of other scans", async () => {
  const api = await filled("a", "b", "c");
  const { cursor } = (await api.get("/keys?limit=1")).json;
  for (
    const query of [
      `prefix=a&cursor=${cursor}`,
      `reverse&cursor=${cursor}`,
      `keysOnly&cursor=${cursor}`,
      "cursor=!",
      "cursor=AAAA",
      `cursor=${cursor}A`,
      `cursor=${(await api.get("/keys")).json.watchCursor}`,
    ]
  ) {
    const response = await api.get(`/keys?${query}`);
    assertEquals(response.status, 400, query);
    assertProblem(response, "invalid-cursor");
  }
});

Deno.test("GET /keys rejects a cursor whose key was edited to lie outside the range", async () => {
  const api = await filled("a/1", "b/1", "b/2", "c/1");
  const base64 = { alphabet: "base64url", omitPadding: true } as const;
  for (const query of ["prefix=b/", "prefix=b/&reverse", "start=b/&end=b/9"]) {
    const [text, cluster] = (await api.get(`/keys?${query}&limit=1`)).json.cursor.split(".");
    for (const lastKey of ["!!!", "a/0", "c/2", "~~~"]) {
      const bytes = Uint8Array.fromBase64(text, base64);
      bytes.set(new TextEncoder().encode(lastKey), 11); // after the tag, the hash and the length
      const cursor = [bytes.toBase64(base64), cluster].filter(Boolean).join(".");
      assertProblem(await api.get(`/keys?${query}&cursor=${cursor}`), "invalid-cursor");
    }
  }
});

Deno.test("GET /keys rejects malformed parameters", async () => {
  const api = new Api();
  for (
    const query of [
      "limit=0",
      "limit=10001",
      "limit=x",
      "prefix=a&prefix64=YQ",
      "prefix64=*",
      "keysOnly=perhaps",
      "countOnly&limit=3",
      "maxStaleness=5",
      "consistency=stale&maxStaleness=-1",
      "consistency=eventual",
      "what=ever",
    ]
  ) {
    const response = await api.get(`/keys?${query}`);
    assertEquals(response.status, 400, query);
    assertProblem(response, "invalid-parameter");
  }
  const long = "a".repeat(4097);
  assertProblem(await api.get(`/keys?prefix=${long}`), "key-too-long");
});

Deno.test("GET /keys fails if any partition fails or the cluster map is unknown", async () => {
  const api = await filled("a");
  api.node.nextFailure = failureOf("no-leader");
  assertProblem(await api.get("/keys"), "no-leader");
  api.node.partitions = [];
  assertProblem(await api.get("/keys"), "no-leader", "has not received the cluster map");
});

Deno.test("a stale scan passes its staleness bounds to the node", async () => {
  const api = await filled("a");
  await api.get("/keys?consistency=stale&maxStaleness=250");
  assertEquals(api.node.lastBounds, { maxStalenessMs: 250 });
  await api.get("/keys");
  assertEquals(api.node.lastBounds, undefined);
});

Deno.test("a stale scan never continues in an older state than it started in", async () => {
  const api = await filled("a", "b", "c");
  const first = await api.get("/keys?consistency=stale&limit=1&prefix=");
  assertEquals(api.node.lastBounds, {});
  const started = Math.max(...Object.values<number>(first.json.applied));
  await api.get(`/keys?consistency=stale&limit=1&prefix=&cursor=${first.json.cursor}`);
  assertEquals(api.node.lastBounds, { minApplied: started });
});

// ----------------------------------------------------------------------------------------- NDJSON

const linesOf = (text: string) => text.trimEnd().split("\n").map((line) => JSON.parse(line));

Deno.test("GET /keys streams NDJSON and ends with a done line", async () => {
  const api = await filled("a", "farb", "c");
  const response = await api.get("/keys", LINES);
  assertEquals(response.headers.get("content-type"), "application/x-ndjson");
  const lines = linesOf(response.text);
  assertEquals(lines.slice(0, 3).map(({ key }) => key), ["a", "c", "farb"]);
  const { done, cursor, count, watchCursor, applied } = lines[3];
  assertEquals([done, cursor, count, lines.length], [true, null, 3, 4]);
  assertEquals(applied, { [PARTITION]: 3, [PARTITION + 1]: 3 });
  assertEquals(watchCursor, (await api.get("/keys")).json.watchCursor);
});

Deno.test("an NDJSON scan with a limit ends with a cursor for the rest", async () => {
  const api = await filled("a", "farb", "c");
  const [a, c, end] = linesOf((await api.get("/keys?limit=2", LINES)).text);
  assertEquals([a.key, c.key, end.done, end.count], ["a", "c", true, 2]);
  const rest = linesOf((await api.get(`/keys?limit=2&cursor=${end.cursor}`, LINES)).text);
  assertEquals([rest[0].key, rest[1].done, rest[1].cursor], ["farb", true, null]);
});

/** A value large enough that a scan needs many chunks and pages. */
const LARGE = "v".repeat(150_000);

Deno.test("an NDJSON scan reads at most one page per partition ahead of the client", async () => {
  const api = new Api();
  for (let i = 10; i < 50; i++) await api.put(`/key/k${i}`, LARGE);
  const response = await api.app.fetch(rawRequest("GET", "/keys", { headers: LINES }));
  const reader = response.body!.getReader();
  const decoder = new TextDecoder();
  let text = decoder.decode((await reader.read()).value);
  // Give the scan the chance to read ahead. It must stop at one page per partition.
  for (let i = 0; i < 100; i++) await Promise.resolve();
  assertEquals(api.node.pages.length, 2);
  for (;;) {
    const { done, value } = await reader.read();
    if (done) break;
    text += decoder.decode(value);
  }
  assert(api.node.pages.length > 8, "the rest of the scan needs many pages");
  const lines = linesOf(text);
  assertEquals(lines.length, 41);
  assertEquals(lines[40].count, 40);
});

Deno.test("an NDJSON scan that fails midway ends with an error and a cursor for the rest", async () => {
  const api = new Api();
  for (let i = 10; i < 30; i++) await api.put(`/key/k${i}`, LARGE);
  const response = await api.app.fetch(rawRequest("GET", "/keys", { headers: LINES }));
  api.node.nextFailure = failureOf("no-leader");
  const lines = linesOf(await response.text());
  const { error, cursor } = lines.at(-1)!;
  assertEquals([error.code, error.retryable, error.status], ["no-leader", true, 503]);
  const sent = lines.slice(0, -1).map(({ key }) => key);
  const rest = linesOf((await api.get(`/keys?cursor=${cursor}`, LINES)).text);
  const keys = [...sent, ...rest.slice(0, -1).map(({ key }) => key)];
  assertEquals(keys, Array.from({ length: 20 }, (_, i) => `k${i + 10}`));
});
