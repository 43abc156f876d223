// Backward compatibility tests against data directories and backups that `record.ts` recorded with
// earlier format versions. New versions add fixtures and must never change existing ones.

import { assertAlmostEquals, assertEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { Level } from "../../../src/base/levels.ts";
import { parseRedisAddress, RedisConnection } from "../../../src/cli/import/redis_connection.ts";
import { connect } from "../../../src/client/mod.ts";
import { run } from "../../cli/terminal.ts";
import { REPOSITORY_KEY, unpackFolder } from "../archive.ts";
import { type ExpectedRecord, FAR_DEADLINE_MS, readRecords } from "../records.ts";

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

/** Restarts the only node of `cluster` on the data directory of `version`. */
async function openRecorded(cluster: TestCluster, version: string) {
  const [node] = cluster.nodes;
  await cluster.kill(node);
  await Deno.remove(node.dataDir, { recursive: true }).catch(() => {});
  unpackFolder(Deno.readFileSync(new URL(`${version}/node.zst`, ROOT)), node.dataDir);
  cluster.spawn(node);
  await cluster.ready(60_000);
  return node;
}

const versions = [...Deno.readDirSync(ROOT)].map(({ name }) => name).filter((name) =>
  /^v\d+$/.test(name)
);

for (const version of versions) {
  const expected = expectedOf(version);

  Deno.test(`a node opens a ${version} data directory, serves its data and accepts writes`, async () => {
    const dir = Deno.makeTempDirSync({ prefix: "pontoon-formats-" });
    try {
      unpackFolder(Deno.readFileSync(new URL(`${version}/node.zst`, ROOT)), `${dir}/n1`);
      await using cluster = TestCluster.start({ nodes: 1, partitions: 2, dir });
      await cluster.ready(60_000);
      const [node] = cluster.nodes;
      assertEquals(await readRecords(node.http), expected.records);
      const put = (headers: HeadersInit, key: string, body: string) =>
        fetch(`http://${node.http}/key/${key}`, { method: "PUT", headers, body });
      const fresh = await put({}, "text", "new");
      assertEquals([fresh.status, typeof (await fresh.json()).revision], [200, "number"]);
      // A restart must read the new write as well as the recorded data.
      await cluster.kill(node);
      cluster.spawn(node);
      await cluster.ready(60_000);
      assertEquals((await readRecords(node.http)).length, expected.records.length);
      const text = await fetch(`http://${node.http}/key/text?raw`);
      assertEquals(await text.text(), "new");
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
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
      await using cluster = TestCluster.start({ nodes: 1, partitions: 3 });
      await cluster.ready(60_000);
      const restored = await run(["restore", file, "-e", cluster.nodes[0].http, "-o", "json"]);
      assertEquals(restored.code, 0, restored.err);
      assertEquals(JSON.parse(restored.out), {
        content: expected.backup.content,
        checked: true,
      });
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  });

  if (Number(version.slice(1)) >= Level.Unattended) {
    Deno.test(`the delayed messages and the Redis marks of ${version} are kept`, async () => {
      await using cluster = TestCluster.start({ nodes: 1, partitions: 2 });
      const node = await openRecorded(cluster, version);
      // Readers do not see a mark, but the content hash of a backup covers it.
      const made = await run(["backup", `${cluster.dir}/now.kvb`, "-o", "json", "-e", node.http]);
      assertEquals(JSON.parse(made.out).content, expected.repository);
      await using kv = await connect([`http://${node.http}`]);
      for (const tag of ["a", "b"]) {
        const queue = kv.queue(`${tag}-delayed`);
        const message = await queue.tryReceive();
        assertEquals([message.value, await message.done()], ["due", true]);
        assertEquals(await queue.tryReceive(), undefined);
        assertEquals(await kv.count({ prefix: `{queue/${tag}-delayed}/s/` }), 1);
      }
    });
  }

  if (Number(version.slice(1)) >= Level.Progress) {
    Deno.test(`the absolute deadlines, places and functions of ${version} are kept`, async () => {
      await using cluster = TestCluster.start({ nodes: 1, partitions: 2, redis: true });
      const node = await openRecorded(cluster, version);
      const address = parseRedisAddress({ redis: `redis://127.0.0.1:${node.redis.plain}` });
      using redis = await RedisConnection.open(address, AbortSignal.timeout(60_000));
      for (const tag of ["a", "b"]) {
        assertEquals(await redis.run("PEXPIRETIME", `${tag}-deadline`), FAR_DEADLINE_MS);
        const near = ["FROMLONLAT", "10", "50", "BYRADIUS", "1", "m"];
        assertEquals(await redis.run("GEOSEARCH", `${tag}-places`, ...near), ["here"]);
        assertEquals(await redis.run("FCALL", `${tag}_name`, "0"), tag);
      }
    });
  }

  if (expected.caches !== undefined) {
    Deno.test(`the cache rules, HyperLogLogs, locks and queues of ${version} work`, async () => {
      await using cluster = TestCluster.start({ nodes: 1, partitions: 2, redis: true });
      const node = await openRecorded(cluster, version);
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
    });
  }

  if (expected.repository === undefined) continue;
  const unpack = (name: string, folder: string) =>
    unpackFolder(Deno.readFileSync(new URL(`${version}/${name}.zst`, ROOT)), folder);

  Deno.test(`a ${version} read replica serves its own copy, and then follows the voter`, async () => {
    await using cluster = TestCluster.start({ nodes: 1, partitions: 2 });
    const [node] = cluster.nodes;
    await cluster.kill(node);
    await Deno.remove(node.dataDir, { recursive: true }).catch(() => {});
    unpack("node", node.dataDir);
    unpack("read-replica", `${cluster.dir}/r1`);
    const replica = cluster.join("r1", node, ["--role", "read-replica"]);
    const readStale = () => readRecords(replica.http, "&consistency=stale").catch(() => []);
    const hasKeys = (count: number) => async () => (await readStale()).length === count;
    await until("the read replica serves alone", 60_000, hasKeys(expected.records.length));
    assertEquals(await readStale(), expected.records);
    cluster.spawn(node);
    await cluster.ready(60_000);
    const put = await fetch(`http://${replica.http}/key/added`, { method: "PUT", body: "new" });
    assertEquals([put.status, (await put.json()).created], [201, true]);
    await until("the read replica follows", 60_000, hasKeys(expected.records.length + 1));
  });

  for (const kind of ["plain", "encrypted"]) {
    Deno.test(`a ${version} ${kind} repository verifies and restores`, async () => {
      await using cluster = TestCluster.start({ nodes: 1, partitions: 3 });
      unpack(`${kind}-repository`, `${cluster.dir}/repository`);
      Deno.writeTextFileSync(`${cluster.dir}/key`, REPOSITORY_KEY);
      const key = kind === "plain" ? [] : ["--key-file", `${cluster.dir}/key`];
      const source = [`${cluster.dir}/repository/`, ...key];
      const verified = await run(["verify", ...source]);
      assertEquals(verified.code, 0, verified.err);
      await cluster.ready(60_000);
      const restored = await run(["restore", ...source, "-e", cluster.nodes[0].http, "-o", "json"]);
      assertEquals(restored.code, 0, restored.err);
      const { content, checked } = JSON.parse(restored.out);
      assertEquals([content, checked], [expected.repository, true]);
    });
  }
}

Deno.test("the fixtures match their recorded digests", () => {
  const digests = versions.toSorted().flatMap((version) =>
    [...Deno.readDirSync(new URL(version, ROOT))].map(({ name }) => name).sort().map((name) => {
      const bytes = Deno.readFileSync(new URL(`${version}/${name}`, ROOT));
      return `${version}/${name} ${createHash("sha256").update(bytes).digest("hex")}`;
    })
  );
  assertEquals(digests, Deno.readTextFileSync(new URL("digests.txt", ROOT)).trim().split("\n"));
});
