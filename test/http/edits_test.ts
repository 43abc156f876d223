// Tests `POST /cluster/edits`, which replays another cluster's edits of a large collection.

import { assertEquals } from "@std/assert";
import { EDITS_TYPE } from "../../src/backup/mod.ts";
import { editsFromJson } from "../../src/store/mod.ts";
import { Api, rawRequest } from "./harness.ts";

const LIST = "application/x-redis-list+json";
const APPEND = editsFromJson(LIST, '["c"]', false)!.edits;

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
