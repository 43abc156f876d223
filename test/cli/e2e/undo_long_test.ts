// Makes random accidents with every data type on a real node, pastes the commands that `kv history`
// prints into real shells, and compares the data with the state before.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { lacks } from "../../support/needs.ts";
import { testSeed } from "../../support/seed.ts";
import { Folder } from "../backup/loopback_cluster.ts";
import { good, startAgent } from "../backup/repository_support.ts";
import { findCommands, paste } from "../shells.ts";
import { run } from "../terminal.ts";
import { readContents, startSite } from "./migration_support.ts";

const HOUR_MS = 3_600_000;
/** Parts of keys that a shell, a terminal or the option parser could misread. One is binary. */
const NAMES = [
  "a",
  "-v",
  "=ls",
  "~",
  "!!",
  "*",
  "[a]",
  "a b",
  "it's",
  "#",
  "$x",
  "\x1b[2J",
  "\xff",
];

const range = (count) => Array.from({ length: count }, (_, i) => i);
const items = (count) => range(count).map((i) => `item-${i}`.padEnd(40, "."));
const key64 = (key) => bytesFromLatin1(key).toBase64({ alphabet: "base64url" });

const call = (redis, words) => redis.call(...words.map((word) => bytesFromLatin1(String(word))));

/** For each type, the commands that create a key with `n` items, and those that can spoil it. */
const TYPES = {
  string: (key, n) => ({
    create: [["SET", key, items(n).join()]],
    spoil: [["APPEND", key, "!"], ["SETRANGE", key, 2, "bad"]],
  }),
  counter: (key, n) => ({ create: [["INCRBY", key, n]], spoil: [["DECRBY", key, 7]] }),
  bitmap: (key, n) => ({ create: [["SETBIT", key, 8 * n, 1]], spoil: [["SETBIT", key, 0, 1]] }),
  hyperloglog: (key, n) => ({
    create: [["PFADD", key, ...items(n)]],
    spoil: [["PFADD", key, ...range(500)]],
  }),
  hash: (key, n) => ({
    create: [["HSET", key, ...items(n).flatMap((item, i) => [item, i])]],
    spoil: [["HDEL", key, ...items(n - 2)], ["HSET", key, items(1)[0], "bad"]],
  }),
  list: (key, n) => ({
    create: [["RPUSH", key, ...items(n)]],
    spoil: [["LTRIM", key, 0, 1], ["LPOP", key, n], ["LSET", key, 1, "bad"]],
  }),
  set: (key, n) => ({
    create: [["SADD", key, ...items(n)]],
    spoil: [["SPOP", key, n - 1], ["SADD", key, "bad"]],
  }),
  zset: (key, n) => ({
    create: [["ZADD", key, ...items(n).flatMap((item, i) => [i, item])]],
    spoil: [["ZREMRANGEBYSCORE", key, 2, "+inf"], ["ZREMRANGEBYRANK", key, 0, n >> 1]],
  }),
  geo: (key, n) => ({
    create: [["GEOADD", key, ...items(n).flatMap((item, i) => [i % 180, i % 80, item])]],
    spoil: [["GEOADD", key, 5, 5, items(1)[0]]],
  }),
  stream: (key, n) => ({
    create: [
      ...items(Math.min(n, 40)).map((item) => ["XADD", key, "*", "f", item.repeat(1 + n / 40)]),
      ["XGROUP", "CREATE", key, "workers", 0],
      ["XREADGROUP", "GROUP", "workers", "w", "COUNT", 2, "STREAMS", key, ">"],
    ],
    spoil: [["XTRIM", key, "MAXLEN", 1], ["XGROUP", "DESTROY", key, "workers"]],
  }),
};

const spoilAny = (key) => [
  ["DEL", key],
  ["SET", key, "bad"],
  ["SET", key, "bad", "PX", 200],
  ["PEXPIRE", key, 200],
  ["EXPIRE", key, 600],
];

/** Creates a key of each type and size, and returns the commands that can spoil each. */
async function populate({ kv, redis }, random, nameKey) {
  const spoilers = new Map();
  for (const [type, describe] of Object.entries(TYPES)) {
    for (const size of [5, 3000]) {
      const key = nameKey(`${type}${size}`);
      const { create, spoil } = describe(key, size);
      const expiry = random.pick([
        [],
        [["PEXPIRE", key, 5 * HOUR_MS]],
        [["PEXPIREAT", key, Date.now() + 9 * HOUR_MS]],
      ]);
      for (const command of [...create, ...expiry]) await call(redis, command);
      const own = [...spoil, ...expiry.length > 0 ? [["PERSIST", key]] : []];
      const isTidied = type === "zset" && size > 5;
      spoilers.set(key, isTidied ? spoil : random.pick([own, spoilAny(key)]));
    }
  }
  for (const value of [{ n: [1, "é"] }, random.bytes(200_000)]) {
    const key = nameKey(value.n ? "json" : "bytes");
    await kv.set(bytesFromLatin1(key), value);
    spoilers.set(key, spoilAny(key));
  }
  return spoilers;
}

