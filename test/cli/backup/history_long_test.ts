// Tests `kv history` on the backups of a fake node: listing, gaps, damage, and reverts.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { randomBytes } from "node:crypto";
import { readdirSync } from "node:fs";
import { until } from "../../../scripts/support/wait.ts";
import { parseSinceMs } from "../../../src/cli/history/options.ts";
import { connect } from "../../../src/client/mod.ts";
import { run } from "../terminal.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";
import { good, kv, restoredValue, startAgent } from "./repository_support.ts";

const parseRows = ({ out }) => out.trim().split("\n").map((line) => JSON.parse(line));
const readRows = async (...args) => parseRows(await run(["history", "-o", "json", ...args]));
const describe = (rows) => rows.map(({ type, value }) => value ?? type);
const put = async (cluster, ...args) =>
  Number((await good(cluster, "put", "-o", "raw", ...args)).out);

/** Records `write` into a file, after a full copy. */
async function record(cluster, path, write) {
  let send;
  const copied = Promise.withResolvers();
  const ended = run(["backup", path, "--follow", "-e", cluster.url], {
    onStart: (given) => send = given,
    onNote: (text) => /recording changes/.test(text) && copied.resolve(),
  });
  await Promise.race([copied.promise, ended]);
  await write().finally(() => send("SIGINT"));
  assertEquals((await ended).code, 0);
}

/** Runs the command that a listing has printed. */
async function runPrinted({ err }) {
  const command = /^ {2}kv (.*)$/m.exec(err)[1];
  return await run(command.match(/'[^']*'|\S+/g).map((word) => word.replace(/^'|'$/g, "")));
}

Deno.test("each listed time restores its version, across overlapping generations", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const url = folder.file("backups/");
  await put(cluster, "a", "v0");
  await using agent = startAgent(cluster, url, ["--base-every", "1s"]);
  await agent.says(/is restorable from/);
  for (const value of ["v1", "v2", "v3"]) {
    await put(cluster, "a", value);
    await until(
      `${value} has a cut`,
      60_000,
      async () => (await readRows(url, "a")).some((row) => row.value === value && row.isRestorable),
    );
  }
  await agent.says(/is restorable from[^]*is restorable from/);
  assertEquals((await agent.stop()).code, 0);
  const rows = (await readRows(url, "a")).filter(({ type }) => type !== "gap");
  assertEquals(describe(rows), ["v0", "v1", "v2", "v3"]);
  for (const { value, wallMs } of rows.filter(({ isRestorable }) => isRestorable)) {
    assertEquals(await restoredValue(url, "--at", new Date(wallMs).toISOString()), value);
  }
});

Deno.test("the printed command undoes the last change, unless the key has changed again", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  cluster.node.timeMs = Date.now();
  const [path, key] = [folder.file("a.kvb"), "-my setting"];
  const set = (value, ...flags) => run(["put", "-e", cluster.url, ...flags, "--", key, value]);
  await set('{"n": 12345678901234567890}', "--json");
  const original = seen(cluster).get(key);
  await record(cluster, path, () => set("bad", "--ttl", "1h"));
  const listing = await run(["history", "-e", cluster.url, "--", path, key]);
  assertMatch(
    listing.out,
    /^before \S+ +\d+ {2}put +- +\{"n": 12345678901234567890\}\n.* put +\d{4}-\S+ +bad\n.* gap /m,
  );
  assertEquals((await runPrinted(listing)).code, 0);
  assertEquals(seen(cluster).get(key), original);
  await set("repaired");
  const late = await runPrinted(listing);
  assertEquals([late.code, seen(cluster).get(key).value], [4, "repaired"]);
});

