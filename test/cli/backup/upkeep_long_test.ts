// Tests the upkeep of a repository: retention, a full store, monitoring and verification.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { randomBytes } from "node:crypto";
import { REPOSITORY_RESPONSE_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { run } from "../terminal.ts";
import { s3Error } from "./fake_s3.ts";
import { Folder, LoopbackCluster } from "./loopback_cluster.ts";
import {
  filesOf,
  good,
  kv,
  list,
  restoredValue,
  serveS3,
  startAgent,
} from "./repository_support.ts";

const BUCKET = "s3://bucket/prod";
const DAY_MS = 86_400_000;

/** Takes a backup for each age, with a clock that is behind by that many days. */
async function backUpAt(source, url, agesDays, env = {}) {
  const { now } = Date;
  for (const days of agesDays) {
    await good(source, "put", "a", String(days));
    Date.now = () => now() - days * DAY_MS;
    const { code, err } = await run(["backup", url, "-e", source.url], { env })
      .finally(() => Date.now = now);
    assertEquals(code, 0, err);
  }
}

const count = async (url) => (await list(url)).generations.length;
const basesOf = (path) => filesOf(path).filter((name) => name.includes("/00000001-"));

Deno.test("a retention without a unit, or below an hour, deletes nothing unconfirmed", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await backUpAt(source, folder.path, [20]);
  for (const [i, keep] of ["14", "1209600", "14m", "0s"].entries()) {
    const { code, err } = await kv(source, "backup", folder.path, "--keep", keep);
    assertMatch(err, /backup is complete, but --keep failed.*like 14d/);
    assertEquals((await run(["backups", "prune", folder.path, "--keep", keep])).code, 2);
    assertEquals([code, await count(folder.path)], [1, i + 2]);
  }
  await good(source, "backup", folder.path, "--keep", "1209600", "--confirm-keep");
  assertEquals(await count(folder.path), 5);
});

Deno.test("prune deletes what its dry run lists, and keeps each cluster's last intact backup", async () => {
  using folder = new Folder();
  await using lost = new LoopbackCluster("lost");
  await using source = new LoopbackCluster("source");
  await backUpAt(lost, folder.path, [50, 40]);
  await backUpAt(source, folder.path, [30, 20, 10]);
  Deno.removeSync(basesOf(folder.path).at(-1));
  const prune = async (...flags) => {
    const args = ["backups", "prune", folder.path, "--keep", "14d", "-o", "json", ...flags];
    return JSON.parse((await good(source, ...args)).out).deleted.map((one) => one.clusterId);
  };
  assertEquals([await prune("--dry-run"), await count(folder.path)], [["lost", "source"], 5]);
  assertEquals(
    [await prune("--from", "lost"), await prune(), await prune()],
    [["lost"], ["source"], []],
  );
  const [old, intact] = (await list(folder.path)).generations;
  assertEquals(await restoredValue(folder.path, "--from", old.generation), "40");
  assertEquals(await restoredValue(folder.path, "--from", intact.generation), "20");
  Deno.removeSync(basesOf(folder.path).at(-1));
  assertEquals(await prune(), [], "a damaged generation does not replace another");
});

Deno.test("a full bucket loses only expired generations, and the backup continues", async () => {
  await using s3 = serveS3();
  await using source = new LoopbackCluster("source");
  const { env } = s3;
  await backUpAt(source, BUCKET, [30, 20, 10, 5], env);
  const manifests = () => [...s3.objects.keys()].filter((key) => key.endsWith(".json"));
  const before = manifests();
  const backUp = (...flags) => run(["backup", BUCKET, "-e", source.url, ...flags], { env });
  // Not even a manifest can be replaced until a generation is gone.
  let quota = s3.objects.size;
  s3.intercept = ({ method }, respond) =>
    method === "PUT" && s3.objects.size >= quota ? s3Error(507, "XMinioStorageFull") : respond();
  for (const flags of [[], ["--keep", "14"], ["--keep", "14m"], ["--keep", "60d"]]) {
    assertMatch((await backUp(...flags)).err, /XMinioStorageFull/);
    assertEquals(manifests(), before);
  }
  quota--;
  const { code, err } = await backUp("--keep", "14d");
  assertEquals([code, manifests().slice(0, -1)], [0, before.slice(2)], err);
  assertEquals((await run(["verify", BUCKET], { env })).code, 0);
});