/** Accidents with all keys of a prefix. */
const MASS_ACCIDENTS = {
  deletion: (site, prefix) => good(site, "del", "--key64", `--prefix=${key64(prefix)}`),
  import: async (site, prefix, keys) => {
    const all = [...keys, ...range(30).map((i) => `${prefix}new/${i}`)];
    const stdin = all.map((key) => JSON.stringify({ key64: key64(key), value: "bad" })).join("\n");
    assertEquals((await run(["import", "-e", site.url], { stdin })).code, 0);
  },
  script: async ({ redis }, _prefix, keys) => {
    for (const key of keys.slice(0, 60)) await call(redis, ["PEXPIRE", key, 200]);
  },
};

/** Reads every key with its deadline. A collection's pages do not depend on how it was built. */
async function readState(site) {
  const contents = await readContents(site);
  for (const [key, entry] of contents) {
    if (entry.expiresMs) entry.expiresMs = Number(await call(site.redis, ["PEXPIRETIME", key]));
  }
  return contents;
}

function assertState(actual, expected) {
  assertEquals([...actual.keys()].sort(), [...expected.keys()].sort());
  for (const [key, { expiresMs = 0, ...wanted }] of expected) {
    const { expiresMs: foundMs = 0, ...found } = actual.get(key);
    assertEquals(found, wanted, key);
    // A TTL is converted between the partition's clock and the wall clock.
    assert(Math.abs(foundMs - expiresMs) < 2000, `${key} expires at ${foundMs}, not ${expiresMs}`);
  }
}

async function runPasted(command) {
  const end = await run(await paste(command));
  assertEquals(end.code, 0, `${command}: ${end.err}`);
  return end;
}

Deno.test({
  name: "the printed commands undo random accidents, and keep the writes after them",
  ignore: lacks("zsh"),
  async fn() {
    const random = new SeededRandom(testSeed());
    using folder = new Folder();
    await using site = await startSite({ nodes: 1 });
    const url = folder.file("my backups!/");
    const tenants = [];
    const addTenant = async (accident) => {
      const prefix = `${random.pick(NAMES)}${accident}/`;
      const keys = [...(await populate(site, random, (name) => prefix + name)).keys()];
      const rows = range(random.pick([40, 2500])).map((i) => `${prefix}row/${i}`);
      await site.kv.batch(
        rows.map((key) => ({ op: "put", key: bytesFromLatin1(key), value: key })),
      );
      tenants.push({ accident, prefix, keys: [...keys, ...rows] });
    };
    // Some earlier values are in the backup's copy, and the others among its changes.
    const accidents = Object.keys(MASS_ACCIDENTS).sort(() => random.float() - 0.5);
    await addTenant(accidents[0]);
    await using agent = startAgent(site, url, ["--base-every", random.pick(["7s", "1h"])]);
    await agent.says(/is restorable from/);
    for (const accident of accidents.slice(1)) await addTenant(accident);
    const spoilers = await populate(site, random, (name) => random.pick(NAMES) + name);
    const expected = await readState(site);
    const awaitBackup = async () => {
      const { revision } = await site.kv.set("mark", "x");
      expected.set("mark", { value: "x", contentType: (await site.kv.get("mark")).contentType });
      // The backup must also show that nothing has followed.
      const wantedMs = Date.now() + 2500;
      await until(`revision ${revision} is uploaded`, 120_000, async () => {
        const { restorable } = JSON.parse((await run(["backups", url, "-o", "json"])).out);
        return restorable.at(-1).toMs > wantedMs;
      });
    };
    const writeLater = async (key) => {
      await site.kv.set(bytesFromLatin1(key), "later", { contentType: "text/plain" });
      expected.set(key, { value: "later", contentType: "text/plain" });
    };
    // An accident stands out only after some quiet seconds.
    await new Promise((resolve) => setTimeout(resolve, 10_000));

    for (const commands of spoilers.values()) await call(site.redis, random.pick(commands));
    await site.redis.call("SET", "=created", "bad");
    for (const { accident, prefix, keys } of tenants) {
      await MASS_ACCIDENTS[accident](site, prefix, keys);
      await writeLater(keys[random.int(20)]);
      // A script cannot be told from another client that writes in the same second.
      if (accident !== "script") await writeLater(`${prefix}later`);
    }
    await awaitBackup();
    if (random.chance(0.5)) await agent.stop();

    const list = async (...args) => {
      const listing = await good(site, "history", url, "--key64", ...args);
      return { ...listing, commands: findCommands(listing.err) };
    };
    for (const key of [...spoilers.keys(), "=created"]) {
      const { commands, out, err } = await list(bytesFromLatin1(key).toBase64());
      assert(commands.length > 0, `${key}: ${out}${err}`);
      await runPasted(commands.at(-1));
    }
    for (const { prefix, keys } of tenants) {
      const { commands, out, err } = await list(`--prefix=${key64(prefix)}`);
      const [preview, undo] = commands.slice(-2);
      assertMatch(preview ?? "", /--dry-run/, out + err);
      // The backup does not have this write.
      await writeLater(keys[20 + random.int(20)]);
      const spoiled = await readState(site);
      const predicted = (await runPasted(preview)).out.match(/would put back .*/)[0];
      assertState(await readState(site), spoiled);
      const done = (await runPasted(undo)).out;
      assertEquals(done.match(/[\d,]*\d/g), predicted.match(/[\d,]*\d/g));
      assertMatch((await runPasted(undo)).out, /^put back 0 keys, deleted 0 /);
    }
    assertState(await readState(site), expected);
  },
});
