// Tests the decoders that display Deno KV keys and values, against V8's serializer and Deno's key
// encoding.

import { assertEquals, assertThrows } from "@std/assert";
import { Serializer } from "node:v8";
import * as fc from "fast-check";
import { decodeKeyParts, parseDenoKvKey } from "../../src/deno_kv_data/key_parts.ts";
import {
  deserializeV8,
  formatDenoKvValue,
  FORMATTED_LENGTH_MAX,
  formatValue,
  V8ValueError,
} from "../../src/deno_kv_data/v8_value.ts";
import { Database } from "../../src/kv_connect/key_layout.ts";
import { largeTest } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";

/** Serializes a value as Deno's client does. */
function serialize(value) {
  const serializer = new Serializer();
  serializer.writeHeader();
  serializer.writeValue(value);
  return serializer.releaseBuffer();
}

const parameters = { seed: testSeed(), numRuns: 100 };

Deno.test("values are served in a V8 format version that Node can read", () => {
  const database = new Database("shop");
  const value = (contentType) =>
    database.entry({ key: "{deno/shop}:k", value: "\xff\x10I\x02", contentType, revision: 1 }, 0)
      .value();
  assertEquals(value("application/vnd.deno.kv.v8"), "\xff\x0fI\x02");
  assertEquals(value("application/octet-stream"), "\xff\x10I\x02");
});

largeTest("random V8-serialized values are decoded correctly", async () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(
        fc.string({ unit: "binary" }),
        fc.double(),
        fc.integer(),
        fc.bigInt({ min: -(2n ** 200n), max: 2n ** 200n }),
        fc.boolean(),
        fc.constantFrom(null, undefined),
        fc.date(),
        fc.uint8Array(),
      ),
      fc.array(tie("value")),
      fc.dictionary(fc.string(), tie("value")),
      fc.array(fc.tuple(fc.string(), tie("value"))).map((pairs) => new Map(pairs)),
      fc.array(fc.string()).map((items) => new Set(items)),
    ),
  }));
  await fc.assert(
    fc.property(value, (value) => {
      assertEquals(
        formatValue(deserializeV8(new Uint8Array(serialize(value)))),
        formatValue(value),
      );
    }),
    parameters,
  );
});

Deno.test("a circular object is decoded, and invalid bytes are rejected", async () => {
  const loop = { name: "a" } as Record<string, unknown>;
  loop.self = loop;
  const read = deserializeV8(new Uint8Array(serialize(loop))) as typeof loop;
  assertEquals(read.self, read);
  assertThrows(() => deserializeV8(new Uint8Array([1, 2, 3])), V8ValueError);
  assertThrows(() => deserializeV8(new Uint8Array([0xff, 15, 0x22, 200])), V8ValueError);
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      formatDenoKvValue("application/vnd.deno.kv.v8", new Uint8Array([0xff, 15, ...bytes]));
    }),
    parameters,
  );
});

const format = (value) =>
  formatDenoKvValue("application/vnd.deno.kv.v8", new Uint8Array(serialize(value)));

Deno.test("a shared part is shown each time, and a circular reference is not followed", () => {
  const address = { city: "Bern" };
  assertEquals(format([address, address]), '[{"city":"Bern"},{"city":"Bern"}]');
  const parent = { children: [] };
  parent.children.push({ parent }, new Map([[parent, new Set([parent])]]));
  assertEquals(format(parent), '{"children":[{"parent":…},Map{… => Set{…}}]}');
});

Deno.test("a small value that stands for a huge text is cut off, and the largest plain one is not", () => {
  const double = (wrap) => Array.from({ length: 60 }).reduce((part) => wrap(part), {});
  const sparse = [];
  sparse[2 ** 32 - 2] = 1;
  const values = [
    double((part) => [part, part]),
    double((part) => ({ left: part, right: part })),
    double((part) => new Map([[part, part]])),
    sparse,
  ];
  for (const value of values) {
    assertEquals(format(value).slice(FORMATTED_LENGTH_MAX), "…");
  }
  const plain = new Array(65_536).fill(undefined);
  assertEquals(format(plain), `[${plain.map(String)}]`);
});

Deno.test("an object or an array's length is rejected as a property name", () => {
  const decode = (text) => deserializeV8(Uint8Array.from(text, (unit) => unit.charCodeAt(0)));
  assertThrows(() => decode("\xff\x0foA\0$\0\0T{\x01"), V8ValueError);
  assertThrows(() => decode('\xff\x0fA\0"\x06lengthT$\x01\0'), V8ValueError);
});

Deno.test("strings are decoded code unit for code unit", () => {
  const latin1 = String.fromCharCode(...Array(256).keys());
  for (const text of [latin1, "\ufeff€", "\ud83d alone"]) {
    assertEquals(deserializeV8(serialize(text)), text);
  }
});

Deno.test("keys in the encoding of Deno's client are decoded", () => {
  // ["a", 1, 300n, -1n, true, bytes 00]
  const encoded = [
    ...[2, 0x61, 0, 0x21, 0xbf, 0xf0, 0, 0, 0, 0, 0, 0],
    ...[0x16, 1, 44, 0x13, 0xfe, 0x27, 1, 0, 0xff, 0],
  ];
  const parts = ["a", 1, 300n, -1n, true, new Uint8Array([0])];
  assertEquals(decodeKeyParts(new Uint8Array(encoded)), parts);
  const stored = new Uint8Array([...new TextEncoder().encode("{deno/shop}:"), ...encoded]);
  assertEquals(parseDenoKvKey(stored), { database: "shop", parts });
  assertEquals(parseDenoKvKey("{deno/shop}!"), undefined);
  assertEquals(parseDenoKvKey("user/7"), undefined);
  assertEquals(decodeKeyParts(new Uint8Array([2, 0x61])), undefined);
});
