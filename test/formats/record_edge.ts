// Records the fixture for `e2e/edge_copy_long_test.ts`: the data directory of an edge proxy, and
// the cluster's own responses for the same keys. It was run once, with version 0.10.0:
//
//   deno run -A --lock=deno.lock test/formats/record_edge.ts test/formats/edge_v1

import { assert, equal } from "@std/assert";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { EdgeProcess } from "../../scripts/support/edge_process.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";
import { parseRedisAddress, RedisConnection } from "../../src/cli/import/redis_connection.ts";
import { packFolder } from "./archive.ts";
import { FAR_DEADLINE_MS, readRecords } from "./records.ts";

const PREFIXES = ["prices/", "grüße/", "empty/"];
/** Enough data for a collection that is too large to copy. */
const LARGE = Array.from({ length: 1200 }, (_, i) => `${i}`.padEnd(1000, "x"));

await using cluster = TestCluster.start({ nodes: 1, partitions: 4, redis: true });
await cluster.ready(120_000);
const [node] = cluster.nodes;
const address = parseRedisAddress({ redis: `redis://127.0.0.1:${node.redis.plain}` });
using redis = await RedisConnection.open(address, AbortSignal.timeout(120_000));

async function put(key, body, type) {
  const headers = { "content-type": type };
  const response = await fetch(`http://${node.http}/key/${key}`, { method: "PUT", body, headers });
  assert(response.ok, await response.text());
}

async function writeEveryKind(tag) {
  await put(`prices/${tag}-json`, '{"cents":320}', "application/json");
  await put(`grüße/${tag}`, "Grüße", "text/plain; charset=utf-8");
  await redis.run("SET", `prices/${tag}-\xff\0`, "\0\x80\xff");
  await redis.run("SET", `prices/${tag}-empty`, "");
  await redis.run("SET", `prices/${tag}-deadline`, "v", "PXAT", `${FAR_DEADLINE_MS}`);
  await redis.run("HSET", `prices/${tag}-hash`, "tea", "3.20");
  await redis.run("RPUSH", `prices/${tag}-uncopied`, ...LARGE);
}

async function readPrefixes(http, query = "") {
  const scans = PREFIXES.map((prefix) => readRecords(http, `&prefix=${encodeURI(prefix)}${query}`));
  return Object.fromEntries((await Promise.all(scans)).map((keys, i) => [PREFIXES[i], keys]));
}

const http = `127.0.0.1:${freePorts(1)[0]}`;

async function awaitCopy() {
  const records = await readPrefixes(node.http);
  await until("the proxy has every write", 120_000, async () => {
    const health = await fetch(`http://${http}/health/ready`).catch(() => undefined);
    return (await health?.json())?.ready &&
      equal(await readPrefixes(http, "&consistency=stale"), records);
  });
  return records;
}

// The keys with the tag "a" are in the image, and those with "b" in the appended changes.
await writeEveryKind("a");
await redis.run("MSET", "prices/removed", "old", "prices/replaced", "old");
const dir = `${cluster.dir}/edge`;
const prefixFlags = PREFIXES.flatMap((prefix) => ["--prefix", prefix]);
await using edge = new EdgeProcess(dir, ["--upstream", node.http, "--http", http, ...prefixFlags]);
await awaitCopy();
await writeEveryKind("b");
await awaitCopy();
await redis.run("DEL", "prices/removed");
await redis.run("SET", "prices/replaced", "new");
const records = await awaitCopy();
await edge.stop("SIGTERM");

const [out] = Deno.args;
Deno.mkdirSync(out);
Deno.writeFileSync(`${out}/proxy.zst`, packFolder(dir));
Deno.writeTextFileSync(`${out}/expected.jsonl`, `${JSON.stringify(records)}\n`);
for (const { name } of Deno.readDirSync(dir)) console.log(name);
