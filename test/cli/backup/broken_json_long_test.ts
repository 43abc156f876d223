// Tests backups with values that have a JSON type but are not JSON, as levels below 31 could leave.

import { assertEquals, assertMatch } from "@std/assert";
import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import { BYTES_TYPE, TEXT_TYPE } from "../../../src/base/content_type.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";
import { good, kv, startAgent } from "./repository_support.ts";

const JSON_TYPE = "application/json";
const VALUES = { binary: '"\xff"', text: '{"a":1}x', valid: '{"a":1}', "{outbox/a/b": "{" };
const RESTORED = [
  ["binary", VALUES.binary, BYTES_TYPE],
  ["text", VALUES.text, TEXT_TYPE],
  ["valid", VALUES.valid, JSON_TYPE],
  ["{outbox/a/b", "{", TEXT_TYPE],
];

const listRecords = (cluster) =>
  [...seen(cluster)].map(([key, { value, contentType }]) => [key, value, contentType]);

function putUnchecked({ node }, values) {
  for (const [key, text] of Object.entries(values)) {
    node.applyAt(key, { kind: "put", key, value: bytesFromLatin1(text), contentType: JSON_TYPE });
  }
}

Deno.test("a restore and a merge keep the bytes of invalid JSON, and name its keys", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  putUnchecked(source, VALUES);
  await good(source, "backup", file);

  const { err, out } = await good(target, "restore", file);
  assertEquals(listRecords(target), RESTORED);
  assertEquals(err.match(/\S+(?= is not valid JSON)/g).sort(), ["binary", "text", "{outbox/a/b"]);
  assertMatch(out, /matches the backup, apart from the types of invalid JSON/);
  await good(target, "verify", file, "--cluster");

  await good(target, "put", "text", "changed");
  assertEquals((await kv(target, "verify", file, "--cluster")).code, 1);
  await good(target, "del", "binary");
  await good(target, "restore", file, "--merge");
  assertEquals(listRecords(target), RESTORED);
});

Deno.test("an earlier version of invalid JSON can be put back", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  putUnchecked(cluster, { text: VALUES.text });
  await good(cluster, "backup", file);
  const { out } = await good(cluster, "history", file, "text", "-o", "json");
  const rows = out.trim().split("\n").map((line) => JSON.parse(line));
  const { revision } = rows.find(({ value }) => value === VALUES.text);
  await good(cluster, "del", "text");
  await good(
    cluster,
    "history",
    file,
    "text",
    `--revision=${revision}`,
    "--revert",
    "--if-revision=0",
  );
  assertEquals(listRecords(cluster), [RESTORED[1]]);
});

Deno.test("the undo of a mass deletion puts invalid JSON back with the other keys", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const url = folder.file("backups/");
  const values = Array.from({ length: 20 }, (_, i) => [`t/${i}`, i === 7 ? VALUES.text : "1"]);
  putUnchecked(cluster, Object.fromEntries(values));
  await using agent = startAgent(cluster, url);
  await agent.says(/is restorable from/);
  await good(cluster, "del", "--prefix", "t/");
  await agent.stop();
  const { err } = await kv(cluster, "history", url, "--prefix", "t/");
  await good(
    cluster,
    "history",
    url,
    "--prefix",
    "t/",
    "--undo",
    /--undo '?([^\s']+)/.exec(err)[1],
  );
  assertEquals([seen(cluster).size, seen(cluster).get("t/7").contentType], [20, TEXT_TYPE]);
});