Deno.test("an upload that arrives after its generation's deletion is not taken for damage", async () => {
  await using s3 = serveS3();
  await using source = new LoopbackCluster("source");
  const { env } = s3;
  let arrive;
  s3.intercept = ({ method, url }, respond) => {
    if (arrive !== undefined || method !== "PUT" || !url.endsWith(".kvb")) return respond();
    arrive = respond;
    return s3Error(504, "GatewayTimeout");
  };
  const flags = ["--base-every", "1s", "--keep", "0s", "--confirm-keep"];
  await using agent = startAgent(source, BUCKET, flags, env);
  await agent.says(/deleted the expired/);
  await agent.stop();
  arrive();
  const { code, err } = await run(["verify", BUCKET], { env });
  assertEquals(code, 0, err);
});

Deno.test("the monitor fails, and lists no time, for a generation that lacks an object", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await backUpAt(source, folder.path, [0, 0, 0]);
  const bases = basesOf(folder.path);
  const monitor = () => run(["backups", folder.path, "--max-age", "1h"]);
  Deno.removeSync(bases[0]);
  assertEquals([(await monitor()).code, (await list(folder.path)).restorable.length], [0, 2]);
  Deno.removeSync(bases[2]);
  const { code, out, err } = await monitor();
  assertMatch(err + out, /00000001-\*\.kvb is missing[^]*newest generation is damaged[^]*damaged/);
  assertEquals(code, 1);
});

Deno.test("verify names every damaged generation, and accepts the keys of a key change", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const url = folder.file("repository/");
  const keys = ["old", "new"].map((name) => ["--key-file", folder.file(name)]);
  for (const key of keys) {
    Deno.writeFileSync(key[1], randomBytes(32));
    for (let i = 0; i < 2; i++) await good(source, "backup", url, ...key);
  }
  const verify = () => run(["verify", url, ...keys.flat()]);
  assertEquals([(await verify()).code, (await run(["verify", url, ...keys[1]])).code], [0, 1]);
  const [oversized, , flipped, missing] = basesOf(url);
  Deno.truncateSync(oversized, 2 ** 36);
  Deno.writeFileSync(flipped, Deno.readFileSync(flipped).reverse());
  Deno.removeSync(missing);
  const { code, err } = await verify();
  assertMatch(err, /so large an object[^]*is intact[^]*checksum does not match[^]*is missing/);
  assertEquals(code, 1);
});

Deno.test("objects are transferred several at a time, and an oversized one is not read", async () => {
  await using s3 = serveS3();
  await using source = new LoopbackCluster("source");
  const { env } = s3;
  for (let i = 0; i < 8; i++) {
    const put = { kind: "put", key: `k${i}`, value: randomBytes(700_000), contentType: "a/b" };
    source.node.applyAt(put.key, put);
  }
  const most = { GET: 0, PUT: 0 };
  let running = 0;
  s3.intercept = async ({ method, url }, respond) => {
    if (!url.endsWith(".kvb")) return respond();
    most[method] = Math.max(most[method], ++running);
    // A lone request waits, so that the spool fills behind it.
    await new Promise((resolve) => setTimeout(resolve, most[method] > 1 ? 0 : 500));
    running--;
    return respond();
  };
  assertEquals((await run(["backup", BUCKET, "-e", source.url], { env })).code, 0);
  assertEquals((await run(["verify", BUCKET], { env })).code, 0);
  assert(most.GET > 1 && most.PUT > 1, JSON.stringify(most));
  // The body never continues, so reading it whole would time out.
  const headers = { "content-length": String(2 * REPOSITORY_RESPONSE_SIZE_BYTES_MAX) };
  s3.intercept = ({ url }, respond) =>
    url.includes("/00000002-")
      ? new Response(new ReadableStream({ start: (to) => to.enqueue(new Uint8Array(1)) }), {
        headers,
      })
      : respond();
  assertMatch((await run(["verify", BUCKET], { env })).err, /00000002-\S+ is damaged: no backup/);
});