Deno.test("a revert needs --if-revision, a decision on the TTL, and the backup's cluster", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  await using other = new LoopbackCluster("other");
  await using client = await connect(`http://${cluster.url}`);
  const path = folder.file("a.kvb");
  const session = await put(cluster, "session", "s", "--ttl", "1h");
  const waiter = await put(cluster, "{lock/a}/1", "w", "--ttl", "1h");
  const { results: [{ lease }] } = await client.txn({
    then: [{ op: "grant", key: "host", ttl: 60 }],
  });
  const { revision: leased } = await client.set("host", "up", { lease: { id: lease } });
  await record(cluster, path, () => good(cluster, "del", "session"));
  assertEquals(describe(await readRows(path, "session")), ["s", "delete", "gap"]);
  const revert = (target, key, revision, ...flags) =>
    kv(target, "history", path, key, "--revision", `${revision}`, "--revert", ...flags);
  const absent = ["--if-revision", "0"];
  const refusals = [
    [revert(cluster, "session", session), 2, /needs --revision and --if-revision/],
    [revert(cluster, "session", session, ...absent), 2, /--ttl DURATION or --no-ttl/],
    [revert(other, "session", session, ...absent, "--no-ttl"), 2, /add --from source/],
    [revert(other, "session", 999, ...absent, "--from", "source"), 3, /no revision 999/],
    [revert(cluster, "host", leased, "--if-revision", `${leased}`), 1, /had a lease/],
    [revert(cluster, "{lock/a}/1", waiter, "--if-revision", `${waiter}`), 1, /a lock/],
  ];
  for (const [ended, code, reason] of refusals) {
    assertMatch((await ended).err, reason);
    assertEquals((await ended).code, code);
  }
  assertEquals([seen(cluster).has("session"), seen(other).size], [false, 0]);
  const [, deletion] = await readRows(path, "session");
  for (const present of [() => 0, () => put(cluster, "session", "again")]) {
    const end = await revert(
      cluster,
      "session",
      deletion.revision,
      "--if-revision",
      `${await present()}`,
    );
    assertEquals([end.code, seen(cluster).has("session")], [0, false]);
  }
  await revert(other, "session", session, ...absent, "--from", "source", "--ttl", "5m");
  assertEquals(seen(other).get("session").value, "s");
  assert(seen(other).get("session").ttlMs <= 300_000);
});

Deno.test("a prefix lists its changes, a limit keeps the latest, and gaps are rows", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const url = folder.file("backups/");
  for (const key of ["app/kept", "app/changed", "app/gone"]) await put(cluster, key, "old");
  await good(cluster, "backup", url);
  await put(cluster, "app/changed", "new");
  await put(cluster, "other/app/", "new");
  await good(cluster, "del", "app/gone");
  await good(cluster, "backup", url);
  const changed = (await readRows(url, "--prefix", "app/")).filter(({ type }) => type !== "gap");
  assertEquals(changed.map(({ key, value }) => [key, value]), [["app/changed", "new"]]);
  const hidden = await kv(cluster, "history", url, "--prefix", "app/g");
  assertMatch((await runPrinted(hidden)).out, /restored 1 key/);
  assertEquals(describe(await readRows(url, "app/gone")), ["old", "gap", "absent", "gap"]);
  const [{ revision }] = await readRows(url, "app/changed");
  const limited = await run(["history", url, "app/changed", "--limit", "2", "-o", "json"]);
  assertEquals(describe(parseRows(limited)), ["new", "gap"]);
  assertStringIncludes(limited.err, "hides 2 earlier rows (gaps among them: 1)");
  const recent = await run(["history", url, "app/changed", "--since", "0s", "-o", "json"]);
  assertEquals(describe(parseRows(recent)), ["new", "gap"]);
  assertStringIncludes(recent.err, "older generations");
  const old = await run([
    "history",
    url,
    "app/changed",
    "--since",
    "0s",
    "--revision",
    `${revision}`,
  ]);
  assertEquals(old.out, "old");
  await using restored = new LoopbackCluster("restored");
  const since = new Date(Date.now() + 1).toISOString();
  await put(restored, "app/changed", "restored");
  await good(restored, "backup", url);
  assertMatch(
    (await run(["history", url, "app/changed"])).err,
    /one of source, restored with --from/,
  );
  assertEquals(describe(await readRows(url, "app/changed", "--since", since)), ["restored", "gap"]);
});

