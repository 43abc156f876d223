// Tests backup repositories: directories, the S3 protocol, encryption, restorable intervals,
// retention and concurrent writers.

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { randomBytes } from "node:crypto";
import { readdirSync } from "node:fs";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { concatBytes } from "../../../src/base/bytes.ts";
import { decodeManifest, encodeManifest } from "../../../src/cli/repository/manifest.ts";
import { selectExpired } from "../../../src/cli/repository/retention.ts";
import { S3Store } from "../../../src/cli/repository/s3_store.ts";
import { Timeline } from "../../../src/cli/repository/timeline.ts";
import { run } from "../terminal.ts";
import { s3Error } from "./fake_s3.ts";
import {
  filesOf,
  good,
  kv,
  list,
  restoredValue,
  serveS3,
  startAgent,
} from "./repository_support.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";

const KEEP_NOTHING = ["--keep", "0s", "--confirm-keep"];

Deno.test("the objects of a generation in a directory form a backup file", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const url = folder.file("new/");
  await good(source, "put", "a", "first");
  await good(source, "backup", url);
  assertEquals(await restoredValue(url), "first");
  const objects = filesOf(url).filter((name) => name.endsWith(".kvb"));
  Deno.writeFileSync(
    folder.file("joined"),
    concatBytes(objects.map((name) => Deno.readFileSync(name))),
  );
  assertEquals(await restoredValue(folder.file("joined")), "first");
  assertEquals((await run(["backups", url, "--max-age", "1h"])).code, 0);
  assertEquals((await run(["backups", url, "--max-age", "0s"])).code, 1);
  assertEquals((await run(["backups", folder.file("empty/"), "--max-age", "1h"])).code, 1);

  await good(source, "put", "a", "second");
  await good(source, "backup", url);
  const [{ toMs }, { fromMs }] = (await list(url)).restorable;
  const [before, inside, after] = [toMs, toMs + 1, fromMs].map((ms) => new Date(ms).toISOString());
  assertEquals(
    [await restoredValue(url, "--at", before), await restoredValue(url)],
    ["first", "second"],
  );
  const inGap = await run(["verify", url, "--at", inside]);
  assertEquals([inGap.code, inGap.err.includes(`${before} and ${after}`)], [1, true]);

  // Only a check of the whole repository finds the damage in an older generation.
  Deno.removeSync(objects[0]);
  assertMatch((await run(["verify", url])).err, /00000001-\*\.kvb is missing[^]*1 of the others/);
  Deno.removeSync(filesOf(url).at(-1));
  assertMatch(
    (await run(["verify", url])).err,
    /manifest.json is missing[^]*newest generation cannot/,
  );
});

Deno.test("damage, forgery and a wrong key are named before the first write", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using target = new LoopbackCluster("target");
  const [url, key, wrong] = ["repository/", "key", "wrong"].map((name) => folder.file(name));
  const secret = randomBytes(32).toString("hex");
  Deno.writeTextFileSync(key, `${secret}\n`);
  Deno.writeFileSync(wrong, randomBytes(32));
  await good(source, "put", "a", "confidential");
  for (let i = 0; i < 2; i++) await good(source, "backup", url, "--key-file", key);
  const files = filesOf(url);
  assert(files.every((name) => !Deno.readTextFileSync(name).includes("confidential")));
  Deno.writeTextFileSync(key, secret);
  assertEquals(await restoredValue(url, "--key-file", key), "confidential");
  const refuses = async (pattern, flags = ["--key-file", key]) => {
    const { code, err } = await kv(target, "restore", url, ...flags);
    assertMatch(err, pattern);
    assertEquals([code > 0, seen(target).size], [true, 0]);
  };
  await refuses(/Wrong key/, ["--key-file", wrong]);
  await refuses(/is encrypted/, []);
  const manifestFile = files.at(-1);
  const object = files.findLast((name) => name.includes("/00000001-"));
  for (
    const [name, other] of [
      [object, files[0]],
      [manifestFile, files.find((one) => /json$/.test(one))],
    ]
  ) {
    const bytes = Deno.readFileSync(name);
    for (const damaged of [bytes.with(50, bytes[50] ^ 1), Deno.readFileSync(other)]) {
      Deno.writeFileSync(name, damaged);
      await refuses(new RegExp(`${name.split("/").at(-1)} is damaged`));
    }
    Deno.writeFileSync(name, bytes);
  }
  // A forger can compute checksums, but no tag.
  const { manifest } = decodeManifest(
    (await list(url)).generations.at(-1),
    Deno.readFileSync(manifestFile),
  );
  Deno.writeFileSync(manifestFile, await encodeManifest(manifest));
  await refuses(/is not encrypted/);
  const tagger = { encrypt: () => Promise.resolve(new Uint8Array(28)) };
  Deno.writeFileSync(manifestFile, await encodeManifest(manifest, tagger));
  await refuses(/manifest is forged/);
});

