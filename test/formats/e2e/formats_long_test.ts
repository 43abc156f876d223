// Backward compatibility tests against data directories and backups that `record.ts` recorded with
// earlier format versions. New versions add fixtures and must never change existing ones.

import { assertAlmostEquals, assertEquals, equal } from "@std/assert";
import { createHash } from "node:crypto";
import { TestCluster, type TestNode } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { Level } from "../../../src/base/levels.ts";
import { parseRedisAddress, RedisConnection } from "../../../src/cli/import/redis_connection.ts";
import { connect } from "../../../src/client/mod.ts";
import { Folder } from "../../cli/backup/loopback_cluster.ts";
import { run } from "../../cli/terminal.ts";
import { startInlineNode } from "../../support/inline_node.ts";
import { REPOSITORY_KEY, unpackFolder } from "../archive.ts";
import { type ExpectedRecord, FAR_DEADLINE_MS, readRecords } from "../records.ts";

/** The flags that restore a fixture whole, however long ago its keys have expired. */
const RESUMED = ["--expiry", "restore-point"];
const ROOT = new URL("../", import.meta.url);

interface Expected {
  readonly records: readonly ExpectedRecord[];
  readonly backup: { readonly content: unknown; readonly sha256: string };
  /** Content hash of the repositories' last point. Versions before 24 have no repositories. */
  readonly repository?: unknown;
  /** The cache rules. Versions before 25 have none. */
  readonly caches?: readonly { readonly prefix: string; readonly policy: string }[];
}

function expectedOf(version: string): Expected {
  return JSON.parse(Deno.readTextFileSync(new URL(`${version}/expected.jsonl`, ROOT)));
}

function unpack(version: string, name: string, folder: string): void {
  unpackFolder(Deno.readFileSync(new URL(`${version}/${name}.zst`, ROOT)), folder);
}

async function checkMarksAndDelays(node: TestNode, expected: Expected) {
  // Readers do not see a mark, but the content hash of a backup covers it.
  const made = await run(["backup", `${node.dataDir}.kvb`, "-o", "json", "-e", node.http]);
  assertEquals(JSON.parse(made.out).content, expected.repository);
  await using kv = await connect([`http://${node.http}`]);
  for (const tag of ["a", "b"]) {
    const queue = kv.queue(`${tag}-delayed`);
    const message = await queue.tryReceive();
    assertEquals([message.value, await message.done()], ["due", true]);
    assertEquals(await queue.tryReceive(), undefined);
    assertEquals(await kv.count({ prefix: `{queue/${tag}-delayed}/s/` }), 1);
  }
}

async function checkDeadlinesAndFunctions(node: TestNode) {
  const address = parseRedisAddress({ redis: `redis://127.0.0.1:${node.redis.plain}` });
  using redis = await RedisConnection.open(address, AbortSignal.timeout(60_000));
  for (const tag of ["a", "b"]) {
    assertEquals(await redis.run("PEXPIRETIME", `${tag}-deadline`), FAR_DEADLINE_MS);
    const near = ["FROMLONLAT", "10", "50", "BYRADIUS", "1", "m"];
    assertEquals(await redis.run("GEOSEARCH", `${tag}-places`, ...near), ["here"]);
    assertEquals(await redis.run("FCALL", `${tag}_name`, "0"), tag);
  }
}

async function checkCachesAndQueues(node: TestNode, expected: Expected) {
  const { caches } = await (await fetch(`http://${node.http}/cluster/status`)).json();
  const toRule = ({ prefix, policy, redisOnly = false }) => ({ prefix, policy, redisOnly });
  assertEquals(caches.map(toRule), expected.caches.map(toRule));
  const address = parseRedisAddress({ redis: `redis://127.0.0.1:${node.redis.plain}` });
  using redis = await RedisConnection.open(address, AbortSignal.timeout(60_000));
  await using kv = await connect([`http://${node.http}`]);
  // The keys with the tag "a" are in snapshots, and those with "b" only in the log.
  for (const tag of ["a", "b"]) {
    assertEquals(await redis.run("PFCOUNT", `${tag}-sparse`), 3);
    assertAlmostEquals(Number(await redis.run("PFCOUNT", `${tag}-dense`)), 5000, 100);
    assertEquals(await kv.tryLock(tag), undefined);
    // One of the queue's three messages is still claimed by its receiver.
    const queue = kv.queue(`${tag}-mail`);
    for (let i = 0; i < 2; i++) {
      const message = await queue.tryReceive();
      assertEquals([message.attempt, await message.done()], [1, true]);
    }
    assertEquals([await queue.tryReceive(), await queue.size()], [undefined, 1]);
  }
}

/** Starts a read replica on its recorded directory while the voter is down. */
async function openReadReplica(cluster: TestCluster, version: string, expected: Expected) {
  unpack(version, "read-replica", `${cluster.dir}/r1`);
  const replica = cluster.join("r1", cluster.nodes[0], ["--role", "read-replica"]);
  const readStale = () => readRecords(replica.http, "&consistency=stale").catch(() => []);
  const records = await until("the read replica serves alone", 60_000, async () => {
    const records = await readStale();
    return records.length === expected.records.length && records;
  });
  assertEquals(records, expected.records);
  return { replica, readStale };
}

