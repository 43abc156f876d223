// Tests `kv import` of collections in parts: resuming, `--if-absent`, truncation and expiry, against
// a fake node on loopback.

import { assertEquals, assertMatch } from "@std/assert";
import { Kv } from "../../../src/client/client.ts";
import { largeTest } from "../../support/scale.ts";
import { run } from "../terminal.ts";
import { failureOf, FakeNode } from "../../http/fake_node.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";

const contentType = "application/x-redis-list+json";

/** Returns the export lines of a list with one item in each part. */
function parts(key: string, items: string, fields = {}): string[] {
  return [...items].map((item, i) => {
    const place = { part: i + 1, more: i < items.length - 1 };
    const value = JSON.stringify([item]);
    return JSON.stringify({ key, value, encoding: "json", contentType, ...place, ...fields });
  });
}

class Target extends LoopbackCluster {
  readonly #folder = new Folder();
  readonly file = this.#folder.file("keys.ndjson");

  constructor() {
    super("target");
  }

  import(lines: readonly string[], ...flags: string[]) {
    Deno.writeTextFileSync(this.file, `${lines.join("\n")}\n`);
    return run(["import", this.file, "-e", this.url, ...flags]);
  }

  /** Rejects all reads of keys, like a token without the `read` role. */
  forbidReads(): void {
    this.node.read = () => Promise.resolve(failureOf("forbidden"));
  }

  /** Returns the concatenated items of a list, or undefined if it is absent. */
  async list(key: string): Promise<string | undefined> {
    this.node.read = FakeNode.prototype.read;
    const response = await fetch(`http://${this.url}/key/${key}?raw=true`);
    const document = await response.json();
    return response.ok ? document.join("") : undefined;
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    this.#folder[Symbol.dispose]();
    await super[Symbol.asyncDispose]();
  }
}

/** Calls `after` when a part has been written, until the result is disposed. */
function afterEachPart(after: () => unknown): Disposable {
  const { addItems } = Kv.prototype;
  Kv.prototype.addItems = async function (...args) {
    const result = await addItems.apply(this, args);
    await after();
    return result;
  };
  return { [Symbol.dispose]: () => void (Kv.prototype.addItems = addItems) };
}

const LINES = parts("list", "abc");

for (const flags of [[], ["--if-absent"]]) {
  Deno.test(`a resumed import restarts its partial collection, with flags [${flags}]`, async () => {
    await using target = new Target();
    {
      let count = 0;
      using _ = afterEachPart(() => ++count === 2 && Promise.reject(new Error("lost")));
      assertEquals((await target.import(LINES, ...flags)).code, 1);
    }
    assertEquals(await target.list("list"), "ab");
    const { code, err } = await target.import(LINES, "--resume", ...flags);
    assertEquals(code, 0, err);
    assertEquals(await target.list("list"), "abc");
  });
}

Deno.test("an import that starts over discards the earlier checkpoint before it writes", async () => {
  await using target = new Target();
  await target.import([...LINES, "no line"]);
  {
    using _ = afterEachPart(() => Promise.reject(new Error("lost")));
    assertMatch((await target.import(LINES)).err, /lost/);
  }
  assertEquals(await target.list("list"), "a");
  const { code, err } = await target.import(LINES, "--resume");
  assertEquals(code, 1);
  assertMatch(err, /Cannot resume/);
});

for (const written of [1, 2, 3]) {
  Deno.test(`a write-only token resumes after losing the response to part ${written}`, async () => {
    await using target = new Target();
    target.forbidReads();
    {
      let count = 0;
      using _ = afterEachPart(() => ++count === written && Promise.reject(new Error("lost")));
      assertMatch((await target.import(LINES, "--if-absent")).err, /lost/);
    }
    const { code, err } = await target.import(LINES, "--if-absent", "--resume");
    assertEquals(code, 0, err);
    assertEquals(await target.list("list"), "abc");
  });
}

Deno.test("a write-only token keeps an existing collection, and warns that it cannot check it", async () => {
  await using target = new Target();
  await target.import(parts("list", "xy"));
  target.forbidReads();
  const { code, err } = await target.import(LINES, "--if-absent");
  assertEquals(code, 0, err);
  assertMatch(err, /1 key .*may not read.*: list\n/);
  assertEquals(await target.list("list"), "xy");
});

Deno.test("a checkpoint of an earlier release names the collection to restart, once", async () => {
  await using target = new Target();
  await target.import(parts("list", "ax"));
  Deno.writeTextFileSync(`${target.file}.imported`, '{"endBytes":0,"count":0,"begun":"list"}');
  const lines = [...LINES, ...parts("list", "later")];
  assertEquals((await target.import(lines, "--if-absent", "--resume")).code, 0);
  assertEquals(await target.list("list"), "abc");
});

Deno.test("--if-absent neither extends nor deletes a collection that equals the first parts", async () => {
  await using target = new Target();
  await target.import(parts("list", "ab"));
  const { code, err } = await target.import(LINES, "--if-absent");
  assertEquals([code, await target.list("list")], [1, "ab"]);
  assertMatch(err, /1 key .*first pages.*: list\n/);
  // The input ends inside the collection.
  await target.import(LINES.slice(0, 2), "--if-absent");
  assertEquals(await target.list("list"), "ab");
});