Deno.test("flags that do not fit the target are rejected before anything is written", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  const [file, url, key] = ["a.kvb", "repository/", "key"].map((name) => folder.file(name));
  Deno.writeTextFileSync(key, "short");
  for (
    const args of [
      ["backup", file, "--key-file", key],
      ["backup", "-", "--continuous"],
      ["backup", url, "--key-file", key],
      ["backup", url, "--no-changes"],
      ["backup", url, "--base-every", "1h"],
      ["backup", url, "--continuous", "--base-every", "0s"],
      ["backup", url, "--continuous", "--metrics", "7090"],
      ["backup", "gs://bucket/prod"],
      ["restore", url, "--resume"],
      ["verify", key, "--from", "x"],
      ["backups", key],
    ]
  ) assertEquals((await kv(source, ...args)).code, 2, args.join(" "));
  assertEquals(readdirSync(folder.path), ["key"]);
});

Deno.test("retention spares foreign files and other clusters, which a restore must choose from", async () => {
  using folder = new Folder();
  await using lost = new LoopbackCluster("lost");
  await using source = new LoopbackCluster("source");
  await good(lost, "put", "a", "precious");
  await good(lost, "backup", folder.path);
  await good(source, "backup", folder.path);
  const foreign = filesOf(folder.path).at(-1).replace("manifest.json", "00000002.kvb");
  Deno.writeTextFileSync(foreign, "mine");
  for (let i = 0; i < 2; i++) await good(source, "backup", folder.path, ...KEEP_NOTHING);
  const { generations, unreadable } = await list(folder.path);
  assertEquals(
    [generations.map(({ clusterId }) => clusterId), unreadable],
    [["lost", "source"], []],
  );
  assertEquals(readdirSync(folder.file("cluster-source")).length, 2);
  assertEquals(Deno.readTextFileSync(foreign), "mine");
  assertMatch((await kv(source, "restore", folder.path)).err, /several clusters/);
  assertMatch((await good(source, "verify", folder.path)).err, /cluster-lost\S+ is intact/);
  assertEquals(await restoredValue(folder.path, "--from", "lost"), "precious");
});

Deno.test("a generation from a clock that ran ahead is not restored as the newest", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await good(source, "put", "a", "old");
  const { now } = Date;
  Date.now = () => now() + 86_400_000;
  await good(source, "backup", folder.path).finally(() => Date.now = now);
  await good(source, "put", "a", "new");
  await good(source, "backup", folder.path);
  const { err } = await run(["verify", folder.path]);
  const [, from] = /ends in the future.*--from (\S+)/.exec(err);
  assertEquals(await restoredValue(folder.path, "--from", from), "new");
  assertEquals((await run(["backups", folder.path, "--max-age", "1h"])).code, 1);
});

Deno.test("retention keeps the newest generation, the newest with all keys, and live writers", () => {
  const expired = (...generations) =>
    selectExpired(
      generations.map(([generation, toMs, rest]) => {
        const restorable = toMs ? [{ fromMs: 1, toMs, cutMs: 1 }] : [];
        return {
          manifest: {
            generation,
            state: "closed",
            updatedMs: toMs,
            damagedKeys: 0,
            restorable,
            ...rest,
          },
        };
      }),
      1000,
      100_000,
    ).map(({ manifest }) => manifest.generation).join();
  assertEquals(expired(["a", 5], ["b", 9], ["c", 7], ["d", 0]), "a,c,d");
  assertEquals(expired(["a", 5], ["b", 6], ["c", 900_000]), "a", "c has a wrong clock");
  assertEquals(expired(["a", 98_999], ["b", 99_000], ["c", 99_500]), "a");
  assertEquals(expired(["a", 5], ["b", 6], ["c", 7, { damagedKeys: 1 }]), "a");
  assertEquals(
    expired(["a", 5, { state: "open" }], ["b", 90_000, { state: "open" }], ["c", 99_999]),
    "a",
  );
});

