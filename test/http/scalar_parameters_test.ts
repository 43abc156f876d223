// Tests that the routes take numbers and booleans as programming languages print them.

import { assertEquals } from "@std/assert";
import { Api, assertProblem } from "./harness.ts";

const post = (api, path, body) =>
  api.call("POST", path, { body, headers: { "content-type": "application/json" } });

Deno.test("a boolean parameter may be spelled as in Python or PHP", async () => {
  const api = new Api();
  await api.put("/key/a", "text");
  for (const text of ["True", "TRUE", "1"]) {
    assertEquals((await api.get(`/key/a?raw=${text}`)).text, "text");
    assertEquals((await api.get(`/keys?countOnly=${text}`)).json.count, 1);
  }
  for (const text of ["False", "0"]) {
    assertEquals((await api.get(`/key/a?raw=${text}`)).json.value, "text");
    assertEquals((await api.get(`/metrics?partitions=${text}`)).status, 200);
  }
  assertProblem(await api.get("/key/a?raw=2"), "invalid-parameter", "must be true, false");
});

Deno.test("an integer parameter may be printed as a float, but has no fraction", async () => {
  const api = new Api();
  for (const key of "abc") await api.put(`/key/${key}`, "text");
  for (const text of ["2.0", "2e0", "0.2e+01"]) {
    assertEquals((await api.get(`/keys?limit=${text}`)).json.keys.length, 2);
  }
  assertProblem(await api.get("/keys?limit=2.5"), "invalid-parameter", "must be 1 to");
  assertProblem(await api.get("/keys?limit=1,000"), "invalid-parameter", "comma is ambiguous");
});

Deno.test("a field with more digits than a double is rounded, and a stored value is not", async () => {
  const digits = "59.999999999999992895";
  const put = (key) => `{"op":"put","key":"${key}","json":${digits},"ttl":${digits}}`;
  for (
    const [path, body] of [
      ["/txn", `{"then":[${put("a")}]}`],
      ["/txn", `{"then":[${Array(900).fill(put("a"))}]}`],
      ["/batch", `{"operations":[${put("a")}]}`],
    ]
  ) {
    const api = new Api();
    const response = await post(api, path, body);
    assertEquals(response.status, 200, response.text);
    assertEquals((await api.get("/key/a")).json.ttlMs, 60_000);
    assertEquals((await api.get("/key/a?raw")).text, digits);
  }
});

Deno.test("an integer beyond a double's precision is never rounded", async () => {
  const body = '{"then":[{"op":"increment","key":"n","by":9007199254740993}]}';
  assertProblem(await post(new Api(), "/txn", body), "invalid-body", "then.0.by");
});

Deno.test("a deadline may have a fraction, and a boolean field may be false", async () => {
  const api = new Api();
  const put = { op: "put", key: "a", value: "v", keepTtl: false, previous: false };
  const then = [{ ...put, expiresAt: 4102444800000.25 }];
  const { json, text } = await post(api, "/txn", JSON.stringify({ then }));
  assertEquals([json.succeeded, json.results?.[0].previous], [true, undefined], text);
  assertEquals((await api.get("/key/a")).json.ttlMs > 0, true);
});
