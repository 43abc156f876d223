// Tests that `kv import` accepts hand-written and re-encoded input, and rejects invalid lines with
// a reason instead of misreading or dropping them.

import { assertEquals, assertMatch } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { run, type RunEnd, type RunInit } from "../terminal.ts";

const cluster = TestCluster.start({ nodes: 1, flags: ["--partitions", "4"] });
await cluster.ready();
const env = { PONTOON_ENDPOINTS: cluster.nodes[0].http };
const kv = (args: string[], init: RunInit = {}): Promise<RunEnd> => run(args, { env, ...init });
const get = async (key: string) => JSON.parse((await kv(["get", "-o", "json", key])).out);

Deno.test.afterAll(() => cluster[Symbol.asyncDispose]());

const GREETING = '{"key":"greeting","value":"héllo"}\n{"key":"n","value":12345678901234567890}\n';

function utf16(text: string, bigEndian: boolean): Uint8Array<ArrayBuffer> {
  const view = new DataView(new ArrayBuffer(text.length * 2));
  for (let i = 0; i < text.length; i++) view.setUint16(i * 2, text.charCodeAt(i), !bigEndian);
  return new Uint8Array(view.buffer);
}

Deno.test("the later of two lines with the same key wins, regardless of the lines between them", async () => {
  const line = (key: string, value: string) => JSON.stringify({ key, value });
  const neighbour = "x".repeat(300_000);
  const lines = Array.from({ length: 8 }, (_, i) => [
    line(`{t}${i}`, `old${neighbour}`),
    line(`{t}neighbour${i}`, neighbour),
  ]).flat();
  const others = Array.from({ length: 200 }, (_, i) => line(`{t}other${i}`, ""));
  const last = Array.from({ length: 8 }, (_, i) => line(`{t}${i}`, "new"));
  const end = await kv(["import"], { stdin: [...lines, ...others, ...last].join("\n") });
  assertEquals(end.code, 0, end.err);
  const values = await kv(["scan", "{t}", "-o", "raw", "--end", "{t}9"]);
  assertEquals(
    values.out,
    Array.from({ length: 8 }, (_, i) => `{t}${i}\tnew\n`).join(""),
  );
});

Deno.test("import reads UTF-8 and UTF-16 with any line ending", async () => {
  const utf8 = new TextEncoder().encode(GREETING);
  const files: Record<string, Uint8Array<ArrayBuffer>> = {
    "byte-order mark": new Uint8Array([0xef, 0xbb, 0xbf, ...utf8]),
    "UTF-16": utf16(`\ufeff${GREETING}`, false),
    "UTF-16, big-endian": utf16(`\ufeff${GREETING}`, true),
    "UTF-16 without a mark": utf16(GREETING, false),
    "CRLF": new TextEncoder().encode(GREETING.replaceAll("\n", "\r\n")),
    "CR": new TextEncoder().encode(GREETING.replaceAll("\n", "\r")),
  };
  for (const [name, stdin] of Object.entries(files)) {
    await kv(["del", "greeting", "n"]);
    const end = await kv(["import"], { stdin });
    assertEquals(end.code, 0, `${name}: ${end.err}`);
    assertEquals((await kv(["get", "greeting"])).out, "héllo", name);
    assertEquals((await kv(["get", "n"])).out, "12345678901234567890", name);
  }
});

Deno.test("import preserves the type of each value", async () => {
  const lines = [
    { key: "v/object", value: { a: [1, null] } },
    { key: "v/null", value: null, contentType: "application/json" },
    { key: "v/json", json: "123" },
    { key: "v/marked", value: '"123"', encoding: "json" },
    { key: "v/seconds", value: "x", ttl: 30 },
    { key: "v/for-ever", value: "x", ttlMs: null },
  ];
  const end = await kv(["import"], { stdin: lines.map((line) => JSON.stringify(line)).join("\n") });
  assertEquals(end.code, 0, end.err);
  assertEquals((await get("v/object")).value, { a: [1, null] });
  assertEquals((await get("v/null")).value, null);
  assertEquals((await get("v/json")).value, "123");
  assertEquals((await get("v/marked")).value, "123");
  assertEquals(Math.ceil((await get("v/seconds")).ttlMs / 10_000), 3);
  assertEquals((await get("v/for-ever")).ttlMs, undefined);
});

