// Property tests: arbitrary keys and values round-trip, and arbitrary requests never cause an
// internal error.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { latin1FromBytes, utf8TextOrUndefined } from "../../src/base/bytes.ts";
import { encodeBase64Url } from "../../src/base/base64url.ts";
import { Api } from "./harness.ts";
import { testSeed } from "../support/seed.ts";

const seed = testSeed();
const RUNS = { seed, numRuns: 120 };

function note(): void {
  console.log(`  PONTOON_TEST_SEED=${seed}`);
}

const keyBytes = fc.uint8Array({ minLength: 1, maxLength: 60 });
const valueBytes = fc.oneof(
  fc.uint8Array({ maxLength: 200 }),
  fc.string({ unit: "binary" }).map((text) => new TextEncoder().encode(text)),
);
const contentType = fc.constantFrom(
  undefined,
  "text/plain",
  "application/octet-stream",
  "application/x-www-form-urlencoded",
  "image/png",
);

function percentEncoded(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) text += "%" + byte.toString(16).padStart(2, "0");
  return text;
}

Deno.test("random keys and values round-trip byte for byte", async () => {
  note();
  await fc.assert(
    fc.property(keyBytes, valueBytes, contentType, async (key, value, type) => {
      const api = new Api();
      const byKey64 = `/key?key64=${encodeBase64Url(latin1FromBytes(key))}`;
      const text = utf8TextOrUndefined(key);
      const byPath = text === undefined || text === "." || text === ".."
        ? byKey64
        : `/key/${percentEncoded(key)}`;
      const headers: HeadersInit = type === undefined ? {} : { "content-type": type };
      const put = await api.put(byPath, value as Uint8Array<ArrayBuffer>, headers);
      assertEquals(put.status, 201);
      assertEquals((await api.get(`${byKey64}&raw`)).bytes, value);
      const { json } = await api.get(byPath);
      assertEquals(json.key ?? null, text ?? null);
      if (text === undefined) assertEquals(json.key64, encodeBase64Url(latin1FromBytes(key)));
      const bytes = json.encoding === "base64"
        ? Uint8Array.from(atob(json.value), (character) => character.charCodeAt(0))
        : new TextEncoder().encode(json.value);
      assertEquals(bytes, value);
    }),
    RUNS,
  );
});

Deno.test("random JSON round-trips byte for byte", async () => {
  note();
  await fc.assert(
    fc.property(fc.json(), fc.constantFrom("", " ", "\n\t"), async (document, space) => {
      const api = new Api();
      const body = space + document + space;
      const put = await api.put("/key/a", body, { "content-type": "application/json" });
      assertEquals(put.status, 201);
      const response = await api.get("/key/a");
      assert(response.text.includes(`"value":${body},"revision"`), response.text);
      assertEquals((await api.get("/key/a?raw")).text, body);
    }),
    RUNS,
  );
});

Deno.test("random paths, queries and headers never cause an internal error", async () => {
  note();
  const piece = fc.oneof(
    fc.constantFrom("/", "key", "?", "&", "=", "%", "%2", "%2e", "%ff", "%zz", ".", "..", "ttl=1"),
    fc.constantFrom("key64=", "raw", "consistency=stale", "cluster", "health/live", "+", "é"),
    fc.string({ maxLength: 5 }),
  );
  const target = fc.array(piece, { maxLength: 8 }).map((pieces) => `/${pieces.join("")}`);
  const name = fc.constantFrom(
    "if-match",
    "if-none-match",
    "accept",
    "content-type",
    "content-encoding",
    "idempotency-key",
    "pontoon-session",
    "pontoon-forward",
    "pontoon-timeout-ms",
  );
  const value = fc.oneof(
    fc.constantFrom("*", '"1"', 'W/"1"', "never", "1", "application/json", "gzip", ",", ";q="),
    fc.stringMatching(/^[\x20-\x7e]{0,12}$/),
  );
  const headers = fc.array(fc.tuple(name, value), { maxLength: 4 });
  const method = fc.constantFrom("GET", "HEAD", "PUT", "DELETE", "POST", "OPTIONS", "PATCH");
  await fc.assert(
    fc.property(method, target, headers, async (operation, where, given) => {
      const api = new Api();
      // The harness checks that every error is a well-formed problem.
      const response = await api.call(operation, where, {
        headers: given,
        ...(operation === "PUT" || operation === "POST" ? { body: new Uint8Array(3) } : {}),
      });
      assert(response.status < 500, response.text);
      assertEquals(api.logged, []);
    }),
    { ...RUNS, numRuns: 400 },
  );
});
