// Backward compatibility test against the data directory that `../record_edge.ts` recorded.

import { assertAlmostEquals, assertEquals, assertNotMatch, assertRejects } from "@std/assert";
import { EdgeProcess } from "../../../scripts/support/edge_process.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { parseRedisAddress, RedisConnection } from "../../../src/cli/import/redis_connection.ts";
import { Folder } from "../../cli/backup/loopback_cluster.ts";
import { unpackFolder } from "../archive.ts";
import { FAR_DEADLINE_MS, readRecords } from "../records.ts";

const FIXTURE = new URL("../edge_v1/", import.meta.url);
/** The proxy computes a deadline from a TTL, so it is late by the delay of the response. */
const DEADLINE_ERROR_MS_MAX = 60_000;

Deno.test("a proxy opens the files of format 1 whole, without a cluster", async () => {
  const expected = JSON.parse(Deno.readTextFileSync(new URL("expected.jsonl", FIXTURE)));
  using folder = new Folder();
  unpackFolder(Deno.readFileSync(new URL("proxy.zst", FIXTURE)), folder.file("edge"));
  const [http, redisPort, absent] = freePorts(3).map((port) => `127.0.0.1:${port}`);
  await using edge = new EdgeProcess(folder.file("edge"), [
    ...["--upstream", absent, "--http", http, "--redis-stale", redisPort],
    ...Object.keys(expected).flatMap((prefix) => ["--prefix", prefix]),
  ]);
  const health = await until(
    "the proxy responds",
    90_000,
    () => fetch(`http://${http}/health/ready`).then((response) => response.json(), () => undefined),
  );
  assertEquals([health.ready, health.durable, health.uncopied], [true, true, 2]);
  for (const [prefix, records] of Object.entries(expected)) {
    const query = `&prefix=${encodeURI(prefix)}&consistency=stale`;
    assertEquals(await readRecords(http, query), records);
  }

  const address = parseRedisAddress({ redis: `redis://${redisPort}` });
  using redis = await RedisConnection.open(address, AbortSignal.timeout(60_000));
  // The keys with the tag "a" are in the image, and those with "b" in the appended changes.
  for (const tag of ["a", "b"]) {
    assertEquals(await redis.run("GET", `prices/${tag}-\xff\0`), "\0\x80\xff");
    assertEquals(await redis.run("HGET", `prices/${tag}-hash`, "tea"), "3.20");
    const deadlineMs = Number(await redis.run("PEXPIRETIME", `prices/${tag}-deadline`));
    assertAlmostEquals(deadlineMs, FAR_DEADLINE_MS, DEADLINE_ERROR_MS_MAX);
    await assertRejects(() => redis.run("LLEN", `prices/${tag}-uncopied`), Error, "large");
  }
  assertEquals(await redis.run("EXISTS", "prices/removed"), 0);
  assertNotMatch(Deno.readTextFileSync(edge.logFile), /edge\.copy_(damaged|truncated|deleted)/);
});
