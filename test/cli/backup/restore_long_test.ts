// Tests which keys a restore writes: the state at its point, one prefix, and nothing else.

import { assert, assertEquals, assertMatch } from "@std/assert";
import fs from "node:fs";
import { until } from "../../../scripts/support/wait.ts";
import { RESTORE_TABLE_BYTES_MAX } from "../../../src/base/limits.ts";
import { scanBackup } from "../../../src/cli/backup/file.ts";
import { Bitmap, findLastWrites, REMOVED } from "../../../src/cli/backup/last_writes.ts";
import { connect } from "../../../src/client/mod.ts";
import { run } from "../terminal.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";
import { randomFrom } from "./support.ts";

const kv = (cluster, ...args) => run([...args, "-e", cluster.url]);
const valuesOf = (cluster) =>
  Object.fromEntries([...seen(cluster)].map(([key, { value }]) => [key, value]));

async function good(cluster, ...args) {
  const end = await kv(cluster, ...args);
  assertEquals(end.code, 0, `${args.join(" ")}: ${end.err}`);
  return end;
}

async function set(cluster, values) {
  for (const [key, value] of Object.entries(values)) {
    await good(cluster, ...value === null ? ["del", key] : ["put", key, value]);
  }
}

/** Records a file while `work` runs. */
async function record(cluster, file, work, ...flags) {
  let send, working;
  const { code, err } = await run(["backup", file, "--follow", "-e", cluster.url, ...flags], {
    onStart: (given) => send = given,
    onNote: (text) => {
      if (/recording changes/.test(text)) working = work().finally(() => send("SIGINT"));
    },
  });
  await working;
  assertEquals(code, 0, err);
}

Deno.test("a merge writes the keys of the restore point once, and deletes none", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  await set(source, { kept: "1", changed: "1", deleted: "1" });
  await record(source, file, async () => {
    await set(source, { changed: "2", deleted: null, brief: "1" });
    await good(source, "put", "expired", "1", "--ttl", "1s");
    source.node.timeMs += 1500;
    await set(source, { changed: "3", brief: null });
  });
  const live = { deleted: "live", brief: "live", expired: "live" };
  await set(target, { ...live, changed: "live" });
  assertMatch((await good(target, "restore", file, "--merge")).err, /restored 2 keys in/);
  assertEquals(valuesOf(target), { ...live, kept: "1", changed: "3" });

  // An earlier version has replayed the dump, and was interrupted before the changes.
  await using resumed = new LoopbackCluster("resumed");
  await set(resumed, { kept: "1", changed: "1", deleted: "1" });
  const checkpoint = { clusterId: "resumed", at: "end", fileBytes: Deno.statSync(file).size };
  const progress = { wasEmpty: true, phase: "changes", endBytes: 0, sequence: 0, count: 3 };
  Deno.writeTextFileSync(`${file}.restored`, JSON.stringify({ ...checkpoint, ...progress }));
  await good(resumed, "restore", file, "--resume");
  assertEquals(valuesOf(resumed), { kept: "1", changed: "3" });
});

Deno.test("a restore sets the cache rules of its point in an empty cluster, and prints them in any other", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  const rule = (prefix, policy = "allkeys-lru") => ({ prefix, policy });
  source.node.caches = () => [rule("cart:"), rule("t/")];
  await set(source, { "t/a": "1", "redis-select-3/t/b": "1" });
  await record(source, file, async () => {
    source.node.caches = () => [rule("t/"), rule("t/it's", "noeviction")];
    await set(source, { "cart:1": "1" });
  });
  const declared = [];
  target.node.administration.setCache = (prefix, policy) => {
    declared.push(rule(prefix, policy));
    return Promise.resolve({ ok: true, epoch: 9 });
  };
  await good(target, "restore", file);
  assertEquals(declared.splice(0), [rule("t/it's", "noeviction"), rule("t/")]);

  const listCommands = (err) => err.match(/kv cache .*/g);
  const merged = await good(target, "restore", file, "--merge", "--at", "copy");
  assertEquals(listCommands(merged.err), [
    "kv cache 'cart:' allkeys-lru",
    "kv cache 't/' allkeys-lru",
  ]);
  const { err } = await good(target, "restore", file, "--prefix", "t/", "--to-prefix", "u/");
  assertEquals(listCommands(err), [
    "kv cache 'u/it'\\''s' noeviction",
    "kv cache 'u/' allkeys-lru",
  ]);
  assertMatch(err, /left out the keys that start with redis-select-3\/t\/:/);
  assertEquals(declared, []);
});

