// Golden-file test of the peer protocol. `peer_wire_golden.json` holds the bytes of every sample in
// `peer_wire_cases.ts`, grouped by the version whose encoders produced them. Released nodes send
// and expect these bytes, so add entries but never change one.

import { assert, assertEquals } from "@std/assert";
import { openRequest, tryDecode } from "../../../src/node/peer/peer_codec.ts";
import { isBroadcast } from "../../../src/node/routing/broadcast.ts";
import { escapeBytes, SAMPLES, unescapeBytes } from "./peer_wire_cases.ts";

const readText = (path: string) => Deno.readTextFileSync(new URL(path, import.meta.url));
const GOLDEN: Record<string, string> = Object.assign(
  {},
  ...Object.values(JSON.parse(readText("./peer_wire_golden.json"))),
);
const SCHEMA = readText("../../../src/node/peer/wire_types.ts");

/** Returns the recorded requests that also have a recorded response. */
function recordedRequests(isControl: boolean): Uint8Array[] {
  const names = Object.keys(GOLDEN);
  return names
    .filter((name) => name.endsWith(" request") && name.startsWith("control-") === isControl)
    .filter((name) => names.some((other) => other.startsWith(name.replace(/request$/, "response"))))
    .map((name) => unescapeBytes(GOLDEN[name]));
}

/** Returns the values that the schema lists for a discriminating property. */
function schemaLiterals(property: string): string[] {
  const literals = [...SCHEMA.matchAll(new RegExp(`${property}: "([^"]+)"`, "g"))];
  assert(literals.length > 0);
  return literals.map((match) => match[1]);
}

/** Copies the fields that `expected` has if `actual` is a record class with accessors. */
function toPlain(actual, expected) {
  if (typeof actual !== "object" || actual === null || actual instanceof Uint8Array) return actual;
  if (actual instanceof Map) return actual;
  if (Array.isArray(actual)) return actual.map((element, i) => toPlain(element, expected?.[i]));
  const isPlain = Object.getPrototypeOf(actual) === Object.prototype;
  const keys = Object.keys(isPlain ? actual : expected);
  return Object.fromEntries(keys.map((key) => [key, toPlain(actual[key], expected?.[key])]));
}

Deno.test("every peer message is encoded as its recorded bytes", async () => {
  const encoded: Record<string, string> = {};
  for (const [name, { encode }] of Object.entries(SAMPLES)) {
    encoded[name] = escapeBytes(await encode());
  }
  assertEquals(encoded, GOLDEN);
});

Deno.test("recorded peer messages decode to the values that they were made from", () => {
  for (const [name, { value, decode }] of Object.entries(SAMPLES)) {
    if (decode === undefined) continue;
    assertEquals(toPlain(decode(unescapeBytes(GOLDEN[name])), value), value, name);
  }
});

Deno.test("every peer request kind has a recorded request and response", () => {
  const accepted = Array.from({ length: 256 }, (_, kind) => Uint8Array.of(kind))
    .filter((request) => isBroadcast(request) || tryDecode(openRequest, request) !== undefined);
  const firstBytes = (requests: Uint8Array[]) => new Set(requests.map((request) => request[0]));
  assertEquals(firstBytes(recordedRequests(false)), firstBytes(accepted));
});

Deno.test("every control request kind has a recorded request and response", () => {
  const kinds = recordedRequests(true).map((bytes) =>
    JSON.parse(new TextDecoder().decode(bytes)).ask
  );
  assertEquals(new Set(kinds), new Set(schemaLiterals("ask")));
});

Deno.test("every kind of write result occurs in a recorded response", () => {
  const recorded = Object.values(GOLDEN).join();
  assertEquals(schemaLiterals("kind").filter((kind) => !recorded.includes(`"kind":"${kind}"`)), []);
});
