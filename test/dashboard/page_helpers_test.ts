// Tests the dashboard's pure helpers (rates, quantiles and formatting), and that the committed
// bundle matches its sources.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { dashboardScript, SCRIPT_PATH } from "../../scripts/build_dashboard.ts";
import { latin1OfMembers } from "../../src/client/encoding/key.ts";
import { detectFormat, hexDump, keyTarget, prettyJson } from "../../src/dashboard/page/values.ts";
import { tabulateCollection } from "../../src/dashboard/page/collection_table.ts";
import { MetricsHistory, quantileMs } from "../../src/dashboard/page/metrics_history.ts";
import { bytes, duration, latency, list, short } from "../../src/dashboard/format.ts";
import { parseRecord } from "../../src/dashboard/page/read_key.ts";
import { latin1FromBytes, utf8Bytes } from "../../src/base/bytes.ts";
import { recordJson } from "../../src/http/value_format.ts";
import { member, workOf } from "./views.ts";
import { testSeed } from "../support/seed.ts";

Deno.test("src/dashboard/bundle.generated.ts matches the output of deno task build:dashboard", async () => {
  const served = Deno.readTextFileSync(new URL(`../../${SCRIPT_PATH}`, import.meta.url));
  assert(served === await dashboardScript(), "run deno task build:dashboard");
});

Deno.test("WorkHistory computes rates over two seconds, across nodes and restarts", () => {
  const history = new MetricsHistory();
  const push = (atMs: number, a: number, b: number | undefined) =>
    history.push({
      atMs,
      members: [
        member("n1", { work: workOf(a) }),
        member("n2", { work: b === undefined ? undefined : workOf(b) }),
      ],
    });
  const rate = () => history.samples.at(-1)!.lines.put.perSecond;
  assertEquals(push(0, 1000, undefined), false, "a single view yields no rate");
  assertEquals(push(200, 1000, undefined), false, "too soon");
  push(1000, 1100, 500);
  assertEquals(rate(), 100, "a member without a baseline is ignored");
  push(2000, 1300, 600);
  assertEquals(rate(), 150);
  push(3000, 1300, 40);
  assertEquals(rate(), (200 + 40) / 2, "a restarted node counts from zero");
  push(1500, 5000, 40);
  push(2500, 5010, 40);
  assertEquals(rate(), 10, "a backward clock jump restarts the window");
});

Deno.test("quantileMs() interpolates linearly within a bucket", () => {
  const counts = new Array<number>(17).fill(0);
  assertEquals(quantileMs(counts, 0.5), undefined);
  counts[3] = 100; // 0.5 to 1 ms
  assertEquals(quantileMs(counts, 0.5), 0.75);
  counts[16] = 100;
  assertEquals(quantileMs(counts, 0.99), 10_000);
});

Deno.test("prettyJson() changes only whitespace", async () => {
  assertEquals(
    prettyJson('{"a":[1,{}],"a":12345678901234567890,"b":[]}'),
    '{\n  "a": [\n    1,\n    {}\n  ],\n  "a": 12345678901234567890,\n  "b": []\n}',
  );
  await fc.assert(
    fc.property(fc.json(), (json) => {
      const pretty = prettyJson(json);
      assertEquals(JSON.parse(pretty), JSON.parse(json));
      assertEquals(prettyJson(pretty), pretty);
    }),
    { seed: testSeed() },
  );
});

Deno.test("prettyJson() output is linear in the nesting depth", () => {
  const depth = 10_000;
  const pretty = prettyJson("[".repeat(depth) + "]".repeat(depth));
  assert(pretty.length < 250 * depth, `${pretty.length} characters`);
});

Deno.test("keyTarget() can address any key, and keys sort by their bytes", () => {
  assertEquals(keyTarget({ key: "a/b" }), "/key?key64=YS9i");
  assertEquals(keyTarget({ key64: "_w" }, { raw: "" }), "/key?key64=_w&raw");
  assertEquals(keyTarget({ key: "." }, { ttl: "5" }), "/key?key64=Lg&ttl=5");
  assert(latin1OfMembers({ key: "z" }) < latin1OfMembers({ key: "ü" }));
  assert(latin1OfMembers({ key: "ü" }) < latin1OfMembers({ key64: "_w" }));
});