const put = ({ http }: TestNode, key: string) =>
  fetch(`http://${http}/key/${key}`, { method: "PUT", body: "new" });

const fixtures = [...Deno.readDirSync(ROOT)].map(({ name }) => name).filter((name) =>
  /^((edge_|outbox_)?v\d+|clusters)$/.test(name)
);
const versions = fixtures.filter((name) => name.startsWith("v"));

for (const version of versions) {
  const expected = expectedOf(version);

  Deno.test(`a node opens a ${version} data directory, serves its data and accepts writes`, async (t) => {
    using folder = new Folder();
    unpack(version, "node", folder.file("n1"));
    await using cluster = TestCluster.start({
      nodes: 1,
      partitions: 2,
      dir: folder.path,
      redis: true,
    });
    await cluster.ready();
    const [node] = cluster.nodes;
    assertEquals(await readRecords(node.http), expected.records);
    const level = Number(version.slice(1));
    if (level >= Level.Unattended) {
      await t.step("Redis marks and delayed messages", () => checkMarksAndDelays(node, expected));
    }
    if (level >= Level.Progress) {
      await t.step("deadlines, places and functions", () => checkDeadlinesAndFunctions(node));
    }
    if (expected.caches !== undefined) {
      await t.step(
        "caches, HyperLogLogs, locks, queues",
        () => checkCachesAndQueues(node, expected),
      );
    }
    const fresh = await put(node, "text");
    assertEquals([fresh.status, typeof (await fresh.json()).revision], [200, "number"]);
    const written = await readRecords(node.http);

    await cluster.kill(node);
    const copy = expected.repository && await openReadReplica(cluster, version, expected);
    cluster.spawn(node);
    await cluster.ready();
    // A restart must read the new writes as well as the recorded data.
    assertEquals(await readRecords(node.http), written);
    assertEquals(await (await fetch(`http://${node.http}/key/text?raw`)).text(), "new");
    if (!copy) return;
    const added = await put(copy.replica, "added");
    assertEquals([added.status, (await added.json()).created], [201, true]);
    const all = await readRecords(node.http);
    await until("the read replica follows", 60_000, async () => equal(await copy.readStale(), all));
  });

  Deno.test(`a ${version} backup verifies and restores`, async () => {
    const dir = Deno.makeTempDirSync({ prefix: "pontoon-formats-" });
    try {
      // Work on a copy, because a restore writes its checkpoint next to the file.
      const file = `${dir}/backup.kvb`;
      Deno.copyFileSync(new URL(`${version}/backup.kvb`, ROOT), file);
      const verified = await run(["verify", file, "--at", "copy", "-o", "json"]);
      assertEquals(verified.code, 0, verified.err);
      assertEquals(JSON.parse(verified.out).content, expected.backup.content);
      await using target = await startInlineNode(`${dir}/target`, 3);
      const restored = await run(["restore", file, ...RESUMED, "-e", target.http, "-o", "json"]);
      assertEquals(restored.code, 0, restored.err);
      assertEquals(JSON.parse(restored.out), {
        content: expected.backup.content,
        checked: true,
      });
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  });

  if (expected.repository === undefined) continue;
  for (const kind of ["plain", "encrypted"]) {
    Deno.test(`a ${version} ${kind} repository verifies and restores`, async () => {
      using folder = new Folder();
      unpack(version, `${kind}-repository`, folder.file("repository"));
      Deno.writeTextFileSync(folder.file("key"), REPOSITORY_KEY);
      const key = kind === "plain" ? [] : ["--key-file", folder.file("key")];
      const source = [`${folder.path}/repository/`, ...key];
      const verified = await run(["verify", ...source]);
      assertEquals(verified.code, 0, verified.err);
      await using target = await startInlineNode(folder.file("target"), 3);
      const restored = await run([
        "restore",
        ...source,
        ...RESUMED,
        "-e",
        target.http,
        "-o",
        "json",
      ]);
      assertEquals(restored.code, 0, restored.err);
      const { content, checked } = JSON.parse(restored.out);
      assertEquals([content, checked], [expected.repository, true]);
    });
  }
}

Deno.test("the fixtures match their recorded digests", () => {
  const digests = fixtures.toSorted().flatMap((version) =>
    [...Deno.readDirSync(new URL(version, ROOT))].map(({ name }) => name).sort().map((name) => {
      const bytes = Deno.readFileSync(new URL(`${version}/${name}`, ROOT));
      return `${version}/${name} ${createHash("sha256").update(bytes).digest("hex")}`;
    })
  );
  assertEquals(digests, Deno.readTextFileSync(new URL("digests.txt", ROOT)).trim().split("\n"));
});
