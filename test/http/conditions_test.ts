// Tests of `If-Match` and `If-None-Match`: their semantics, and the rejection of malformed headers.

import { assertEquals } from "@std/assert";
import { Api, assertProblem } from "./harness.ts";

Deno.test("a write with If-Match succeeds only at that revision", async () => {
  const api = new Api();
  const etag = (await api.put("/key/a", "1")).headers.get("etag")!;
  assertEquals(etag, '"1"');
  const second = await api.put("/key/a", "2", { "if-match": etag });
  assertEquals([second.status, second.json.revision, second.json.created], [200, 2, false]);
  const stale = await api.put("/key/a", "3", { "if-match": etag });
  assertEquals([stale.status, stale.json.revision, stale.json.outcome], [412, 2, "none"]);
  // A failed condition is still applied as a log entry, so it has an index (invariant:
  // applied-index-order).
  assertEquals(stale.headers.get("pontoon-applied"), "3");
  assertEquals(stale.headers.get("pontoon-partition"), "7");
  assertEquals((await api.call("DELETE", "/key/a", { headers: { "if-match": etag } })).status, 412);
  const removed = await api.call("DELETE", "/key/a", { headers: { "if-match": ' "2" ' } });
  assertEquals([removed.status, removed.json.deleted, removed.json.revision], [200, true, 5]);
});

Deno.test("a condition on an absent key fails with revision 0", async () => {
  const api = new Api();
  for (const ifMatch of ["*", '"1"']) {
    const put = await api.put("/key/a", "v", { "if-match": ifMatch });
    assertEquals([put.status, put.json.revision], [412, 0]);
    const removed = await api.call("DELETE", "/key/a", { headers: { "if-match": ifMatch } });
    assertEquals([removed.status, removed.json.revision], [412, 0]);
  }
  assertEquals((await api.call("DELETE", "/key/a")).status, 404);
});

Deno.test("If-Match: * requires the key to exist, and If-None-Match: * requires it to be absent", async () => {
  const api = new Api();
  assertEquals((await api.put("/key/a", "1", { "if-none-match": "*" })).status, 201);
  const again = await api.put("/key/a", "2", { "if-none-match": " * " });
  assertEquals([again.status, again.json.revision], [412, 1]);
  assertEquals((await api.put("/key/a", "3", { "if-match": "*" })).status, 200);
});

const MALFORMED: readonly (readonly [string, HeadersInit, string])[] = [
  ["PUT", { "if-match": "1" }, "double quotes"],
  ["PUT", { "if-match": "" }, "double quotes"],
  ["PUT", { "if-match": '"1' }, "double quotes"],
  ["PUT", { "if-match": '"a"' }, "double quotes"],
  ["PUT", { "if-match": '"01"' }, "double quotes"],
  ["PUT", { "if-match": '"-1"' }, "double quotes"],
  ["PUT", { "if-match": '"9007199254740993"' }, "double quotes"],
  ["PUT", { "if-match": "W/1" }, "double quotes"],
  ["PUT", { "if-match": '"1", "2"' }, "list"],
  ["PUT", [["if-match", '"1"'], ["if-match", '"2"']], "list"],
  ["PUT", { "if-none-match": '"1"' }, "only *"],
  ["PUT", { "if-none-match": "" }, "only *"],
  ["PUT", { "if-match": '"1"', "if-none-match": "*" }, "mutually exclusive"],
  ["DELETE", { "if-match": "1" }, "double quotes"],
  ["DELETE", { "if-none-match": "*" }, "GET and PUT"],
  ["GET", { "if-match": "W/1" }, "double quotes"],
  ["GET", { "if-none-match": "1" }, "double quotes"],
  ["GET", { "if-none-match": '"1", 2' }, "double quotes"],
  ["GET", { "if-none-match": "" }, "double quotes"],
];

Deno.test("a malformed condition is rejected, never ignored", async () => {
  const api = new Api();
  for (const [method, headers, reason] of MALFORMED) {
    const response = await api.call(method, "/key/a", {
      headers,
      ...(method === "PUT" ? { body: "v" } : {}),
    });
    assertProblem(response, "invalid-condition", reason);
  }
  assertEquals(api.node.writes.length, 0);
});

Deno.test("a read with a matching If-None-Match returns 304 without a body", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  for (const header of ['"1"', "*", 'W/"1"', '"x", "1"', '"0","1"']) {
    for (const method of ["GET", "HEAD"]) {
      const response = await api.call(method, "/key/a", { headers: { "if-none-match": header } });
      assertEquals([header, response.status, response.text], [header, 304, ""]);
      assertEquals(response.headers.get("etag"), method === "GET" ? '"1.json.01234567"' : '"1"');
      assertEquals(response.headers.get("vary"), "Accept, Accept-Encoding");
      assertEquals(response.headers.get("pontoon-applied"), "1");
    }
  }
  for (const header of ['"2"', 'W/"11"', '""']) {
    assertEquals((await api.get("/key/a", { "if-none-match": header })).status, 200);
  }
  assertEquals((await api.get("/key/b", { "if-none-match": "*" })).status, 404);
});

Deno.test("a read with a non-matching If-Match returns 412", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  assertEquals((await api.get("/key/a", { "if-match": '"1"' })).status, 200);
  assertEquals((await api.get("/key/a", { "if-match": "*" })).status, 200);
  const failed = await api.get("/key/a", { "if-match": '"2"' });
  assertEquals([failed.status, failed.json.revision], [412, 1]);
  assertEquals((await api.get("/key/b", { "if-match": "*" })).status, 412);
});

Deno.test("a read accepts any list of ETags in If-None-Match", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  const status = async (tags: string) =>
    (await api.call("GET", "/key/a", { headers: { "if-none-match": tags } })).status;
  for (const tags of ['"x,y", "1"', ', "0",, W/"1" ,', '"ab","1"']) {
    assertEquals(await status(tags), 304, tags);
  }
  assertEquals(await status('"x,1", "2"'), 200);
  for (const tags of ['"1" "2"', '"1', ",", '"1", x']) assertEquals(await status(tags), 400, tags);
});
