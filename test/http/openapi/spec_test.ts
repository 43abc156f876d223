// Tests the parts of `/openapi.json` on which generated clients depend.

import { assertEquals, assertMatch } from "@std/assert";
import { Api } from "../harness.ts";

Deno.test("a token is optional on routes with a role, and absent from open ones", async () => {
  const { paths, components } = (await new Api().get("/openapi.json")).json;
  assertEquals(components.securitySchemes.bearerAuth.scheme, "bearer");
  for (const operation of [paths["/key"].put, paths["/txn"].post, paths["/cluster"].get]) {
    assertEquals(operation.security, [{ bearerAuth: [] }, {}]);
  }
  assertEquals(paths["/health/live"].get.security, undefined);
});

Deno.test("the pattern of If-Match accepts the ETag of every read", async () => {
  const api = new Api();
  const { parameters } = (await api.get("/openapi.json")).json.paths["/key/{key}"].put;
  const pattern = new RegExp(parameters.find(({ name }) => name === "If-Match").schema.pattern);
  await api.put("/key/a", "text");
  for (const target of ["/key/a", "/key/a?raw"]) {
    assertMatch((await api.get(target)).headers.get("etag"), pattern);
  }
  assertMatch('W/"7.zstd.0123abcd"', pattern);
});

Deno.test("a value's first media type returns text, and every listed type is stored as sent", async () => {
  const api = new Api();
  const { content } = (await api.get("/openapi.json")).json.paths["/key/{key}"].put.requestBody;
  const values = [];
  for (const type of Object.keys(content)) {
    await api.put("/key/a", "hello", { "content-type": type });
    const { contentType, value } = (await api.get("/key/a")).json;
    assertEquals(contentType, type);
    values.push(value);
  }
  assertEquals([values[0], Object.keys(content).at(-1)], ["hello", "*/*"]);
});
