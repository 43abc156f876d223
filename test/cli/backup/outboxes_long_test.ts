// Tests that the tools which copy keys make no outbox repeat or lose an entry in silence.

import { assert, assertEquals, assertMatch, assertNotEquals, assertNotMatch } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import {
  BlockType,
  ContentSum,
  decodeEnd,
  decodeRecords,
  encodeMetadata,
  writeRecord,
} from "../../../src/backup/mod.ts";
import { BytesWriter } from "../../../src/base/codec.ts";
import { CursorFilter } from "../../../src/cli/backup/cursor_filter.ts";
import { newCheckpoint, writeCheckpoint } from "../../../src/cli/follow/checkpoint.ts";
import { readState } from "../../../src/cli/transfer/resume_file.ts";
import { connect } from "../../../src/client/mod.ts";
import { scanStore } from "../../store/scan.ts";
import { run } from "../terminal.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";
import { good, kv, startAgent } from "./repository_support.ts";

const CURSOR = "{outbox/shop}/cursor/1";
const REJECTED = "{outbox/shop}/rejected/";
const record = (id) =>
  `{"id":"${id}","reason":"not-a-number","detail":"","outcome":"none","txn":{"if":[],"then":` +
  `[{"op":"put","key":"sales/${id}","json":9007199254740993}]}}`;

const valuesOf = (cluster) =>
  Object.fromEntries([...seen(cluster)].map(([key, { value }]) => [key, value]));

async function set(cluster, values) {
  await using client = await connect(`http://${cluster.url}`);
  await client.batch(
    Object.entries(values)
      .map(([key, value]) => value === null ? { op: "delete", key } : { op: "put", key, value }),
  );
}

/** Returns keys that follow the cursor, in its partition and in the other. */
function listLaterKeys(count, value = "1") {
  const keys = Array.from({ length: count }, (_, i) => `${i % 2 === 0 ? "~" : "far"}${i}`);
  return Object.fromEntries(keys.map((key) => [key, value]));
}

function findLastWritten({ node }) {
  const records = [...node.stores.values()].flatMap((store) => [...scanStore(store)]);
  const [last, second] = records.sort((a, b) => b.revision - a.revision);
  return last.revision > second.revision ? last.key : undefined;
}

Deno.test("a merge keeps an outbox's keys, and brings a settled rejection back as a doubt", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  const [kept, retried, other] = [`${REJECTED}1`, `${REJECTED}2`, "{outbox/other}/cursor/1"];
  const before = { [CURSOR]: "3 a 0", [other]: "1 b 0", [kept]: record(1), [retried]: record(2) };
  await set(cluster, { ...before, price: "1" });
  await good(cluster, "backup", file);
  await set(cluster, { [CURSOR]: "9 c 0", [other]: null, [retried]: null, price: "2" });
  const dryRun = await good(cluster, "restore", file, "--merge", "--dry-run", "-o", "json");
  assertEquals(JSON.parse(dryRun.out), { created: 2, overwritten: 1, kept: 2 });
  const { err } = await good(cluster, "restore", file, "--merge");
  assertMatch(err, /restored 3 keys in .*\nkv: kept 2 existing keys of outboxes/);
  const values = valuesOf(cluster);
  assertMatch(values[retried], /"reason":"in-doubt",.*"outcome":"unknown",.*9007199254740993/);
  assertEquals(values, { ...before, [CURSOR]: "9 c 0", [retried]: values[retried], price: "1" });

  await using empty = new LoopbackCluster("target");
  assertMatch((await good(empty, "restore", file, "--merge")).out, /matches the backup/);
  assertEquals(valuesOf(empty), { ...before, price: "1" });
});

Deno.test("a restore writes the cursors last, also if it is interrupted after their block", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  await set(source, { [CURSOR]: "3 a 0", ...listLaterKeys(8000, "x".repeat(1500)) });
  await good(source, "backup", file);
  const hasProgress = () => readState(`${file}.restored`)?.count > 0;
  target.cut = () => hasProgress() ? "refuse" : undefined;
  assertNotEquals((await kv(target, "restore", file)).code, 0);
  assert(seen(target).has("~0") && !seen(target).has(CURSOR));
  target.cut = () => undefined;
  assertMatch((await good(target, "restore", file, "--resume")).out, /matches the backup/);
  assertEquals(findLastWritten(target), CURSOR);
});

Deno.test("an undo puts the cursors back last", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const url = folder.file("backups/");
  const before = { [CURSOR]: "3 a 0", ...listLaterKeys(40) };
  await set(cluster, before);
  await using agent = startAgent(cluster, url);
  await agent.says(/is restorable from/);
  await set(cluster, Object.fromEntries(Object.keys(before).map((key) => [key, null])));
  // The backup must show that the deletion has ended.
  const endedMs = Date.now() + 2500;
  await until("the deletion is over", 10_000, () => Date.now() > endedMs);
  await agent.stop();
  const [, began] = /--undo '?([^\s']+)/.exec(
    (await kv(cluster, "history", url, "--prefix", "")).err,
  );
  await good(cluster, "history", url, "--prefix", "", "--undo", began);
  assertEquals([valuesOf(cluster), findLastWritten(cluster)], [before, CURSOR]);
});

Deno.test("only an export that is one snapshot has the cursors", async () => {
  await using cluster = new LoopbackCluster("source");
  await set(cluster, { [CURSOR]: "3 a 0", [`${REJECTED}1`]: record(1) });
  const listKeys = async (...flags) =>
    (await good(cluster, "export", ...flags)).out.trim().split("\n")
      .map((line) => JSON.parse(line)).map(({ key, count }) => key ?? count);
  assertEquals(await listKeys(), [CURSOR, `${REJECTED}1`, 2]);
  assertEquals(await listKeys("--allow-inconsistent"), [`${REJECTED}1`, 1]);
});

Deno.test("a migration whose source is lost says what to do about cursors", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const [from, to, file] = [source.url, target.url, folder.file("state")];
  writeCheckpoint(file, newCheckpoint({ from, to }, []));
  source.cut = () => "refuse";
  const finish = async () => (await run(["follow", from, to, "--state", file, "--finish"])).err;
  assertNotMatch(await finish(), /cursor/);
  await set(target, { [CURSOR]: "3 a 0" });
  assertMatch(
    await finish(),
    /Cannot reach the old.*kv del --prefix '\{outbox\/NAME\}\/cursor\/'/s,
  );
});

Deno.test("a dump without its cursors gets a new hash only if the node's was right", () => {
  const [sale, cursor] = ["sales/1", CURSOR]
    .map((key) => ({ key, value: "1", contentType: "", revision: 1, createRevision: 1 }));
  const sumOf = (...records) => {
    const sum = new ContentSum();
    for (const one of records) sum.add(one);
    return sum.content();
  };
  const filter = new CursorFilter();
  for (const isIntact of [true, false]) {
    const writer = new BytesWriter();
    for (const one of [sale, cursor]) writeRecord(writer, one);
    const kept = filter.filter({ type: BlockType.Records, payload: writer.take() });
    assertEquals(decodeRecords(kept).map(({ key }) => key), [sale.key]);
    const content = sumOf(sale, isIntact ? cursor : { ...cursor, value: "2" });
    const payload = encodeMetadata({ content, stateHash: "0".repeat(16) });
    const end = filter.filter({ type: BlockType.End, payload }, () => sumOf(sale));
    assertEquals(decodeEnd(end).content, isIntact ? sumOf(sale) : content);
  }
});