Deno.test("a string with a JSON content type is read as JSON text unless --json-strings value is given", async () => {
  const stdin = '{"key":"s","value":"123","contentType":"application/json"}\n';
  const text = await kv(["import"], { stdin });
  assertMatch(text.err, /Line 1: "value":"123" was read as JSON text.*--json-strings value/);
  assertEquals((await get("s")).value, 123);
  assertEquals((await kv(["import", "--json-strings", "value"], { stdin })).code, 0);
  assertEquals((await get("s")).value, "123");
  // The end line identifies an export of a released version, so there is no warning.
  const exported = await kv(["import"], { stdin: `${stdin}{"done":true,"count":1}\n` });
  assertMatch(exported.err, /^imported 1 key[^\n]*\n$/);
});

Deno.test("invalid input is rejected with its line number and the reason", async () => {
  const good = '{"key":"good","value":"x"}\n';
  const causes: [line: string | Uint8Array<ArrayBuffer>, cause: RegExp][] = [
    [
      '{"key":"a","value":"x","expires":30}',
      /Line 2: unknown field "expires"; expected key,/,
    ],
    ['{"key":"a","value":"x","ttl":"30"}', /Line 2: ttl must be a number: got "30"/],
    ['{"key":7,"value":"x"}', /Line 2: key must be a string: got 7/],
    ['{"value":"x"}', /Line 2: exactly one of key and key64 is required/],
    ['{"key":"a"}', /Line 2: exactly one of value and json is required/],
    ['{"key":"a","value":null}', /Line 2: value is null/],
    ['{"key":"a","value":"@","encoding":"base64"}', /Line 2: "@" is not base64/],
    ['{"key":"a","value":"ff","encoding":"hex"}', /Line 2: encoding must be base64 or json/],
    [
      '{"key":"a","value":"hello","contentType":"application/json"}',
      /Line 2: .*not JSON text/,
    ],
    ['{"key":"a","value":{},"contentType":"text/plain"}', /Line 2: .*contentType is text\/plain/],
    ['{"op":"delete","key":"a"}', /Line 2: unexpected field "op": use kv batch for such lines/],
    ['[{"key":"a","value":"x"}]', /Line 2: .*jq -c '\.\[\]'/],
    ['{\n"key":"a"', /Line 2: .*jq -c \. FILE/],
    ["{“key”:“a”}", /Line 2: .*straight quotes/],
    ['{"key":"","value":"x"}', /empty key/],
    [new Uint8Array([0x22, 0xe9, 0x22]), /Line 2: The text is not valid UTF-8.*iconv/],
  ];
  for (const [line, cause] of causes) {
    await kv(["del", "good"]);
    const stdin = new Uint8Array(await new Blob([good, line]).arrayBuffer());
    const end = await kv(["import"], { stdin });
    assertEquals(end.code === 0, false, `${line}`);
    assertMatch(end.err, cause);
  }
  const gzip = new Blob([good]).stream().pipeThrough(new CompressionStream("gzip"));
  const packed = new Uint8Array(await new Response(gzip).arrayBuffer());
  assertMatch((await kv(["import"], { stdin: packed })).err, /compressed with gzip: .*gunzip -c/);
});

Deno.test("lines before an invalid line are imported, and --resume continues after them", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-import-" });
  try {
    const file = `${dir}/lines`;
    const before = utf16('\ufeff{"key":"p/1","value":"x"}\n{"key":"p/2","value":"x"}\n', false);
    const write = (rest: string) =>
      Deno.writeFileSync(file, new Uint8Array([...before, ...utf16(rest, false)]));
    write("{oops}\n");
    const cut = await kv(["import", file]);
    assertMatch(cut.err, /continue with --resume\nkv: Line 3: /);
    assertEquals((await kv(["del", "p/1", "p/2", "-o", "raw"])).out, "2\n");
    write("{oops}\n");
    assertMatch((await kv(["import", "--resume", file])).err, /Line 3: /);
    write('{"key":"p/3","value":"x"}\n');
    assertEquals((await kv(["import", "--resume", file])).code, 0);
    assertEquals((await kv(["scan", "p/", "--keys-only", "-o", "raw"])).out, "p/3\n");
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("import detects other formats, and writes nothing from an invalid document", async () => {
  assertEquals((await kv(["import"], { stdin: "key,value\nf/csv,1\n" })).code, 0);
  const object = { stdin: '{"value":[2],"f/json":{"a":1}}' };
  assertMatch((await kv(["import"], object)).err, /pass --format json/);
  assertEquals((await kv(["import", "--format", "json"], object)).code, 0);
  assertEquals((await kv(["import"], { stdin: "key,value\nf/csv,2\noops\n" })).code, 1);
  assertEquals([(await get("f/csv")).value, (await get("f/json")).value], ["1", { a: 1 }]);
});