Deno.test("a damaged object is a gap, and the objects after it are read", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  await using client = await connect(`http://${cluster.url}`);
  const url = folder.file("backups/");
  await put(cluster, "a", "v0");
  await using agent = startAgent(cluster, url);
  await agent.says(/is restorable from/);
  await put(cluster, "a", "lost-version");
  // These values fill the object, so that it is uploaded immediately.
  for (const key of ["x", "y"]) await client.set(key, randomBytes(700_000));
  const victim = await until(
    "the version is stored",
    60_000,
    () =>
      readdirSync(url, { recursive: true }).map((name) => `${url}/${name}`)
        .find((path) =>
          path.endsWith(".kvb") && Deno.readTextFileSync(path).includes("lost-version")
        ),
  );
  await put(cluster, "a", "v2");
  await agent.stop();
  Deno.removeSync(victim);
  const end = await run(["history", url, "a", "-o", "json"]);
  assertEquals([end.code, describe(parseRows(end))], [1, ["v0", "gap", "v2", "gap"]]);
  assertMatch(end.err, /kvb is missing/);
});

Deno.test("a version of a large collection is rebuilt through renames, and put back whole", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  await using client = await connect(`http://${cluster.url}`);
  const [path, contentType] = [folder.file("a.kvb"), "application/x-redis-list+json"];
  const items = Array.from({ length: 30_000 }, (_, i) => `${i}`.padEnd(40, "x"));
  const add = async (key, some, ifRevision) =>
    (await client.addItems(key, JSON.stringify(some), { contentType, ifRevision })).revision;
  const first = await add("draft", items.slice(0, 10_000), 0);
  let wanted;
  await record(cluster, path, async () => {
    await add("draft", items.slice(10_000, 20_000), first);
    const { revision } = await client.txn({ then: [{ op: "move", key: "list", from: "draft" }] });
    wanted = await add("list", items.slice(20_000), revision);
    await add("list", ["spoiled"], wanted);
  });
  const printed = await run(["history", path, "list", "--revision", `${wanted}`]);
  assertEquals(JSON.parse(printed.out), items);
  const listing = await kv(cluster, "history", path, "list");
  assertEquals(listing.out.match(/[\d,]+(?= items)/g), ["20,000", "30,000", "30,001"]);
  const end = await runPrinted(listing);
  assertEquals(end.code, 0, end.err);
  assertEquals((await Array.fromAsync(client.items("list"))).flatMap(({ value }) => value), items);
  assertEquals([...seen(cluster)].map(([key, { ttlMs }]) => [key, ttlMs]), [["list", undefined]]);
});

Deno.test("without a backup, the error says how to start one", async () => {
  using folder = new Folder();
  for (const args of [["config/app"], [folder.path, "a"], [folder.file("none"), "a"]]) {
    assertMatch((await run(["history", ...args])).err, /kv backup \S+ --continuous/);
  }
});

Deno.test("--since takes an age, a date, or the latest such time of day", () => {
  const nowMs = new Date(2026, 2, 2, 13).getTime();
  assertEquals(
    ["2h", "12:30", "14:00", "2026-03-01T12:00:00Z"].map((text) => parseSinceMs(text, nowMs)),
    [
      nowMs - 7_200_000,
      nowMs - 1_800_000,
      new Date(2026, 2, 1, 14).getTime(),
      Date.UTC(2026, 2, 1, 12),
    ],
  );
});

Deno.test("the undo skips equal versions, and does not revive a key past its deadline", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const path = folder.file("a.kvb");
  cluster.node.timeMs = Date.now();
  const wanted = await put(cluster, "a", "good");
  await put(cluster, "coupon", "valid", "--ttl", "1h");
  await record(cluster, path, async () => {
    for (const key of ["a", "a", "coupon"]) await put(cluster, key, "bad");
  });
  assertMatch((await kv(cluster, "history", path, "a")).err, new RegExp(`revision ${wanted},`));
  const listing = await kv(cluster, "history", path, "coupon");
  assertMatch(listing.err, /--expires-at \d{4}-\S+Z$/m);
  const { now } = Date;
  try {
    Date.now = () => now() + 7_200_000;
    const late = await runPrinted(listing);
    assertEquals([late.code, /deadline \S+ has passed/.test(late.err)], [1, true]);
    const { err } = await kv(cluster, "history", path, "coupon");
    assertEquals(
      [/deadline of revision \d+ has passed/.test(err), /^ {2}kv/m.test(err)],
      [true, false],
    );
  } finally {
    Date.now = now;
  }
  assertEquals(seen(cluster).get("coupon").value, "bad");
});

