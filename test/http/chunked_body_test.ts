// Tests how large bodies are split into chunks and charged to the response budget.

import { assertEquals } from "@std/assert";
import { RESPONSE_CHUNK_SIZE_BYTES as CHUNK } from "../../src/base/limits.ts";
import { chunked, documentBody } from "../../src/http/chunked_body.ts";
import { createClient, createDeps } from "./unit_fixtures.ts";

const readLengths = async (stream) => (await Array.fromAsync(stream)).map(({ length }) => length);

Deno.test("a chunked response keeps its head, and holds its size until it is read", async () => {
  const { responseBudget } = createDeps();
  const whole = new Response(new Uint8Array(2 * CHUNK), { status: 201, headers: { etag: "7" } });
  const { status, headers, body } = await chunked(whole, responseBudget.open(createClient()));
  assertEquals([status, headers.get("etag")], [201, "7"]);
  assertEquals(headers.get("content-length"), `${2 * CHUNK}`);
  assertEquals(responseBudget.sizeBytes, 2 * CHUNK);
  assertEquals(await readLengths(body), [CHUNK, CHUNK]);
  assertEquals(responseBudget.sizeBytes, 0);
});

Deno.test("a response without a body frees its reservation at once", async () => {
  const { responseBudget } = createDeps();
  const room = responseBudget.begin(createClient(), 100, 0);
  const response = await chunked(new Response(null, { status: 304 }), room);
  assertEquals([response.status, response.body, responseBudget.sizeBytes], [304, null, 0]);
});

Deno.test("a longer document holds its data and its first chunk", async () => {
  for (const [heldBytes, expected] of [[0, CHUNK + 1], [9 * CHUNK, 10 * CHUNK + 1]]) {
    const { responseBudget } = createDeps();
    const parts = ["a".repeat(CHUNK), "b", "c", "d"].values();
    const body = documentBody(parts, heldBytes, () => responseBudget.open(createClient()));
    assertEquals(responseBudget.sizeBytes, expected);
    assertEquals(await readLengths(body), [CHUNK, 1, 2]);
    assertEquals(responseBudget.sizeBytes, 0);
  }
});
