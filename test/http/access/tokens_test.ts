// Tests the validation of the token file, and the cache of valid headers.

import { assertEquals, assertThrows } from "@std/assert";
import { TokenFileError, TokenTable } from "../../../src/http/access/tokens.ts";
import { assertRows, bytes, digest } from "../unit_fixtures.ts";

const ENTRY = { name: "ada", sha256: digest.sha256(bytes("secret")).toHex(), roles: ["read"] };
const parse = (...tokens) => TokenTable.parse(JSON.stringify({ tokens }));

Deno.test("a file must be a JSON object with an array of tokens", () => {
  assertThrows(() => TokenTable.parse("x"), TokenFileError, "not JSON: Unexpected token");
  for (const text of ["null", "7", "[]", '{"tokens":{}}']) {
    assertThrows(() => TokenTable.parse(text), TokenFileError, 'no "tokens" array');
  }
  for (const token of [null, "a", []]) {
    assertThrows(() => parse(ENTRY, token), TokenFileError, "token 2: must be an object");
  }
  assertThrows(() => parse(ENTRY, ENTRY), TokenFileError, "the same name");
});

Deno.test("each invalid field is named", () => {
  const invalid = {
    name: [7, "", "a b"],
    owner: [7, "", "a b"],
    sha256: [[ENTRY.sha256], "0"],
    roles: ["read", [], ["read", "root"]],
    prefixes: ["a", [], [""], ["a", 7]],
    requestsPerSecond: [0, "1"],
    concurrency: [-1, null],
  };
  for (const [field, values] of Object.entries(invalid)) {
    for (const value of values) {
      assertThrows(() => parse({ ...ENTRY, [field]: value }), TokenFileError, `1: ${field}: must`);
    }
  }
  assertThrows(() => parse({ ...ENTRY, role: "a" }), TokenFileError, 'unknown field "role"');
});

Deno.test("a principal has normalized names, and prefixes as bytes", () => {
  const limits = { requestsPerSecond: 0.5, concurrency: 2 };
  const table = parse({ ...ENTRY, name: "e\u0301", owner: "a\u0301", prefixes: ["é"], ...limits });
  assertEquals(table.find("Bearer secret", digest), {
    ...{ name: "é", owner: "á", roles: new Set(["read"]), ...limits },
    prefixes: ["\xc3\xa9", ...["lock", "election", "queue", "rate"].map((k) => `{${k}/%C3%A9`)],
  });
});

Deno.test("a token is found only under the Bearer scheme", () => {
  const empty = { ...ENTRY, name: "bob", sha256: digest.sha256(bytes("")).toHex() };
  return assertRows((header) => parse(ENTRY, empty).find(header, digest)?.name, [
    ["bearer  secret", "ada"],
    ["Bearer other", undefined],
    ["Basic secret", undefined],
    ["Bearer ", undefined],
  ]);
});

Deno.test("read-only prefixes need the role read and writable prefixes that do not cover them", () => {
  const entry = { ...ENTRY, roles: ["read", "write"], prefixes: ["a/"], readPrefixes: ["a", "é"] };
  parse(entry);
  for (
    const [change, message] of [
      ...["b", [], [""], [7]].map((
        readPrefixes,
      ) => [{ readPrefixes }, "must be a non-empty array"]),
      [{ prefixes: undefined }, 'needs "prefixes"'],
      [{ roles: ["write"] }, "needs the role read"],
      [{ readPrefixes: ["b", "a/x"] }, '"a/x" lies within a prefix that is writable'],
    ]
  ) assertThrows(() => parse({ ...entry, ...change }), TokenFileError, `readPrefixes: ${message}`);
});