Deno.test("the EXPIRES cell of a version without a deadline leads to --no-ttl", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const path = folder.file("a.kvb");
  const wanted = await put(cluster, "a", "good");
  let last;
  await record(cluster, path, async () => last = await put(cluster, "a", "bad", "--ttl", "1h"));
  const revert = [
    "history",
    path,
    "a",
    `--revision=${wanted}`,
    "--revert",
    `--if-revision=${last}`,
  ];
  const pasted = await kv(cluster, ...revert, "--expires-at", "-");
  assertEquals([pasted.code, seen(cluster).get("a").value], [2, "bad"]);
  const [, advised] = /use (--\S+) instead/.exec(pasted.err) ?? assert(false, pasted.err);
  await good(cluster, ...revert, advised);
  assertEquals(seen(cluster).get("a").value, "good");
});

Deno.test("a listed key can be pasted back, and a terminal gets its value escaped", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  await using client = await connect(`http://${cluster.url}`);
  const [path, value] = [folder.file("a.kvb"), "\x1b[2J"];
  await record(cluster, path, async () => {
    for (const key of [Uint8Array.of(255, 0), "\x02deno", "-v", "64:text"]) {
      await client.set(key, value);
    }
  });
  const { out } = await run(["history", path, "--prefix", ""]);
  const rows = [...out.matchAll(/^\S+ +(\S+) +\S+ +(\d+) {2}put/gm)];
  assertEquals(rows.length, 4, out);
  for (const [, key, revision] of rows) {
    const print = async (terminal, ...flags) =>
      (await run(["history", path, key, "--revision", revision, ...flags], { terminal })).out;
    assertEquals(
      [await print(false), await print(true), await print(true, "-o", "raw")],
      [value, "\\x1b[2J\n", value],
    );
  }
});

Deno.test("a table does not list a new key as absent in each earlier generation", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  const url = folder.file("backups/");
  for (const key of ["x", "y", "new"]) {
    await put(cluster, key, "v");
    await good(cluster, "backup", url);
  }
  assertEquals(describe(await readRows(url, "new")).includes("absent"), true);
  const { out } = await run(["history", url, "new"]);
  assertEquals(out.match(/absent|put/g), ["put"]);
});

Deno.test("without a safe undo, the listing prints a copy that changes no key", async () => {
  using folder = new Folder();
  await using cluster = new LoopbackCluster("source");
  await using client = await connect(`http://${cluster.url}`);
  const url = folder.file("backups/");
  const keys = Array.from({ length: 20 }, (_, i) => `t/${i}`);
  const setAll = (value) => Promise.all(keys.map((key) => client.set(key, value)));
  await setAll("old");
  await using agent = startAgent(cluster, url);
  await agent.says(/is restorable from/);
  for (const value of ["a", "b", "c", "d", "e", "f"]) await setAll(value);
  await agent.stop();
  const listing = await kv(cluster, "history", url, "--prefix", "t/");
  const [, began] = /mass change from (\S+)/.exec(listing.err);
  assertMatch(listing.err, /no safe undo: most of its keys changed several times/);
  const refused = await kv(cluster, "history", url, "--prefix", "t/", "--undo", began);
  assertEquals([refused.code, /Cannot undo safely/.test(refused.err)], [1, true]);
  assertEquals((await runPrinted(listing)).code, 0);
  const values = Object.groupBy(seen(cluster), ([, { value }]) => value);
  assertEquals([values.f.length, values.old.length], [20, 20]);
});