Deno.test("a prefix is restored into a live cluster, under its own name or another", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  await set(cluster, { "é/a": "1", "é/b": "1", "other": "1" });
  await good(cluster, "backup", file);
  await set(cluster, { "é/a": null, "é/b": "2", "é/c": "2", "other": "2" });
  const before = valuesOf(cluster);
  const restore = (...flags) => kv(cluster, "restore", file, "--prefix", ...flags);
  const dryRun = await restore("é/", "--dry-run", "-o", "json");
  assertEquals(JSON.parse(dryRun.out), { created: 1, overwritten: 1, kept: 1 });
  for (
    const [flags, code, reason] of [
      [["é/"], 4, /prefix holds 2 keys; use --merge/],
      [["missing/"], 3, /No key starts with/],
      [["é/", "--to-prefix", "x".repeat(4096)], 2, /a key of 4097 bytes/],
      [["other", "--to-prefix", "", "--merge"], 2, /a key of 0 bytes/],
    ]
  ) {
    const end = await restore(...flags);
    assertMatch(end.err, reason);
    assertEquals(end.code, code);
  }
  assertEquals((await kv(cluster, "restore", file, "--to-prefix", "x")).code, 2);
  assertEquals(valuesOf(cluster), before);
  assertEquals((await restore("é/", "--to-prefix", "old/")).out, "restored 2 keys\n");
  assertEquals(valuesOf(cluster), { ...before, "old/a": "1", "old/b": "1" });
  assertEquals((await restore("é/", "--merge")).code, 0);
  const read = async (key) => (await good(cluster, "get", key)).out;
  assertEquals(await Promise.all(["é/a", "é/b", "é/c", "other"].map(read)), ["1", "1", "2", "2"]);
});

Deno.test("without --merge, a prefix restore keeps what a client writes meanwhile", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const file = folder.file("a.kvb");
  await set(cluster, { "t/a": "old", "t/b": "old" });
  await good(cluster, "backup", file);
  await set(cluster, { "t/a": null, "t/b": null });
  const put = { kind: "put", key: "t/a", value: Uint8Array.of(49), contentType: "text/plain" };
  cluster.cut = () => {
    if (!fs.existsSync(`${file}.restored`)) return;
    cluster.node.applyAt("t/a", put);
    cluster.cut = () => undefined;
  };
  assertMatch((await good(cluster, "restore", file, "--prefix", "t/")).err, /kept 1 key/);
  assertEquals(valuesOf(cluster), { "t/a": "1", "t/b": "old" });
});

Deno.test("a prefix restore names the tenant's queues and tagged keys, which it omits", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  const job = "{queue/t%2F7%2Fmail}/1";
  await set(source, { "t/7/a": "1", "{t/7}a": "1", "{t/7/gone}a": "1", "{t/70}a": "1" });
  await record(source, file, () => set(source, { [job]: "1", "{t/7/gone}a": null }));
  const { err } = await good(target, "restore", file, "--prefix", "t/7/");
  assertEquals(valuesOf(target), { "t/7/a": "1" });
  for (const [, prefix] of err.matchAll(/left out the keys that start with (\S+):/g)) {
    await good(target, "restore", file, "--prefix", prefix);
  }
  assertEquals(valuesOf(target), { "t/7/a": "1", "{t/7}a": "1", [job]: "1" });
});