Deno.test("a time is restorable only if a cut has the writes from two seconds before it", () => {
  const intervals = (...cuts) => {
    const timeline = new Timeline();
    for (const [requestedMs, wallMs, cutMs = wallMs, segment = 1] of cuts) {
      timeline.add({ requestedMs, wallMs, cutMs, segment, isInSegment: segment > 0 });
    }
    return timeline.intervals.map(({ fromMs, toMs }) => `${fromMs}-${toMs}`).join();
  };
  assertEquals(intervals([0, 10], [1000, 1010], [2900, 3000]), "10-3000");
  assertEquals(intervals([0, 10], [5000, 5010], [6000, 6010]), "10-2000,5010-6010");
  assertEquals(intervals([0, 10], [5000, 5010, 10]), "10-5010", "nothing has changed");
  assertEquals(
    intervals([0, 10], [1000, 9000], [9001, 9010]),
    "10-2000,9010-9010",
    "a late response",
  );
  assertEquals(intervals([0, 3000], [3000, 6000]), "6000-6000", "only late responses");
  assertEquals(intervals([0, 10], [1000, 1010, 1010, 2]), "10-1009,1010-1010", "a new dump");
  assertThrows(() => intervals([5000, 5010], [1000, 1010]), Error, "clock");
  assertThrows(() => intervals([0, 10, 10, 0]), Error, "clock");
});

Deno.test("two writers share a prefix, and one whose generation is deleted starts another", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await good(source, "put", "a", "first");
  const address = `127.0.0.1:${freePorts(1)[0]}`;
  await using one = startAgent(source, folder.path, ["--base-every", "3s", "--metrics", address]);
  await one.says(/is restorable from/);
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  assertMatch(
    metrics,
    /^pontoon_backup_last_restorable_timestamp_seconds\{repository=".+"\} 1\d{9}/m,
  );
  Deno.renameSync(/kv: (\S+)\/ is restorable/.exec(one.log)[1], folder.file("moved"));
  await using two = startAgent(source, folder.path, ["--base-every", "1s", ...KEEP_NOTHING]);
  await one.says(/changed or deleted[^]*is restorable from[^]*a gap of .* cannot be restored/);
  const later = await (await fetch(`http://${address}/metrics`)).text();
  assertMatch(later, /^pontoon_backup_gaps_total\S+ [1-9]/m);
  await two.says(/deleted the expired/);
  await good(source, "put", "a", "second");
  for (const { code, err } of await Promise.all([one.stop(), two.stop()])) {
    assertEquals(code, 0, err);
  }
  await good(source, "verify", folder.path);
  assertEquals(await restoredValue(folder.path), "second");
});

for (const [when, cutCount] of [["catches up with one", 1], ["polls for changes", 0]] as const) {
  Deno.test(`a backup goes on taking cuts while it ${when}`, async () => {
    using folder = new Folder();
    await using source = new LoopbackCluster("source");
    await using agent = startAgent(source, folder.path);
    await agent.says(/is restorable from/);
    const countCuts = () => source.asked.filter((path) => path === "/cluster/moment").length;
    const before = countCuts();
    const caughtUp = Promise.withResolvers();
    source.delay = (path) => {
      // The next cut needs a change, or there is nothing to catch up with.
      if (path === "/cluster/moment" && countCuts() === before + 1) {
        return good(source, "put", "a", "early");
      }
      return path.includes("/changes") && countCuts() >= before + cutCount
        ? caughtUp.promise
        : undefined;
    };
    await until("further cuts are taken", 30_000, () => countCuts() > before + 2)
      .finally(caughtUp.resolve);
    await good(source, "put", "a", "late");
    assertEquals((await agent.stop()).code, 0);
    await good(source, "verify", folder.path);
    assertEquals(await restoredValue(folder.path), "late");
  });
}

