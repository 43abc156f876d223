// Checks the conversions of keys between their API, URL and JSON forms.

import { assertEquals, assertThrows } from "@std/assert";
import {
  boundParameter,
  decodeKeyFields,
  encodeKeyFields,
  keyBytes,
  keyOfLatin1,
  keyTarget,
  latin1OfBound,
  latin1OfKey,
  latin1OfMembers,
  proxySafeTarget,
  withQuery,
} from "../../../src/client/encoding/key.ts";

Deno.test("a key has 1 to 4096 bytes, and a range bound may also be empty", () => {
  assertEquals([latin1OfKey("é".repeat(2048)).length, latin1OfBound("")], [4096, ""]);
  assertThrows(() => latin1OfKey(`${"é".repeat(2048)}x`), TypeError, "4097 bytes");
  for (const key of ["", new Uint8Array()]) {
    assertThrows(() => latin1OfKey(key), TypeError, "empty");
  }
});

Deno.test("a key is a well-formed string or a Uint8Array", () => {
  assertEquals([keyBytes("é"), latin1OfKey(Uint8Array.of(255))], [Uint8Array.of(195, 169), "\xff"]);
  assertThrows(() => latin1OfKey("\ud800"), TypeError, "lone surrogate");
  for (const key of [1, [97], Int8Array.of(97)]) {
    assertThrows(() => latin1OfKey(key), TypeError, "neither string nor Uint8Array");
  }
});

Deno.test("a key is returned as a string if it is UTF-8, with its byte order mark", () => {
  const keys = ["a", "\xc3\xa9", "\xef\xbb\xbfa", "\xc3"].map(keyOfLatin1);
  assertEquals(keys, ["a", "é", "\ufeffa", Uint8Array.of(195)]);
});

Deno.test("a key goes into the query if a path cannot represent it", () => {
  const cases = [
    ["a-_~", "/key/a-_~/ttl"],
    ["a/b c", "/key/a%2Fb%20c/ttl"],
    ["\xc3\xa9", "/key/%C3%A9/ttl"],
    ["...", "/key/.../ttl"],
    [".", "/key/ttl?key64=Lg"],
    ["..", "/key/ttl?key64=Li4"],
    ["\xff", "/key/ttl?key64=_w"],
  ];
  for (const [latin1, target] of cases) assertEquals(keyTarget(latin1, "/ttl"), target);
});

Deno.test("only a key with percent escapes is moved out of a proxy's reach", () => {
  assertEquals(proxySafeTarget("/key/%C3%A9"), "/key?key64=w6k");
  assertEquals(proxySafeTarget("/key/a%2Fb/items?ttl=1"), "/key/items?key64=YS9i&ttl=1");
  for (const target of ["/key/a?after=%2F", "/keys?prefix=%2F", "/key?key64=_w"]) {
    assertEquals(proxySafeTarget(target), target);
  }
});

Deno.test("JSON fields and range parameters use base64url only for bytes that are not UTF-8", () => {
  const cases = [
    ["\xc3\xa9", "é", { key: "é" }, ["end", "é"]],
    ["\xff", Uint8Array.of(255), { key64: "_w" }, ["end64", "_w"]],
  ];
  for (const [latin1, key, fields, parameter] of cases) {
    assertEquals([encodeKeyFields(latin1), boundParameter("end", latin1)], [fields, parameter]);
    assertEquals([decodeKeyFields(fields), latin1OfMembers(fields)], [key, latin1]);
  }
  assertEquals(latin1OfMembers({}), "");
});

Deno.test("a query skips undefined values, keeps empty ones and extends an existing query", () => {
  const parameters = [["a", undefined], ["b", ""], ["c", "&="]];
  assertEquals(withQuery("/k", parameters), "/k?b=&c=%26%3D");
  assertEquals(withQuery("/k?x=1", parameters), "/k?x=1&b=&c=%26%3D");
});
