// Tests which accesses conflict with a set of claims.

import { assert, assertEquals } from "@std/assert";
import { Claims } from "../../../src/store/txn/claims.ts";
import { readOf, spanOf, writeOf } from "../builders.ts";
import { times } from "../../support/arrays.ts";

Deno.test("two accesses conflict if they overlap and either writes", () => {
  const rows = [
    [writeOf("b"), readOf("b"), true],
    [writeOf("b"), writeOf("b"), true],
    [readOf("b"), readOf("b"), false],
    [writeOf("b"), writeOf("c"), false],
    [spanOf("b", "d"), writeOf("a"), false],
    [spanOf("b", "d"), writeOf("b"), true],
    [spanOf("b", "d"), writeOf("c"), true],
    [spanOf("b", "d"), writeOf("d"), false],
    [spanOf("b", "d"), readOf("c"), false],
    [spanOf("b", "d", true), readOf("c"), true],
    [spanOf("b", "d", true), readOf("d"), false],
    [spanOf("b", undefined), writeOf("z"), true],
    [spanOf("b", "d"), spanOf("c", "e"), false],
    [spanOf("b", "d", true), spanOf("c", "e"), true],
    [spanOf("b", "d", true), spanOf("d", "e", true), false],
  ];
  for (const [a, b, conflicts] of rows) {
    const found = [new Claims([a]).blocks(b), new Claims([b]).blocksAny([readOf("0"), a])];
    assertEquals(found, [conflicts, conflicts], JSON.stringify([a, b]));
  }
});

Deno.test("a key stays claimed until each of its accesses is removed", () => {
  const accesses = [readOf("a"), readOf("a"), writeOf("b"), spanOf("x", "z")];
  const claims = new Claims([...accesses, writeOf("other")]);
  const observe = () => [claims.has("a"), claims.has("b"), claims.blocks(writeOf("y"))];
  assertEquals([[...claims.keys()], claims.has("x")], [["b", "other", "a"], false]);
  assertEquals(accesses.map((access) => (claims.remove([access]), observe())), [
    [true, true, true],
    [false, true, true],
    [false, false, true],
    [false, false, false],
  ]);
});

Deno.test("removing many accesses at once removes exactly those", () => {
  const many = [...times(20, (i) => writeOf(`${i}`)), readOf("r"), spanOf("x", "z")];
  for (const others of [[], [writeOf("other")]]) {
    const claims = new Claims([...many, ...others]);
    claims.remove(many);
    claims.add([writeOf("new")]);
    assertEquals([...claims.keys()], [...others.map(({ start }) => start), "new"]);
    assert(!claims.blocks(writeOf("y")));
  }
});