Deno.test("a restore fails if its file is replaced or truncated after the validation", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const [file, newer] = [folder.file("a.kvb"), folder.file("b.kvb")];
  for (const change of [() => Deno.copyFileSync(newer, file), () => Deno.truncateSync(file, 400)]) {
    await set(source, { day: "monday" });
    await good(source, "backup", file, "--force");
    await set(source, { day: "friday" });
    await good(source, "backup", newer, "--force");
    await using target = new LoopbackCluster("target");
    target.cut = () => void change();
    const { code, err } = await kv(target, "restore", file, "--merge");
    assertMatch(err, /truncated/);
    assertEquals([code, valuesOf(target)], [1, {}]);
  }
});

Deno.test({
  name: "a backup is restored from a named pipe, and from a read-only directory",
  ignore: Deno.build.os === "windows",
}, async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const [file, pipe] = [folder.file("a.kvb"), folder.file("pipe")];
  await set(source, { a: "1" });
  await good(source, "backup", file);
  await new Deno.Command("mkfifo", { args: [pipe] }).output();
  await Promise.all([
    Deno.writeFile(pipe, Deno.readFileSync(file)),
    good(source, "restore", pipe, "--prefix", "a", "--to-prefix", "piped"),
  ]);
  // Permissions would not stop root.
  const { openSync } = Deno;
  Deno.openSync = (path, options) => {
    if (!options?.write) return openSync(path, options);
    throw Object.assign(new Error("Read-only file system"), { code: "EROFS" });
  };
  const { err } = await good(source, "restore", file, "--prefix", "a", "--to-prefix", "mounted")
    .finally(() => Deno.openSync = openSync);
  assertMatch(err, /cannot be resumed/);
  assertEquals(valuesOf(source), { a: "1", mounted: "1", piped: "1" });
});

Deno.test("a key is restored as long as its lease is renewed", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  const apply = async (...then) => {
    const command = { kind: "txn", compares: [], then, else: [] };
    const response = await source.node.write(command, undefined, { timeoutMs: 1 });
    return response.applied.result.results[0];
  };
  const grant = async (key) => {
    const { lease } = await apply({ kind: "grant", key, ttlMs: 10_000 });
    const [value, expiry] = [Uint8Array.of(49), { kind: "lease", lease }];
    await apply({ kind: "put", key, value, contentType: "text/plain", expiry });
    return () => apply({ kind: "renew", key, lease });
  };
  const renewals = [await grant("dumped")];
  await grant("abandoned");
  await record(source, file, async () => {
    renewals.push(await grant("recorded"));
    const isRecorded = ({ changes }) => changes > 0;
    await until(
      "a poll",
      30_000,
      () => scanBackup(file).state.partitions.values().some(isRecorded),
    );
    for (let i = 0; i < 5; i++) {
      source.node.timeMs += 6000;
      for (const renew of renewals) await renew();
    }
  });
  await good(target, "restore", file, "--expiry", "restore-point");
  assertEquals([...seen(target)].map(([key, { ttlMs }]) => [key, ttlMs]), [
    ["dumped", 10_000],
    ["recorded", 10_000],
  ]);
});

Deno.test("the recording of a crashed --force is named, and --unfinished uses it", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const [file, newer] = [folder.file("a.kvb"), folder.file("b.kvb")];
  await set(source, { day: "monday" });
  await good(source, "backup", file);
  await set(source, { day: "tuesday" });
  await good(source, "backup", newer);
  const bytes = Deno.readFileSync(newer);
  for (
    const [length, flags, day] of [
      [-1, [], "monday"],
      [-1, ["--unfinished"], "tuesday"],
      [400, ["--unfinished"], "monday"],
    ]
  ) {
    Deno.writeFileSync(`${file}.partial`, bytes.slice(0, length));
    await using target = new LoopbackCluster("target");
    assertMatch((await good(target, "restore", file, ...flags)).err, /a\.kvb\.partial.* is newer/);
    assertMatch((await good(target, "verify", file, "--cluster", ...flags)).err, /is newer/);
    assertEquals(valuesOf(target), { day });
  }
});

