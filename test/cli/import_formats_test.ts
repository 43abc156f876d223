// Tests that `kv import` reads CSV, JSON objects, etcd and Consul exports, and that it rejects
// ambiguous or damaged input with the cause.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { parse } from "csv-parse/sync";
import { Buffer } from "node:buffer";
import { fileURLToPath } from "node:url";
import { lockFlag } from "../../scripts/support/lock_file.ts";
import { readRows } from "../../src/cli/import/csv_rows.ts";
import { readDocument, sniffNdjson } from "../../src/cli/import/formats.ts";
import { readTextFile } from "../../src/cli/input.ts";
import { watchFiles } from "../../src/platform/deno/mod.ts";
import { largeTest } from "../support/scale.ts";
import { LoopbackCluster, seen } from "./backup/loopback_cluster.ts";
import { randomFrom } from "./backup/support.ts";
import { run } from "./terminal.ts";

const streamOf = (input) => new Blob([input]).stream();
const base64 = (text) => Buffer.from(text, "latin1").toString("base64");
const etcd = (kvs, rest = {}) =>
  JSON.stringify({ header: { cluster_id: 1, revision: 9 }, kvs, count: kvs.length, ...rest });

async function read(input, options = {}) {
  const { isNdjson, stream } = await sniffNdjson(streamOf(input));
  assertEquals(isNdjson, false);
  const { records: list, warnings, losses = [] } = await readDocument(stream, options);
  const records = [...list()];
  const text = (one) => typeof one === "string" ? one : Buffer.from(one).toString("latin1");
  const pairs = records.map(({ key, value }) => [text(key), text(value)]);
  return { pairs, records, warnings: warnings.join("\n"), losses: losses.join("\n") };
}

Deno.test("CSV is read with any common delimiter, line ending, encoding and column order", async () => {
  const plain = 'key,value\na,007\nb,"x,;\r\n""é"""\nc,\n';
  const files = [
    plain,
    `\ufeff${plain}`,
    Buffer.from(`\ufeff${plain}`, "utf16le"),
    'sep=;\r\n"Key";"Value"\r\na;007\r\n;\r\nb;"x,;\r\n""é"""\r\nc;',
    'Settings\n\nvalue\tkey\t\n007\ta\t\n"x,;\r\n""é"""\tb\t\n\tc\t\n',
    'key, value\ra, 007\rb, "x,;\r\n""é"""\rc, \r',
  ];
  for (const file of files) {
    assertEquals((await read(file)).pairs, [["a", "007"], ["b", 'x,;\r\n"é"'], ["c", ""]]);
  }
});

const ROWS = { key: "cat/{sku}", rowAsJson: true };

Deno.test("a table's rows become JSON objects of text, under keys from a template", async () => {
  const text = 'SKU,"Name, long",2,ttl,__proto__,\n007, Tea ,1.50,30,"a\n""b""",\n\n8,,,,,\n';
  const { pairs, records, warnings } = await read(text, ROWS);
  assertEquals(pairs, [
    [
      "cat/007",
      '{"SKU":"007","Name, long":" Tea ","2":"1.50","ttl":"30","__proto__":"a\\n\\"b\\""}',
    ],
    ["cat/8", '{"SKU":"8","Name, long":"","2":"","ttl":"","__proto__":""}'],
  ]);
  const [{ contentType, ttlMs }] = records;
  assertEquals([contentType, ttlMs, warnings], ["application/json", undefined, ""]);
  assertEquals((await read("sku\n1\n", ROWS)).pairs, [["cat/1", '{"sku":"1"}']]);
  assertEquals((await read("sku\ntotal\n1\n", ROWS)).pairs.length, 2);
  const tagged = await read("shop;sku;value;vat\na;1;x;7\n", { key: "{{{shop}}}:{sku}!" });
  assertEquals(tagged.pairs, [["{a}:1!", "x"]]);
  assertMatch(tagged.warnings, /ignored: vat.*--row-as-json/);
  assertEquals((await read("a,1\n", { key: "k/{2}", valueColumn: "1" })).pairs, [["k/1", "a"]]);
});