Deno.test("a collection that lacks only an empty last part is complete", async () => {
  await using target = new Target();
  const lines = [...LINES.slice(0, 2), LINES[2].replace('\\"c\\"', "")];
  for (let i = 0; i < 2; i++) {
    const { code, err } = await target.import(lines, "--if-absent");
    assertEquals([code, await target.list("list")], [0, "ab"], err);
  }
});

Deno.test("a resumed import still fails for a partial collection before its checkpoint", async () => {
  await using target = new Target();
  await target.import(parts("list", "ab"));
  await target.import([...LINES, "no line"], "--if-absent");
  const { code, err } = await target.import([...LINES, '{"key":"k","value":"v"}'], "--resume");
  assertEquals(code, 1);
  assertMatch(err, /1 key .*first pages.*: list\n/);
});

/** The lines of an export with two plain keys around a list. */
const EXPORT = [
  '{"key":"a","value":"v","revision":1}',
  ...parts("list", "abc", { revision: 2 }),
  '{"key":"z","value":"v","revision":3}',
  '{"done":true,"count":3,"oneMoment":true}',
];

largeTest("a file that is not a whole export is refused before the first write", async () => {
  await using target = new Target();
  const torn = [...EXPORT.slice(0, 4), EXPORT[4].slice(0, 9)];
  const inconsistent = EXPORT.with(-1, EXPORT.at(-1).replace(":true}", ":false}"));
  const truncated = EXPORT.map((_, length) => EXPORT.slice(0, length));
  for (const lines of [...truncated, torn, inconsistent, EXPORT.slice(1), [EXPORT[0], ...EXPORT]]) {
    const { code, err } = await target.import(lines);
    assertEquals([code, seen(target).size], [1, 0], err);
    assertMatch(err, /--allow-incomplete/);
  }
  assertEquals((await target.import(EXPORT.slice(1), "--allow-incomplete")).code, 0);
  assertEquals([...seen(target).keys()].sort(), ["list", "z"]);
  const extended = EXPORT.toSpliced(1, 0, '{"key":"own","value":"v"}');
  assertEquals((await target.import([...extended, ...EXPORT])).code, 0);
});

Deno.test("an input that ends within a collection leaves the cluster's copy intact", async () => {
  await using target = new Target();
  const pipe = (lines) => run(["import", "-e", target.url], { stdin: lines.join("\n") });
  assertEquals((await pipe(parts("list", "xy"))).code, 0);
  const cut = EXPORT.slice(0, 3);
  const codes = [
    await pipe(EXPORT.slice(0, 1)),
    await pipe(cut),
    await pipe([...cut, EXPORT[3].slice(0, 20)]),
    await target.import([...cut, "no line", EXPORT[3]]),
    await target.import(cut, "--allow-incomplete"),
  ].map(({ code }) => code);
  assertEquals([codes, await target.list("list")], [[1, 1, 1, 1, 0], "xy"]);
  assertEquals([(await pipe(EXPORT)).code, await target.list("list")], [0, "abc"]);
});

Deno.test("an import leaves out what has expired, unless the TTLs are to resume", async () => {
  await using target = new Target();
  const expiry = (leftMs) => ({ ttlMs: 7_200_000, expiresAt: Date.now() + leftMs });
  const line = (key, leftMs) => JSON.stringify({ key, value: "v", revision: 1, ...expiry(leftMs) });
  const lines = [
    line("old", -1),
    line("new", 3_600_000),
    ...parts("list", "ab", expiry(-1)),
    '{"done":true}',
  ];
  const readHours = () =>
    Object.fromEntries(
      [...seen(target)].map(([key, { ttlMs }]) => [key, Math.round(ttlMs / 3_600_000)]),
    );
  const { code, err } = await target.import(lines);
  assertEquals([code, readHours()], [0, { new: 1 }]);
  assertMatch(err, /left out 2 keys .* --expiry restore-point/);
  await target.import(lines, "--expiry", "restore-point");
  assertEquals(readHours(), { old: 2, new: 2, list: 2 });
  assertMatch(
    (await target.import(['{"key":"a","value":"v","expiresAt":1900000000}'])).err,
    /milliseconds/,
  );
});

Deno.test("a key that follows its own unfinished collection is kept", async () => {
  await using target = new Target();
  const short = JSON.stringify({ key: "list", value: '["z"]', encoding: "json", contentType });
  assertEquals((await target.import([LINES[0], short, ...parts("other", "xy")])).code, 0);
  assertEquals([await target.list("list"), await target.list("other")], ["z", "xy"]);
});

Deno.test("a collection that disappears between parts is a conflict unless its TTL has elapsed", async () => {
  for (const [ttlMs, expected] of [[1000, 0], [3_600_000, 4]]) {
    await using target = new Target();
    using _ = afterEachPart(() => run(["del", "list", "-e", target.url]));
    const { code, err } = await target.import(parts("list", "abc", { ttlMs }));
    assertEquals(code, expected, err);
    assertEquals(await target.list("list"), undefined);
  }
});
