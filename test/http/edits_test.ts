// Tests `POST /cluster/edits`, which replays another cluster's edits of a large collection.

import { assertEquals } from "@std/assert";
import { EDITS_TYPE } from "../../src/backup/mod.ts";
import { EditCursor } from "../../src/store/collections/edits.ts";
import { editsFromJson } from "../../src/store/mod.ts";
import { Api, rawRequest } from "./harness.ts";

const LIST = "application/x-redis-list+json";
const APPEND = editsFromJson(LIST, '["c"]', false)!.edits;

/** Returns the edit of one list. */
function onlyList(edits: Uint8Array, list: number) {
  const cursor = new EditCursor(edits);
  for (let start = 0; cursor.next(); start = cursor.end) {
    for (let i = 0; i < cursor.inserted; i++) cursor.nextItem();
    if (cursor.list === list) return edits.slice(start, cursor.end);
  }
  throw new Error(`no edit of list ${list}`);
}

async function setUp() {
  const api = new Api();
  const headers = { "content-type": LIST, "if-none-match": "*" };
  const created = await api.app.fetch(
    rawRequest("POST", "/key/a/items", { body: '["a","b"]', headers }),
  );
  const { revision } = await created.json();
  const edit = async (query: string, body: Uint8Array<ArrayBuffer> = APPEND, type = EDITS_TYPE) => {
    const init = { body, headers: { "content-type": type } };
    const response = await api.app.fetch(rawRequest("POST", `/cluster/edits?${query}`, init));
    return { status: response.status, ...await response.json() };
  };
  const query = `key64=YQ&type=${encodeURIComponent(LIST)}&since=${revision}`;
  return { edit, query, read: async () => (await api.get("/key/a?limit=10")).json };
}

Deno.test("a repeated request applies its edits once", async () => {
  const { edit, query, read } = await setUp();
  const { revision } = await edit(`${query}&ttl=60`);
  assertEquals((await edit(query)).revision, null);
  const found = await read();
  assertEquals([found.value, found.revision], [["a", "b", "c"], revision]);
});

Deno.test("edits that do not fit, and malformed requests, change nothing", async () => {
  const { edit, query, read } = await setUp();
  const misfit = { status: 200, revision: null };
  assertEquals(await edit(query, APPEND.slice(0, -1)), misfit);
  assertEquals(await edit(query, Uint8Array.of(0, 2, 3, 0)), misfit);
  assertEquals(await edit(query.replace("list", "set")), misfit);
  assertEquals(await edit(query.replace("YQ", "Yg")), misfit);
  for (const bad of [`${query}x`, `${query}&ttl=0`, query.replace("YQ", ""), "key64=YQ&since=1"]) {
    assertEquals((await edit(bad)).status, 400, bad);
  }
  assertEquals((await edit(query, APPEND, "text/plain")).status, 400);
  assertEquals((await read()).value, ["a", "b"]);
});

Deno.test("only well-formed items in key order are stored", async () => {
  const append = (list: number, ...item: number[]) =>
    Uint8Array.of(list, 1, 0, 1, item.length, ...item);
  const id = Array(16).fill(9);
  const stream = (n: number) =>
    JSON.stringify({
      entries: [[`${n}-1`, 0, "v"]],
      fields: [["f"]],
      ...n === 1 && { last: "1-1", deleted: "0-0", added: 1 },
      groups: {
        [`g${n}`]: {
          last: "1-1",
          read: null,
          consumers: { c: { seen: 1, pending: [["1-1", 1, 1]] } },
        },
      },
    });
  const many = editsFromJson(LIST, JSON.stringify(Array(70_000).fill("")), false)!.edits;
  const cases: [string, string, string, Uint8Array<ArrayBuffer>[]][] = [
    ["list", '["a"]', '["b"]', [many, append(0, 1, 97), append(1, 0), Uint8Array.of(0, 2, 1, 0)]],
    ["set", '["b"]', '["a"]', [append(0, 1, 97), append(0, 1, 98), append(0, 1, 99, 0)]],
    ["hash", '{"b":"1"}', '{"a":"2"}', [append(0, 1, 97), Uint8Array.of(0, 2, 0, 1, 2, 1, 99)]],
    ["zset", '[["a",1]]', '[["b",-1e999]]', [append(0, 1, 255), append(1, 1, 122, 0)]],
    ["stream", stream(1), stream(2), [
      append(1, 1, 128), // a truncated length prefix
      append(0, 16, ...id, 255, 255, 255, 255, 127), // a string that exceeds its item
      append(0, 16, ...id, 1, 102), // a field without a value
      append(2, 1, 9),
      append(3, 1, 9),
    ]],
  ];
  for (const [kind, initial, added, malformed] of cases) {
    const api = new Api();
    const type = `application/x-redis-${kind}+json`;
    const headers = { "content-type": type, "if-none-match": "*" };
    const created = await api.app.fetch(
      rawRequest("POST", "/key/a/items", { body: initial, headers }),
    );
    const { revision } = await created.json();
    const target = `/cluster/edits?key64=YQ&type=${encodeURIComponent(type)}&since=${revision}`;
    const edit = async (body: Uint8Array<ArrayBuffer>) => {
      const init = { body, headers: { "content-type": EDITS_TYPE } };
      return (await (await api.app.fetch(rawRequest("POST", target, init))).json()).revision;
    };
    for (const [i, body] of malformed.entries()) {
      assertEquals(await edit(body), null, `${kind} ${i}`);
    }
    const { edits } = editsFromJson(type, added, false)!;
    // An edit of only one of two linked lists makes them disagree.
    const removeFirst = (list: number) => Uint8Array.of(list, 2, 1, 0);
    const oneSided = kind === "zset"
      ? [onlyList(edits, 0), removeFirst(1)]
      : kind === "stream"
      ? [2, 3].flatMap((list) => [onlyList(edits, list), removeFirst(list)])
      : [];
    for (const [i, body] of oneSided.entries()) {
      assertEquals(await edit(body), null, `${kind}, one-sided ${i}`);
    }
    assertEquals(typeof await edit(edits), "number", kind);
  }
});
