// Tests `kv export`, `kv import`, `kv scan` and `kv get` on collections that exceed the value size
// limit, against fake nodes on loopback.

import { assert, assertEquals, assertMatch, equal } from "@std/assert";
import { run } from "../terminal.ts";
import { PARTITION } from "../../http/fake_node.ts";
import { Folder, LoopbackCluster } from "./loopback_cluster.ts";

async function kv(cluster: LoopbackCluster, ...args: string[]) {
  const end = await run([...args, "-e", cluster.url]);
  assertEquals(end.code, 0, end.err);
  return end;
}

const TEXT = "x".repeat(200);

/** Creates a hash, a list and a sorted set with 7,000 items each. */
async function fill(cluster: LoopbackCluster): Promise<void> {
  const numbers = Array.from({ length: 7000 }, (_, i) => i);
  const structures = {
    hash: (some: number[]) => Object.fromEntries(some.map((i) => [`field ${i}`, TEXT + i])),
    list: (some: number[]) => some.map((i) => TEXT + i),
    zset: (some: number[]) => some.map((i) => [TEXT + i, i % 100]),
  };
  for (const [kind, documentOf] of Object.entries(structures)) {
    for (let at = 0; at < numbers.length; at += 1000) {
      const url = `http://${cluster.url}/key/${kind}/items?ttl=1000`;
      const now = cluster.node.store.get(kind)?.revision;
      const response = await fetch(now === undefined ? url : url.replace("?ttl=1000", ""), {
        method: "POST",
        headers: {
          "content-type": `application/x-redis-${kind}+json`,
          ...(now === undefined ? { "if-none-match": "*" } : { "if-match": `"${now}"` }),
        },
        body: JSON.stringify(documentOf(numbers.slice(at, at + 1000))),
      });
      assertEquals(Math.floor(response.status / 100), 2, await response.text());
    }
  }
}

/** Returns the stored items of each collection, in order. */
function itemsOf(cluster: LoopbackCluster): Record<string, string[]> {
  const store = cluster.node.stores.get(PARTITION)!;
  return Object.fromEntries(["hash", "list", "zset"].map((key) => {
    const items: string[] = [];
    for (const list of store.lists(key) ?? []) {
      list?.walk(0, ({ bytes, at, end }) => {
        items.push(new TextDecoder("latin1").decode(bytes.subarray(at, end)));
        return true;
      });
    }
    return [key, items];
  }));
}

/** Runs an import with `--if-absent`, which fails after the first part of the collection `key`. */
async function interruptAt(cluster: LoopbackCluster, key: string, args: string[], stdin = "") {
  cluster.cut = (path) =>
    path.includes("/items") && cluster.node.store.get(key) !== undefined ? "refuse" : undefined;
  const { err } = await run(["import", "--if-absent", ...args, "-e", cluster.url], { stdin });
  assertMatch(err, new RegExp(`Line \\d+, ${key}: `));
  cluster.cut = () => undefined;
}

Deno.test("large collections are exported and imported in parts, and an interrupted import resumes", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await fill(source);
  await fetch(`http://${source.url}/key/short`, { method: "PUT", body: "1" });
  const file = folder.file("all.ndjson");
  await kv(source, "export", file);
  const lines = Deno.readTextFileSync(file).trim().split("\n");
  const parts = lines.map((line) => JSON.parse(line).part);
  assertEquals(parts.filter((part) => part === 1).length, 3);
  assertEquals(JSON.parse(lines.at(-1)!).count, 4);

  const expected = itemsOf(source);
  await using target = new LoopbackCluster("target");
  assertMatch((await kv(target, "import", file)).err, /imported 4 keys/);
  assertEquals(itemsOf(target), expected);
  assertEquals(target.node.store.get("hash")?.expiresAtMs !== undefined, true);
  // A repeated import is idempotent, and `--if-absent` skips existing keys.
  await kv(target, "import", file);
  assertEquals(itemsOf(target), expected);
  assertMatch((await kv(target, "import", "--if-absent", file)).err, /4 keys already existed/);

  // Interrupt the import in the middle of the list.
  await using other = new LoopbackCluster("other");
  await interruptAt(other, "list", [file]);
  await kv(other, "import", "--if-absent", "--resume", file);
  assertEquals(itemsOf(other), expected);
});

Deno.test("a repeated import with --if-absent names partial collections, and changes no existing key", async () => {
  await using source = new LoopbackCluster("source");
  await fill(source);
  const whole = (await kv(source, "export")).out;
  const lines = whole.trim().split("\n");
  await using target = new LoopbackCluster("target");
  const importText = (stdin: string) => run(["import", "--if-absent", "-e", target.url], { stdin });

  // Standard input has no checkpoint. Each run stops inside the next collection.
  for (const key of ["hash", "list", "zset"]) await interruptAt(target, key, [], whole);
  const partial = itemsOf(target);
  const refused = await importText(whole);
  assertEquals(refused.code, 1);
  assertMatch(refused.err, /3 keys .*first pages.*: hash, list, zset\n.*import is incomplete/);
  assert(equal(itemsOf(target), partial), "an existing collection was changed");

  for (const key of Object.keys(partial)) await kv(target, "del", key);
  assertEquals((await importText(whole)).code, 0);
  assert(equal(itemsOf(target), itemsOf(source)), "the target differs from the source");
  const repeated = await importText(whole);
  assertEquals(repeated.code, 0);
  assertMatch(repeated.err, /3 keys already existed and were skipped\n$/);

  // The hash is a string, and the list has other items. Only the list may be a partial copy.
  await kv(target, "put", "hash", "own");
  const before = itemsOf(target);
  const edit = (line) => JSON.parse(line).key === "list" ? line.replace("x3000", "changed") : line;
  const changed = await importText(lines.map(edit).join("\n"));
  assertEquals(changed.code, 0);
  assertMatch(changed.err, /3 keys already existed.*\n.*1 key .*other items.*: list\n$/);
  assertEquals(itemsOf(target), before);
});

Deno.test("scan shows a placeholder for a large collection, and get suggests --items", async () => {
  await using cluster = new LoopbackCluster("source");
  await fill(cluster);
  assertMatch(
    (await kv(cluster, "scan")).out,
    /hash .*\(large collection: use kv get --items KEY\)/,
  );
  const end = await run(["get", "hash", "-e", cluster.url]);
  assertEquals(end.code, 1);
  assertMatch(end.err, /--items to print it in pages/);
  assertEquals((await kv(cluster, "get", "--items", "list")).out.match(/x{200}/g)?.length, 7000);
});