Deno.test({
  name: "a replaced backup or export keeps its owner and mode",
  ignore: Deno.build.os === "windows",
}, async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const file = folder.file("out");
  const access = ({ uid, gid, mode } = Deno.statSync(file)) => [uid, gid, mode];
  const { fchownSync } = fs;
  for (const command of [["export"], ["backup", "--force"]]) {
    for (const mayChown of [true, false]) {
      Deno.writeTextFileSync(file, "yesterday\n".repeat(1000));
      Deno.chmodSync(file, 0o662);
      if (Deno.uid() === 0) Deno.chownSync(file, 65534, 65533);
      const before = access();
      if (!mayChown) fs.fchownSync = () => assert(false);
      await good(source, ...command, file).finally(() => fs.fchownSync = fchownSync);
      assertEquals(access(), before);
      assertEquals([...Deno.readDirSync(folder.path)].length, 1);
      await good(source, command[0] === "export" ? "import" : "verify", file);
    }
  }
});

Deno.test("the last writes of a log are found even if their keys exceed the memory budget", () => {
  const random = randomFrom("last writes");
  const keyCount = Math.ceil(3 * RESTORE_TABLE_BYTES_MAX / 4000);
  const log = Array.from({ length: 2 * keyCount }, (_, i) => [
    String(Math.floor(random() * keyCount)).padEnd(4000, "\xff"),
    random() < 0.2 ? REMOVED : 2 ** 40 + i,
  ]);
  const found = new Bitmap();
  findLastWrites(log, found);
  const expected = [...new Map(log).values()].filter((position) => position !== REMOVED);
  const positions = log.map((_, i) => 2 ** 40 + i).filter((position) => found.has(position));
  assertEquals(positions, expected.sort((a, b) => a - b));
});

Deno.test("a merge keeps leased keys, and restores no holder of a lock", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("live");
  await using client = await connect(cluster.url);
  const file = folder.file("a.kvb");
  const list = { contentType: "application/x-redis-list+json", ifRevision: 0 };
  await client.addItems("list", JSON.stringify(Array(3000).fill("an item")), list);
  await set(cluster, { leased: "old", timed: "old", late: "old", busy: "old" });
  const options = { ttlMs: 3_600_000 };
  await using held = await client.lock("held", options);
  const released = await client.lock("released", options);
  await good(cluster, "backup", file);
  await released.release();
  await using lease = await client.lease("lease", options);
  for (const key of ["leased", "list"]) await client.set(key, "live", { lease });
  await client.set("timed", "live", options);
  const { out } = await good(cluster, "restore", file, "--dry-run", "-o", "json");
  assertEquals(JSON.parse(out), { created: 0, overwritten: 3, kept: 3 });

  // Two keys change just after the restore has listed the leased keys.
  const { fetch } = globalThis;
  let changes;
  using _ = { [Symbol.dispose]: () => void (globalThis.fetch = fetch) };
  globalThis.fetch = async (url, init) => {
    const response = await fetch(url, init);
    if (!String(url).includes("want=leased")) return response;
    await (changes ??= client.atomic().set("late", "live", { lease }).set("busy", "live").commit());
    return response;
  };
  const { err } = await good(cluster, "restore", file, "--merge", "--expiry=restore-point");
  assertMatch(err, /kept 3 keys that have or may have a live lease\n.*left out 2 holders/);
  const { [held.key]: _entry, ...values } = valuesOf(cluster);
  assertEquals(values, { leased: "live", list: "live", late: "live", timed: "old", busy: "old" });
  assertEquals((await client.get(held.key)).revision, held.token);
  await lease.release();
  assertEquals(Object.keys(valuesOf(cluster)).sort(), ["busy", "timed", held.key]);
});

