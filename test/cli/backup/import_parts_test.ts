// Tests `kv import` of collections in parts: resuming, `--if-absent` and expiry, against a fake node
// on loopback.

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { Kv } from "../../../src/client/client.ts";
import { largeTest } from "../../support/scale.ts";
import { run } from "../terminal.ts";
import { failureOf, FakeNode } from "../../http/fake_node.ts";
import { Folder, LoopbackCluster } from "./loopback_cluster.ts";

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
    assertEquals((await target.import([...LINES.slice(0, 2), "no line"], ...flags)).code, 1);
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
  assertEquals((await target.import([LINES[0], "no line"], "--if-absent")).code, 1);
  const { code, err } = await target.import(LINES, "--if-absent", "--resume");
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

largeTest("a resumed import counts only the complete keys since the last end line", async () => {
  const end = '{"done":true,"count":1}';
  const lines = [...LINES, end, parts("removed", "xy")[0], '{"key":"k","value":"v"}', end];
  for (let length = 1; length < lines.length; length++) {
    await using target = new Target();
    await target.import([...lines.slice(0, length), "no line"]);
    const { code, err } = await target.import(lines, "--resume");
    assertEquals([code, await target.list("removed")], [0, undefined], err);
    assertNotMatch(err, /The export had/);
  }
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