Deno.test("a table that would lose a cell or a row is refused with the cause", async () => {
  for (
    const [text, options, cause] of [
      ["Stock\nsku,name,price\n1,a,2\n", {}, /"sku", "name", "price".*\{sku\}' --row-as-json/],
      ["sku,name\n1,a\n", { key: "{sku}" }, /columns are "sku", "name"/],
      ["id,name\n1,a\n", ROWS, /column "sku": its columns are "id", "name"/],
      ['sku,name\n1,"a\nb"\n2,c\n1,d\n', ROWS, /^Line 2 and line 5 have the same key, cat\/1/],
      ["a,b,value\n1,23,x\n12,3,y\n", { key: "{a}{b}" }, /^Line 2 and line 3 .* key, 123/],
      ["sku,name\n,a\n", ROWS, /^Line 2: the key is empty in column "sku"/],
      ["sku,price\n1,2\nTotal,2\n,\n", ROWS, /^Line 3 looks like a row of totals/],
      ["sku,name,name\n1,a,b\n", ROWS, /"name" twice/],
      ["sku,,name\n1,a,b\n", ROWS, /^Line 2: column 2 has text, but no name/],
      ["sku,name\n1,a\nsku,name\n", ROWS, /^Line 3 repeats the header/],
      [`sku\n${"é".repeat(2047)}\n`, ROWS, /^Line 2: the key exceeds 4096 bytes/],
      ["sku\n1\n", { ...ROWS, key: "cat/" }, /names no column/],
      ["sku\n1\n", { ...ROWS, key: "cat/{sku" }, /unmatched \{/],
    ]
  ) assertMatch((await assertRejects(() => read(text, options))).message, cause);
});

Deno.test("keys with the same CRC-32 are not mistaken for one key", async () => {
  const { pairs } = await read("sku\nplumless\nbuckeroo\n", { ...ROWS, key: "{sku}" });
  assertEquals(pairs.length, 2);
});

Deno.test("rows are split as the CSV parser splits the whole text", () => {
  const random = randomFrom("CSV rows");
  const pieces = [...'aé ,,;\n\r\ufeff#\\"', "\r\n", ',"a,\r\n""",', '\n"",'];
  const attempt = (split) => {
    try {
      return split().filter((cells) => cells.join() !== "");
    } catch {
      return "invalid";
    }
  };
  const options = { record_delimiter: ["\r\n", "\n", "\r"], relax_column_count: true };
  for (let i = 0; i < 1000; i++) {
    const pick = () => pieces[Math.floor(random() * pieces.length)];
    const [text, isPadded] = [Array.from({ length: i % 21 }, pick).join(""), i % 2 === 0];
    const rows = () => [...readRows(text, 1, { delimiter: ",", isPadded })];
    assertEquals(
      attempt(() => rows().map(({ cells }) => cells)),
      attempt(() => parse(text, { ...options, trim: isPadded })),
      JSON.stringify(text),
    );
  }
});

Deno.test("CSV columns can be chosen by name or number, and ignored columns are named", async () => {
  const named = await read("id,note,mail,ttl\n7,x,a@b,30\n", {
    keyColumn: "id",
    valueColumn: "mail",
  });
  assertEquals([named.pairs, named.records[0].ttlMs], [[["7", "a@b"]], 30_000]);
  assertMatch(named.warnings, /ignored: note\./);
  const numbered = await read("{t}a;1\n{t}b;2\n", { keyColumn: "1", valueColumn: "2" });
  assertEquals(numbered.pairs, [["{t}a", "1"], ["{t}b", "2"]]);
});

Deno.test("a JSON object keeps strings as text and other values as their exact source", async () => {
  const { pairs, records } = await read(
    '\n{"s":"1", "n": 12345678901234567890,\n"__proto__":0, "__proto__":[1.0] }',
  );
  assertEquals(pairs, [["s", "1"], ["n", "12345678901234567890"], ["__proto__", "[1.0]"]]);
  assertEquals(records.map(({ contentType }) => contentType.includes("json")), [false, true, true]);
});

Deno.test("etcd and Consul exports keep their bytes, and name what is not kept", async () => {
  const fromEtcd = await read(
    etcd([
      { key: base64("\xff\0"), value: base64("\x80"), mod_revision: 2 },
      { key: base64("leased"), lease: 7587869753155676000 },
    ]),
    { leasedKeys: "keep" },
  );
  assertEquals(fromEtcd.pairs, [["\xff\0", "\x80"], ["leased", ""]]);
  const entries = [
    { key: "a/", flags: 0, value: "" },
    { key: "a/b", flags: 4, value: base64("x") },
  ];
  const fromConsul = await read(JSON.stringify(entries, null, "\t"));
  assertEquals(fromConsul.pairs, [["a/", ""], ["a/b", "x"]]);
  assertMatch(fromConsul.losses, /1 key is among those that had Consul flags.*: a\/b/);
});

Deno.test("the keys of a lease or a session are refused, unless they are to be skipped", async () => {
  const value = base64("n1");
  const inputs = [
    etcd([{ key: base64("a"), value }, { key: base64("leader"), value, lease: 7 }]),
    JSON.stringify([
      { Key: "a", Flags: 0, Value: value },
      { Key: "leader", Flags: 9, Value: value, Session: "4ca8e74b", LockIndex: 1 },
    ]),
  ];
  for (const input of inputs) {
    await assertRejects(() => read(input), Error, "leader. Pass --leased-keys");
    const { pairs, warnings, losses } = await read(input, { leasedKeys: "skip" });
    assertEquals([pairs, losses], [[["a", "n1"]], ""]);
    assertMatch(warnings, /were skipped: leader/);
  }
});

Deno.test("a table of DUMP payloads is refused, whichever columns are named", async () => {
  const row = `6b;00c02a0b00${"5e".repeat(8)};-1`;
  const columns = { keyColumn: "1", valueColumn: "2" };
  for (const [input, options] of [[row, {}], [row, columns], [`key;value;pttl\n${row}`, {}]]) {
    await assertRejects(() => read(input, options), Error, "DUMP payloads in hexadecimal");
  }
  assertEquals((await read(row, { ...columns, format: "csv" })).pairs.length, 1);
  assertEquals((await read(`key,value\nsum,${"0a".repeat(32)}`)).pairs.length, 1);
});

largeTest("CSV rows and line numbers are right across the chunks of a large file", async () => {
  const pairs = Array.from({ length: 9000 }, (_, i) => [`k${i}`, `a\r\n"${i}",\n`]);
  const rows = pairs.map(([key, value]) => `${key},"${value.replaceAll('"', '""')}"\r\n`);
  const file = `key,value\r\n${rows.join("")}`;
  assertEquals((await read(file)).pairs, pairs);
  assertMatch((await assertRejects(() => read(`${file}a,b,c`))).message, /^Line 27002: expected/);
});

largeTest("a document needs a heap of a few times its size", async () => {
  const rows = Array.from({ length: 300_000 }, (_, i) => `k${i},1\n`);
  const file = Deno.makeTempFileSync();
  Deno.writeTextFileSync(file, `key,value\n${rows.join("")}a,b,c\n`);
  const main = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
  const args = [
    "run",
    lockFlag(),
    "-A",
    "--v8-flags=--max-old-space-size=48",
    main,
    "import",
    file,
  ];
  const { stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
  Deno.removeSync(file);
  assertMatch(new TextDecoder().decode(stderr), /Line 300002: expected 2 columns/);
});

largeTest("a value that the cluster rejects stops an import before its first write", async () => {
  await using target = new LoopbackCluster("target");
  const stdin = `key,value\na,1\nlarge,${"x".repeat(target.node.valueSizeBytesMax + 1)}\n`;
  const { code, err } = await run(["import", "-e", target.url], { stdin });
  assertEquals([code, seen(target).size], [1, 0]);
  assertMatch(err, /Line 3: .*exceeds/);
});

Deno.test("NDJSON is recognized in any field order, and another tool's fields are named", async () => {
  await using target = new LoopbackCluster("target");
  const stdin = '{"db":0,"key":"a","ttl":-1,"type":"string","value":"x"}\n'.repeat(2);
  const { err } = await run(["import", "-e", target.url], { stdin });
  assertMatch(err, /Line 1: unknown field "db".*import --redis/);
  assertEquals((await read('{"a":{"key":1,"value":2},"b":"key"}')).pairs.length, 2);
});

Deno.test("invalid or ambiguous input is rejected with its cause", async () => {
  const causes = [
    ["a,1\nb,2\n", /neither JSON nor CSV.*--key-column/],
    ['key,value\n"a\nb",1\nc,1,5\n', /Line 4: expected 2 columns, but found 3: quote/],
    ["key,value\na\n", /Line 2: expected 2 columns, but found 1/],
    ['key,value\na,"1\n', /Line 2: a quoted field is never closed/],
    ["key,value\n,1\n", /Line 2: the key is empty/],
    ["key,value\na,1\nkey,value\n", /Line 3 repeats the header/],
    ["key,value,value\na,1,2\n", /"value" twice/],
    ["key,value,ttl\na,1,1h\n", /Line 2: ttl must be/],
    [Buffer.from("key,value\na,é\n", "latin1"), /not valid UTF-8.*iconv/],
    ['```json\n{"a":1}\n```', /Markdown code fence/],
    ['// exported\n{"a":1}', /starts with a comment/],
    ['{"a":1,\n}', /comma after the last item/],
    ['{"a":1,', /not valid JSON/],
    ['{"a":1}\n{"a":2}\n', /NDJSON with the fields "a", but a line needs "key"/],
    ['{\n"a":1}\n{\n"a":2}\n', /one per line/],
    ["*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n", /Redis protocol/],
    ['SET a "1,2"\nSET b 2\n', /Redis commands/],
    ["VALKEY080\xfa", /Valkey RDB/],
    ["/app/a\n1\n/app/b\n2\n", /no delimiter.*-w json/],
    ["HOST=a,b\nPORT=80\n", /NAME=VALUE/],
    ["db:\n  hosts: [a, b]\n", /YAML/],
    ["-- MySQL dump 10.13\nINSERT INTO t VALUES (1,2);", /SQL/],
    ['{"action":"get","node":{"dir":true}}', /etcd's v2 API/],
    ['{"Items":[],"Count":0,"ScannedCount":0}', /DynamoDB/],
    ['{"apiVersion":"v1","kind":"Secret","metadata":{},"data":{}}', /Kubernetes/],
    ['{"header":{"cluster_id":1},"members":[]}', /"members" instead of keys/],
    ['{\n"key":"a",\n"value":"b"}', /--format json/],
    ['[{"key":"a","value":"eA=="}]', /jq -c '\.\[\]'/],
    ['[{"key":"a","flags":0,"value":"@"}]', /Entry 1: the value is not base64/],
    [etcd([{ key: "YQ==", value: "YQ==" }], { more: true, count: 5 }), /only 1 of 5 keys/],
    [etcd([{ key: "YQ==" }]), /--keys-only/],
    [new Uint8Array(4096), /binary file/],
    [Buffer.from("\x89PNG\r\n\x1a\n\0\0\0\rIHDR", "latin1"), /binary file/],
    [Buffer.from("\x7fELF\x02\x01\x01\0\0\0", "latin1"), /binary file/],
  ];
  for (const [input, cause] of causes) {
    assertMatch((await assertRejects(() => read(input))).message, cause);
  }
});

Deno.test("an ordinary object is imported although another tool uses its field names", async () => {
  const objects = [
    { node: "20.11", action: "deploy", retries: 3 },
    { action: "update", node: { name: "web-1" } },
    { Header: "Agenda", Events: ["lunch"] },
    { Items: [{ sku: "a" }], Count: 1, ScannedCount: 1 },
    { request_id: "r1", lease_id: "flat-7", data: { rent: 900 } },
    { apiVersion: "2", kind: "settings", metadata: { author: "me" } },
  ];
  for (const object of objects) {
    assertEquals((await read(JSON.stringify(object))).pairs.length, Object.keys(object).length);
  }
});

Deno.test("token files may have a byte order mark or be UTF-16", () => {
  const file = Deno.makeTempFileSync();
  const marked = () => Buffer.from("\ufeffsecret", "utf16le");
  try {
    for (const bytes of [Buffer.from("\ufeffsecret"), marked(), marked().swap16()]) {
      Deno.writeFileSync(file, bytes);
      assertEquals(readTextFile(file), "secret");
      using _ = stopIntervals();
      assertEquals(watchFiles([file], ([text]) => text, () => {}).current, "secret");
    }
  } finally {
    Deno.removeSync(file);
  }
});

/** Clears the intervals that are started in its scope, because `watchFiles` polls forever. */
function stopIntervals(): Disposable {
  const real = globalThis.setInterval;
  const timers = [];
  globalThis.setInterval = (...args) => timers[timers.push(real(...args)) - 1];
  return {
    [Symbol.dispose]() {
      globalThis.setInterval = real;
      timers.forEach(clearInterval);
    },
  };
}