Deno.test("a merge that cannot list the leased keys keeps only the keys with a TTL", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("live");
  await using client = await connect(cluster.url);
  const file = folder.file("a.kvb");
  const grow = async (key, item, count) => {
    const items = JSON.stringify(Array(count).fill(item));
    await client.addItems(key, items, {
      contentType: "application/x-redis-list+json",
      ifRevision: (await client.items(key, { pageSize: 1 }).next()).value?.revision ?? 0,
    });
  };
  await grow("list", "an item", 3000);
  await set(cluster, { plain: "old", timed: "old", grown: "old" });
  await good(cluster, "backup", file);
  const before = valuesOf(cluster);
  await set(cluster, { plain: "live", grown: null });
  await client.set("timed", "live", { ttlMs: 3_600_000 });
  for (const key of ["list", "grown"]) {
    for (let i = 0; i < 5; i++) await grow(key, "x".repeat(1000), 300);
  }
  const { fetch } = globalThis;
  using _ = { [Symbol.dispose]: () => void (globalThis.fetch = fetch) };
  globalThis.fetch = (url, init) =>
    String(url).includes("want=leased")
      ? Promise.resolve(Response.json({ code: "forbidden" }, { status: 403 }))
      : fetch(url, init);
  assertMatch((await good(cluster, "restore", file, "--merge")).err, /kept 1 key/);
  assertEquals(valuesOf(cluster), { ...before, timed: "live" });
  assertEquals((await client.get("list")).value.length, 3000);
});

Deno.test("an interrupted restore names --resume, which keeps the instant of an age", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const file = folder.file("a.kvb");
  await good(source, "put", "a", "v");
  await good(source, "backup", file);
  const { restorable: [{ toMs }] } = JSON.parse(
    (await good(source, "verify", file, "-o", "json")).out,
  );
  const restore = (...flags) => kv(target, "restore", file, ...flags);
  assertMatch((await restore("--at", "14:02")).err, /ambiguous.* --at 14:02:00.* --at 14:002$/m);
  target.cut = (path) => /^\/(key\/|txn|calls|batch)/.test(path) ? "refuse" : undefined;
  const { now } = Date;
  const nowMs = now();
  const at = ["--at", `${nowMs - toMs}ms`];
  // The first run must understand a time that the backup covers, however slow it is.
  Date.now = () => nowMs;
  const first = await restore(...at).finally(() => Date.now = now);
  const [understood] = /^kv: --at \S+ is \S+$/m.exec(first.err);
  assertMatch(
    first.err,
    /continue with --resume:\n {2}kv restore \S+ --at \d{4}-\S+Z .*--resume$/m,
  );
  target.cut = () => undefined;
  await good(target, "put", "a", "v");
  assertMatch((await restore()).err, /interrupted, so continue with --resume/);
  const resumed = await restore(...at, "--resume");
  assertEquals([resumed.code, resumed.err.includes(understood)], [0, true], resumed.err);
});

Deno.test("a TTL that looks like a Unix time is refused until its meaning is given", async () => {
  const time = Math.floor(Date.now() / 1000);
  const rows = [["plain", 315_360_000], ["past", time - 60], ["soon", time + 7200]];
  const csv = `key,value,ttl\n${rows.map(([key, ttl]) => `${key},v,${ttl}`).join("\n")}`;
  const ndjson = rows.map(([key, ttl]) => JSON.stringify({ key, value: "v", ttl })).join("\n");
  for (const stdin of [csv, ndjson]) {
    await using target = new LoopbackCluster("target");
    const load = (...flags) => run(["import", "-e", target.url, ...flags], { stdin });
    const readHours = (key) => Math.round(seen(target).get(key)?.ttlMs / 3_600_000);
    const { code, err } = await load();
    assertEquals([code, seen(target).size], [1, 0]);
    assertMatch(err, /Line \d: the TTL looks like a Unix time.*--long-ttls/);
    assertMatch((await load("--long-ttls", "unix-time")).err, /left out 1 key that has expired/);
    assertEquals(rows.map(([key]) => readHours(key)), [87_600, NaN, 2]);
    assertEquals((await load("--long-ttls", "duration")).code, 0);
    assertEquals(seen(target).get("past").ttlMs, (time - 60) * 1000);
  }
});