Deno.test("a collection becomes a table, and a malformed one does not", () => {
  const rowsOf = (type, json) =>
    tabulateCollection(`application/x-redis-${type}+json`, JSON.parse(json))?.rows;
  assertEquals(rowsOf("hash", '{"__proto__":"<b>","a":"\\udcff💩"}'), [
    ["__proto__", "<b>"],
    ["a", "\\xff💩"],
  ]);
  assertEquals(rowsOf("list", '["a",""]'), [["0", "a"], ["1", ""]]);
  assertEquals(rowsOf("set", '["a"]'), [["a"]]);
  assertEquals(rowsOf("zset", '[["a",-1e999],["b",1.5]]'), [["a", "-inf"], ["b", "1.5"]]);
  assertEquals(rowsOf("stream", '{"entries":[["1-0",1,"x","y"]],"fields":[["z"],["a","b"]]}'), [
    ["1-0", "a: x\nb: y"],
  ]);
  for (const type of ["hash", "list", "set", "zset", "stream", "other"]) {
    for (const json of ["null", "7", '"ab"', "[7]", '{"a":{}}']) {
      assertEquals(rowsOf(type, json), undefined, `${type} ${json}`);
    }
  }
});

Deno.test("formOf() detects the value format, and hexDump() formats bytes", () => {
  assertEquals(detectFormat("application/json", "{}"), "json");
  assertEquals(detectFormat("application/ld+json; x=1", "{}"), "json");
  assertEquals(detectFormat("application/json", undefined), "bytes");
  assertEquals(detectFormat("application/octet-stream", "plain"), "text");
  assertEquals(detectFormat("application/octet-stream", "a\0"), "bytes");
  assertEquals(
    hexDump(new TextEncoder().encode("seventeen bytes..")),
    "000000  73 65 76 65 6e 74 65 65 6e 20 62 79 74 65 73 2e  seventeen bytes.\n" +
      "000010  2e" + " ".repeat(45) + "  .",
  );
});

Deno.test("numbers, sizes, durations and lists are formatted compactly", () => {
  assertEquals([0, 999, 12_345, 4_500_000].map(short), ["0", "999", "12.3k", "4.5M"]);
  assertEquals([512, 1500, 999_600, 72e9].map(bytes), [
    "512\u00a0B",
    "1.5\u00a0kB",
    "1.0\u00a0MB",
    "72.0\u00a0GB",
  ]);
  assertEquals([850, 4_000, 125_000, 720_000, 11_520_000, 86_400_000].map(duration), [
    "850\u00a0ms",
    "4\u00a0s",
    "2\u00a0min 5\u00a0s",
    "12\u00a0min",
    "3\u00a0h 12\u00a0min",
    "1\u00a0day",
  ]);
  assertEquals([0.0504, 12.3, 1234].map(latency), ["0.05\u00a0ms", "12\u00a0ms", "1.2\u00a0s"]);
  assertEquals(list(["a", "b", "c", "d", "e", "f"]), "a, b, c and 3 more");
});

Deno.test("the viewer recovers a value's exact bytes from its record", () => {
  const tricky = ',"value":1,"revision":2';
  const values = [
    ["application/json", ' {"id": 12345678901234567890,"value":1.0,"revision":"é"}\n'],
    ["application/ld+json; a=b", '"text"'],
    [`text/plain; a=${tricky}`, `\ufeffgrüß ${tricky}`],
    ["text/plain", ""],
    ["application/json-seq", "\x1e1"],
    ["application/octet-stream", "\0\x01"],
  ];
  for (const [contentType, text] of values) {
    const value = latin1FromBytes(utf8Bytes(text));
    const json = recordJson({ key: tricky, value, contentType, revision: 7, createRevision: 3 });
    const { bytes, record } = parseRecord(json, false);
    assertEquals([bytes, record.revision, record.key], [utf8Bytes(text), 7, tricky]);
  }
});
