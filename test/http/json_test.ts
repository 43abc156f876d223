// Differential tests of the incremental JSON scanner against `JSON.parse`, and tests of the early
// rejection of oversized bodies.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { DOCUMENT_LIST_MAX, JSON_DEPTH_MAX } from "../../src/base/limits.ts";
import { checkJson, parseDocument } from "../../src/http/json/document.ts";
import { JsonFault, JsonScan } from "../../src/base/json_scan.ts";
import { RequestError } from "../../src/http/problem.ts";
import { TimeSlices } from "../../src/node/api/time_slices.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { scale } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";
import { Api, assertProblem } from "./harness.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

const SEED = testSeed();
const VALUE_MAX = 1024 * 1024;

function bytesOf(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Reports whether the scanner accepts `text` in steps of `lengthBytes`. */
function scanAccepts(text: string, lengthBytes: number): boolean {
  const scan = new JsonScan(bytesOf(text), JSON_DEPTH_MAX);
  try {
    while (!scan.step(lengthBytes));
    return true;
  } catch (error) {
    assert(error instanceof JsonFault);
    return false;
  }
}

const PIECES = [
  ...'[]{},:"\\ \n\t0123.-+eE',
  ...["true", "false", "null", "nul", '"a"', '"\\u00e9"', '"\\u00g0"', '"\\n"', '"\\x"', '"é😀"'],
  ...[
    "0",
    "-0",
    "01",
    "1.5",
    "1.",
    ".5",
    "1e9",
    "1e",
    "-",
    "{}",
    "[]",
    '{"a":1}',
    "[1,2]",
    "\u0001",
  ],
];

/** Generates random JSON with up to two random mutations. */
function randomText(random: SeededRandom): string {
  const value = (depth: number): unknown => {
    const kind = random.int(depth > 4 ? 4 : 6);
    if (kind === 0) return random.pick([0, -1, 1.5, 1e300, 123456789]);
    if (kind === 1) return random.pick(["", 'a"b\\c', "é😀", "\u0000\n", "x".repeat(20)]);
    if (kind < 4) return random.pick([true, false, null]);
    const count = random.int(5);
    const list = Array.from({ length: count }, () => value(depth + 1));
    return kind === 4 ? list : Object.fromEntries(list.map((one, i) => [`m${i}`, one]));
  };
  let text = JSON.stringify(value(0), null, random.pick([0, 1]));
  for (let changes = random.int(3); changes > 0; changes--) {
    const at = random.int(text.length + 1);
    text = text.slice(0, at) + random.pick(PIECES) + text.slice(at + random.int(2));
  }
  return text;
}

Deno.test("the scanner accepts the same input as JSON.parse, at any step size", () => {
  const random = new SeededRandom(SEED);
  let accepted = 0;
  const texts = [
    ...PIECES,
    "",
    " ",
    ...Array.from({ length: scale(4000, 20_000) }, () => randomText(random)),
  ];
  for (const text of texts) {
    const expected = isJson(text);
    if (expected) accepted++;
    assertEquals(scanAccepts(text, 1 + random.int(40)), expected, JSON.stringify(text));
  }
  assert(
    accepted > texts.length / 4 && accepted < texts.length * 3 / 4,
    `${accepted} of ${texts.length}`,
  );
});

Deno.test("a large body parses to the same value while yielding to the event loop", async () => {
  const clock = new VirtualClock({ stepMs: 10, runsDeferred: true });
  const operations = Array.from({ length: 900 }, (_, i) => {
    return { op: "put", key: `k${i}`, json: { i, text: "é😀\\".repeat(20), list: [[], {}, [i]] } };
  });
  const document = {
    "if": [],
    operations,
    "other": { list: [1, 2] },
    "__proto__x": [null, "a,b]"],
  };
  for (const space of [0, 2]) {
    const body = bytesOf(JSON.stringify(document, null, space));
    clock.deferCount = 0;
    assertEquals(await parseDocument(body, VALUE_MAX, new TimeSlices(clock)), document);
    assert(clock.deferCount >= 900, `${clock.deferCount} rests`);
  }
});

Deno.test("a body with an invalid shape is rejected before it is parsed", async () => {
  const padding = " ".repeat(40_000);
  const member = (count: number) => Array.from({ length: count }, (_, i) => `"m${i}":0`).join();
  const rejected: [string, string][] = [
    [`{"then":[${"0,".repeat(DOCUMENT_LIST_MAX)}0]}`, "invalid-body"],
    [`{"then":[{${member(5000)}}]}`, "invalid-body"],
    [`{${member(20_000)}}`, "invalid-body"],
    [`[0]`, "invalid-body"],
    [`{"then":[${"[".repeat(600)}${"]".repeat(600)}]}`, "invalid-json"],
    [`{"then":[1,]}`, "invalid-json"],
    [`{"then":[1}`, "invalid-json"],
    [`{"then":["${"x".repeat(7 * VALUE_MAX)}"]}`, "value-too-large"],
  ];
  for (const [text, code] of rejected) {
    const parsing = parseDocument(
      bytesOf(text + padding),
      VALUE_MAX,
      new TimeSlices(new VirtualClock({ stepMs: 10, runsDeferred: true })),
    );
    const error = await assertRejects(() => parsing, RequestError);
    assertEquals(error.code, code, text.slice(0, 40));
  }
});

Deno.test("JSON is accepted up to the depth limit and rejected beyond it", async () => {
  const api = new Api();
  const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth);
  const headers = { "content-type": "application/json" };
  const put = (depth: number, padding = "") => api.put("/key/a", nested(depth) + padding, headers);
  assertEquals((await put(JSON_DEPTH_MAX)).status, 201);
  assertProblem(await put(JSON_DEPTH_MAX + 1), "invalid-json", "deep");
  assertProblem(await put(100_000), "invalid-json", "deep");
  assertEquals((await put(JSON_DEPTH_MAX, " ".repeat(100_000))).status, 200);
  for (const path of ["/txn", "/batch"]) {
    const name = path === "/txn" ? "then" : "operations";
    const body = `{"${name}":[{"op":"put","key":"a","json":${nested(100_000)}}]}`;
    assertProblem(await api.call("POST", path, { body, headers }), "invalid-json", "deep");
  }
  assertThrows(() => checkJson(bytesOf(nested(600))), RequestError);
});
