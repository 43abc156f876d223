// Checks which values are rejected because JSON would lose their content.

import { assertEquals, assertThrows } from "@std/assert";
import { encodeJson } from "../../../src/client/encoding/strict_json.ts";

class Empty {
  method() {}
}

class Iterable {
  *[Symbol.iterator]() {}
}

const tagged = (tag, members) =>
  Object.assign(Object.create({ [Symbol.toStringTag]: tag }), members);

Deno.test("an encoding names the part that JSON would lose", () => {
  class Hidden {
    get secret() {
      return 1;
    }
  }
  const lossy = [
    [{ a: [0, NaN] }, 'NaN at "a.1"'],
    [[() => {}], 'a function at "0"'],
    [{ a: Symbol("s") }, 'Symbol(s) at "a"'],
    [new Hidden(), "an instance of Hidden:"],
    [Object.assign(new Error(), { code: 1 }), "an instance of Error:"],
  ] as const;
  for (const [value, part] of lossy) assertThrows(() => encodeJson(value), TypeError, part);
  const kept = [Object(1), null, new (class {})(), Object.assign(new Hidden(), { a: 1 })];
  assertEquals(encodeJson(kept, true), '[1,null,{},{"a":1}]');
  assertEquals(encodeJson(new Float32Array(0)), "{}");
});

Deno.test("a value without a JSON form is rejected", () => {
  for (const value of [undefined, () => {}, Symbol()]) {
    assertThrows(() => encodeJson(value), TypeError, `not JSON-serializable: got ${typeof value}`);
  }
});

Deno.test("a loss is rejected at any depth, also in the result of toJSON", () => {
  const views = [new DataView(new ArrayBuffer(1)), new ArrayBuffer(1), Float32Array.of(NaN)];
  const wrapped = { toJSON: () => ({ a: new Set([1]) }) };
  for (const part of [new Map(), new Iterable(), /a/, NaN, wrapped, ...views]) {
    for (const value of [part, [part], { a: { b: part } }]) {
      assertThrows(() => encodeJson(value), TypeError, "JSON would lose");
    }
  }
  const kept = [
    [{ a: Uint8Array.of(7) }, '{"a":{"0":7}}'],
    [Object.create({ inherited: NaN }), "{}"],
    [Object.assign(new Map(), { toJSON: () => ({}) }), "{}"],
    [new Empty(), "{}"],
    [Object.create(null), "{}"],
    [{ a: undefined }, "{}"],
    [[], "[]"],
    [null, "null"],
    ["", '""'],
  ];
  for (const [value, json] of kept) assertEquals(encodeJson(value), json);
  assertThrows(() => encodeJson({ a: Uint8Array.of(7) }, true), TypeError, "Uint8Array");
});

Deno.test("an object that only claims to have no bytes is not an empty typed array", () => {
  const value = Object.defineProperty(new Map([[1, 2]]), "byteLength", { value: 0 });
  assertThrows(() => encodeJson(value), TypeError, "an instance of Map");
});

Deno.test("members do not excuse an iterable, an error or a promise", () => {
  const withMember = (value) => Object.assign(value, { a: 1 });
  for (const value of [new Set(), new Error(), Promise.resolve()].map(withMember)) {
    assertThrows(
      () => encodeJson(value),
      TypeError,
      `instance of ${value.constructor.name}:`,
    );
  }
  const kept = [withMember(new Iterable()), tagged("Point", { a: 1 })];
  assertEquals(encodeJson(kept, true), '[{"a":1},{"a":1}]');
});

Deno.test("with strict, primitives, dates, methods and plain objects keep their JSON form", () => {
  const value = {
    primitives: [0, "a", true, undefined, Object("b"), Object(false)],
    date: new Date(0),
    plain: { *[Symbol.iterator]() {}, method() {} },
    inherited: Object.create(Object.create(null, { ["__proto__"]: { get: () => null } })),
    tagged: { [Symbol.toStringTag]: "Point" },
  };
  assertEquals(encodeJson(value, true), JSON.stringify(value));
});

Deno.test("a loss is reported with its path, and an anonymous instance by its type", () => {
  const lossy = [
    [-Infinity, "Cannot store -Infinity: JSON"],
    [{ ok: 1, a: { b: [[], [1, new Set()]] } }, 'an instance of Set at "a.b.1.1":'],
    [new (class extends Map {})(), "an instance of Map:"],
  ];
  for (const [value, part] of lossy) assertThrows(() => encodeJson(value, true), TypeError, part);
});