Deno.test("a backup goes on polling the other partitions while one is unavailable", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using agent = startAgent(source, folder.path);
  await agent.says(/is restorable from/);
  const count = (part: string) => source.asked.filter((path) => path.includes(part)).length;
  source.cut = (path) => path.includes("/8/changes") ? 0 : undefined;
  const pollTimes = (times: number, before = count("/7/changes")) =>
    until("the polls go on", 30_000, () => count("/7/changes") > before + times);
  await pollTimes(3);
  const healed = Promise.withResolvers();
  source.delay = (path) => path === "/cluster/moment" ? healed.promise : undefined;
  await pollTimes(8).finally(healed.resolve);
  source.cut = () => undefined;
  await good(source, "put", "a", "late");
  assertEquals((await agent.stop()).code, 0);
  assertEquals(await restoredValue(folder.path), "late");
});

Deno.test("a cluster that takes over the addresses gets generations of its own", async () => {
  using folder = new Folder();
  await using source = new LoopbackCluster("source");
  await using agent = startAgent(source, folder.path);
  await agent.says(/is restorable from/);
  const view = source.node.cluster();
  source.node.cluster = () => ({ ...view, clusterId: "other" });
  let isPaused = true;
  source.cut = (path) => isPaused && path.includes("/changes") ? 0 : undefined;
  setTimeout(() => isPaused = false, 2500);
  await agent.says(/has been replaced by other[^]*cluster-other\S+ is restorable/);
  assertEquals((await agent.stop()).code, 0);
});

Deno.test("a wrong S3 setting ends a backup at once, and a later rejection is outlasted", async () => {
  await using s3 = serveS3();
  await using source = new LoopbackCluster("source");
  const fails = async (url, pattern, env = s3.env) => {
    const { code, err } = await run(["backup", url, "--continuous", "-e", source.url], { env });
    assertMatch(err, pattern);
    assert(code === 1 || code === 2);
  };
  await fails("s3://other/prod", /404 NoSuchBucket: It's NoSuchBucket/);
  await fails("s3://bucket/../prod", /Invalid repository/);
  await fails("s3://bucket/prod", /set AWS_ACCESS_KEY_ID/, { ...s3.env, AWS_ACCESS_KEY_ID: "" });
  s3.intercept = () => s3Error(301, "PermanentRedirect", { "x-amz-bucket-region": "eu-west-1" });
  await fails("s3://bucket/prod", /set AWS_REGION=eu-west-1/);
  s3.intercept = (_, respond) => respond();
  await using agent = startAgent(source, "s3://bucket/prod", [], s3.env);
  await agent.says(/is restorable from/);
  s3.intercept = () => s3Error(403, "AccessDenied");
  const stopped = agent.stop();
  await agent.says(/AccessDenied.*retrying/);
  s3.intercept = (_, respond) => respond();
  assertEquals((await stopped).code, 0, agent.log);
});

for (const lacksConditions of [false, true]) {
  Deno.test(`an S3 write is a compare-and-swap ${lacksConditions ? "without" : "with"} conditions`, async () => {
    await using s3 = Object.assign(serveS3(), { lacksConditions });
    using store = new S3Store(
      "s3://bucket/a&b <c>",
      (name) => s3.env[name],
      new AbortController().signal,
    );
    const [a, b, c] = [1, 2, 3].map((byte) => Uint8Array.of(byte));
    const first = await store.write("x", a);
    const second = await store.write("x", b, first);
    assertEquals((await store.write("x", b, first)).etag, second.etag, "a retry succeeds");
    await assertRejects(() => store.write("x", c, first), Error, "changed or deleted");
    await assertRejects(() => store.write("x", c), Error, "changed or deleted");
    await store.remove("x");
    await assertRejects(() => store.write("x", c, second), Error, "changed or deleted");
    for (const name of ["1", "2/a", "2/b", "3", "4", "5/a"]) await store.write(name, a);
    const pages = [await store.list("")];
    while (pages.at(-1).next) pages.push(await store.list("", pages.at(-1).next));
    assertEquals(pages.map(({ names }) => names.toSorted().join()), ["1,2/", "3,4", "5/"]);
    s3.intercept = () => new Response("<ListBucketResult><IsTruncated>false</IsTruncated>");
    await assertRejects(() => store.list(""), Error, "not a valid listing");
  });
}
