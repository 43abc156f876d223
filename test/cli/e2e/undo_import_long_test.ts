// Replaces large collections in parts on a real node, and runs the undo that `kv history` prints.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { good, startAgent } from "../backup/repository_support.ts";
import { findCommands } from "../shells.ts";
import { run } from "../terminal.ts";
import { readContents, startSite } from "./migration_support.ts";

const range = (count) => Array.from({ length: count }, (_, i) => i);
const runPrinted = (command) =>
  run(command.match(/'[^']*'|\S+/g).slice(1).map((word) => word.replace(/^'|'$/g, "")));

/** Returns the lines that an export has for a collection. */
function toParts(key, type, count) {
  const items = range(count).map((i) => type === "zset" ? [`m${i}`, i] : `m${i}`);
  const contentType = `application/x-redis-${type}+json`;
  return range(Math.ceil(count / 10_000)).map((i) => {
    const value = JSON.stringify(items.slice(10_000 * i, 10_000 * (i + 1)));
    const more = 10_000 * (i + 1) < count;
    return { key, contentType, encoding: "json", value, part: i + 1, more };
  });
}

const toStrings = (prefix) => range(40).map((i) => ({ key: `${prefix}s/${i}`, value: "bad" }));

Deno.test("the printed undo takes back every part of an imported collection", async (t) => {
  using folder = new Folder();
  await using site = await startSite({ nodes: 1 });
  const { kv, redis } = site;
  const url = folder.file("backups/");
  const importLines = async (...lines) => {
    const stdin = lines.flat().map((line) => JSON.stringify(line)).join("\n");
    const { code, err } = await run(["import", "-e", site.url], { stdin });
    assertEquals(code, 0, err);
  };
  await importLines(toParts("merge/board", "zset", 20_000));
  await redis.call("PEXPIREAT", "merge/board", Date.now() + 3_600_000);
  await good(site, "backup", folder.file("old.kvb"));
  const boards = ["one/board", "one/page", "mass/board", "mass/z", "later/board", "merge/board"];
  for (const key of boards) {
    await redis.call("DEL", key);
    await redis.call("ZADD", key, 1, "a", 2, "b");
  }
  for (const key of ["one/list", "list/jobs"]) await redis.call("RPUSH", key, "a", "b");
  await importLines(
    ["mass/", "later/", "list/"].flatMap(toStrings).map(({ key }) => ({ key, value: "old" })),
  );
  const before = await readContents(site);
  await using agent = startAgent(site, url, []);
  await agent.says(/is restorable from/);

  await importLines(
    toParts("one/board", "zset", 21_000),
    toParts("one/page", "set", 3000),
    toParts("one/list", "list", 21_000),
    toParts("one/new", "set", 20_000),
  );
  await good(site, "restore", folder.file("old.kvb"), "--prefix", "merge/", "--merge");
  await importLines(
    toParts("mass/board", "zset", 50_000),
    toStrings("mass/"),
    toParts("mass/new", "set", 20_000),
    toParts("mass/z", "zset", 3000),
  );
  await importLines(toStrings("later/"), toParts("later/board", "zset", 20_000));
  await redis.call("ZADD", "later/board", 1e6, "later");
  await importLines(toStrings("list/"), toParts("list/jobs", "list", 20_000));
  await redis.call("RPUSH", "list/jobs", "later");
  const wantedMs = Date.now() + 2500;
  await until("the backup has the accidents", 120_000, async () => {
    await kv.set("mark", "x");
    const { restorable } = JSON.parse((await run(["backups", url, "-o", "json"])).out);
    return restorable.at(-1).toMs > wantedMs;
  });
  await agent.stop();

  const assertRestored = async (prefix) => {
    const select = (contents) =>
      [...contents].filter(([key]) => key.startsWith(prefix))
        .map(([key, { value, expiresMs }]) => [key, value.slice(0, 100), expiresMs !== undefined]);
    assertEquals(select(await readContents(site)), select(before));
  };
  const undo = async (...args) => {
    const { out, err } = await good(site, "history", url, ...args);
    assert(findCommands(err).length > 0, out + err);
    return { listing: err, ...await runPrinted(findCommands(err).at(-1)) };
  };

  for (const key of ["one/board", "one/page", "one/list", "one/new", "merge/board"]) {
    await t.step(`of the key ${key}`, async () => {
      const { code, err, listing } = await undo(key);
      if (key === "one/list") assertMatch(listing, /does not show whether .* of one\/list/);
      assertEquals(code, 0, err);
      await assertRestored(key);
    });
  }
  await t.step("of a mass change", async () => {
    const { code, err } = await undo("--prefix", "mass/");
    // A single page is in doubt, and so is a collection after a pause on a loaded machine.
    const others = findCommands(err).filter((command) => command.includes("--if-revision"));
    assertEquals(code, others.length > 0 ? 1 : 0, err);
    for (const command of others) assertEquals((await runPrinted(command)).code, 0);
    await assertRestored("mass/");
  });
  await t.step("but keeps a collection that was written since", async () => {
    assertMatch((await undo("--prefix", "later/")).err, /written since.*: later\/board/);
    assertEquals(Number(await redis.call("ZCARD", "later/board")), 20_001);
    await assertRestored("later/s/");
  });
  await t.step("or fails, and names a list whose last part may be another client's", async () => {
    const { code, err } = await undo("--prefix", "list/");
    assertMatch(err, /left alone.*: list\/jobs/);
    assertEquals([code, Number(await redis.call("LLEN", "list/jobs"))], [1, 20_001]);
    assertEquals((await runPrinted(findCommands(err)[0])).code, 0);
    await assertRestored("list/");
  });
});
