// Records fixtures in the current format, which later versions must read: the data directories of a
// voter and a read replica, a backup, and a plain and an encrypted repository. Run it once per new
// format, named after its feature level (`src/base/levels.ts`):
//
//   deno run -A test/formats/record.ts test/formats/v13

import { until } from "../../scripts/support/wait.ts";
import { TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import { parseRedisAddress, RedisConnection } from "../../src/cli/import/redis_connection.ts";
import { connect } from "../../src/client/mod.ts";
import { run } from "../cli/terminal.ts";
import { packFolder, REPOSITORY_KEY } from "./archive.ts";
import { FAR_DEADLINE_MS, readRecords } from "./records.ts";

const FAR_SECONDS = 90 * 365 * 24 * 3600;
const PARTITIONS = 2;

async function put(node: TestNode, key: string, body: BodyInit, headers: HeadersInit = {}) {
  const response = await fetch(`http://${node.http}/key/${key}`, { method: "PUT", body, headers });
  if (!response.ok) throw new Error(`${key}: ${response.status} ${await response.text()}`);
  await response.body?.cancel();
}

async function post(
  node: TestNode,
  path: string,
  document: unknown,
  headers: HeadersInit = {},
): Promise<{ readonly revision: number }> {
  const response = await fetch(`http://${node.http}${path}`, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(document),
  });
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return await response.json();
}

/** Writes one large collection each of type hash, list, set and sorted set. */
async function fillLong(node: TestNode, tag: string): Promise<void> {
  const numbers = Array.from({ length: 200 }, (_, i) => i);
  const text = "item ".repeat(9);
  const structures = {
    hash: [Object.fromEntries(numbers.map((i) => [`field ${i}`, text + i])), { "": "\0" }],
    list: [numbers.map((i) => text + i), ["last"]],
    set: [numbers.map((i) => text + i), ["é"]],
    zset: [numbers.map((i) => [text + i, i % 50]), [["x", 0.5]]],
  };
  for (const [kind, [first, more]] of Object.entries(structures)) {
    const path = `/key/${encodeURIComponent(`{${tag}}${kind}`)}/items`;
    const type = { "content-type": `application/x-redis-${kind}+json` };
    const { revision } = await post(node, path, first, { ...type, "if-none-match": "*" });
    await post(node, path, more, { ...type, "if-match": `"${revision}"` });
  }
  const then = [{ op: "move", key: `{${tag}}moved`, from: `{${tag}}list` }];
  await post(node, "/txn", { then });
}

/** Sends a cross-partition transaction whose last operation fails; the veto is recorded. */
async function vetoSpread(node: TestNode, tag: string, puts: readonly unknown[]): Promise<void> {
  const response = await fetch(`http://${node.http}/txn`, {
    method: "POST",
    headers: { "content-type": "application/json", "idempotency-key": `${tag}-veto` },
    body: JSON.stringify({ then: [...puts, { op: "increment", key: "text" }] }),
  });
  const { code } = await response.json();
  if (code !== "not-a-number") throw new Error(`Cannot record a veto: the response is ${code}`);
}

/** Writes every kind of data that a log, snapshot or backup can hold at feature level 1. */
async function fill(node: TestNode): Promise<void> {
  // Exceed the snapshot threshold, so that every partition has a snapshot.
  for (let i = 0; i < 900; i++) await put(node, `many-${i % 10}`, `value ${i % 10} `.repeat(450));
  await put(node, "text", "grüße", { "content-type": "text/plain; charset=utf-8" });
  await put(node, "json", ' {"n": 1.0} ', { "content-type": "application/json" });
  await put(node, "bytes%00%01", Uint8Array.of(0, 255, 128), { "content-type": "image/x-odd" });
  await put(node, "empty", "");
  await put(node, "long", "compressible ".repeat(5000));
  await put(node, `expiring?ttl=${FAR_SECONDS}`, "much later");
  await put(node, "once", "keyed", { "idempotency-key": "recorded-1" });
  await put(node, "sessioned", "1", {
    "pontoon-session": "000102030405060708090a0b0c0d0e0f;seq=1;ack=0",
  });
  await put(node, "removed", "for a while");
  await fetch(`http://${node.http}/key/removed`, { method: "DELETE" });
  await post(node, "/key/text/ttl", { ttl: FAR_SECONDS });
  await post(node, "/txn", {
    if: [{ key: "{t}1", exists: false }],
    then: [{ op: "put", key: "{t}1", value: "1" }, { op: "put", key: "{t}2", value: "2" }],
  });
}

/** Exercises the features of later levels. `tag` makes the keys unique per call. */
async function fillLater(node: TestNode, tag: string): Promise<void> {
  // Concurrent writes are batched into one log entry.
  await Promise.all(
    Array.from({ length: 40 }, (_, i) => put(node, `${tag}-shared-${i}`, `together ${i}`)),
  );
  await post(node, `/key/${tag}-count/increment`, { by: "9007199254740993" });
  const key = (name: string) => `{${tag}}${name}`;
  const computed = [
    { op: "increment", key: key("n"), by: 5, max: 9, beyond: "clamp" },
    { op: "sum", key: key("u"), by: "18446744073709551615" },
    { op: "min", key: key("u"), by: 7 },
    { op: "max", key: key("u"), by: 8 },
    { op: "append", key: key("log"), value: "one" },
    { op: "splice", key: key("log"), offset: 5, value: "two", ttl: FAR_SECONDS },
    { op: "touch", key: key("log"), ttl: null, has: "expiry" },
    { op: "putStamped", prefix: key("/"), suffix: "/x", value: "stamped" },
    { op: "put", key: key("n"), value: "6", keepTtl: true, previous: true },
    { op: "put", key: key("n"), value: "7", only: "absent" },
    { op: "increment", key: key("log") },
    { op: "delete", key: key("none"), previous: true },
  ];
  const document = { if: [{ prefix: key("x"), exists: false }], then: computed };
  // Cache one result under an idempotency key and another under a session.
  await post(
    node,
    "/txn",
    { ...document, onFailure: "continue" },
    { "idempotency-key": `${tag}-txn` },
  );
  const leased = [
    { op: "grant", key: key(""), ttl: FAR_SECONDS },
    { op: "put", key: key("leased"), value: "1", lease: "new" },
  ];
  await post(
    node,
    "/txn",
    { then: leased },
    { "pontoon-session": `${tag.padEnd(32, "0")};seq=1;ack=0` },
  );
  await post(node, "/lock", { name: tag, ttl: FAR_SECONDS });
  for (let i = 0; i < 20; i++) await put(node, `${tag}-old-${i}`, "to be cleared");
  // A cross-partition transaction.
  const spread = Array.from(
    { length: 8 },
    (_, i) => ({ op: "put", key: `${tag}-${i}`, value: "1" }),
  );
  await post(node, "/txn", { then: spread });
  await vetoSpread(node, tag, spread);
  // Conflicting cross-partition transactions are batched.
  const counted = spread.map(({ key }) => ({ op: "increment", key }));
  await Promise.all(
    Array.from(
      { length: 20 },
      (_, i) => post(node, "/txn", { then: counted }, { "idempotency-key": `${tag}-batched-${i}` }),
    ),
  );
  await fillLong(node, tag);
  await fillApplication(node, tag);
  const cleared = await fetch(`http://${node.http}/keys?prefix=${tag}-old`, {
    method: "DELETE",
    headers: { "idempotency-key": `${tag}-clear` },
  });
  if (!cleared.ok) throw new Error(await cleared.text());
  await cleared.body?.cancel();
}

/**
 * Writes cache rules, HyperLogLogs, Redis strings, an absolute deadline, a numbered message, a place,
 * a function, a large value and queues. `tag` makes the keys unique.
 */
async function fillApplication(node: TestNode, tag: string): Promise<void> {
  const address = parseRedisAddress({ redis: `redis://127.0.0.1:${node.redis.plain}` });
  using redis = await RedisConnection.open(address, AbortSignal.timeout(60_000));
  await redis.run("PFADD", `${tag}-sparse`, "1", "2", "3");
  await redis.run("PFADD", `${tag}-dense`, ...Array.from({ length: 5000 }, (_, i) => `${i}`));
  await redis.run("SET", `${tag}-deadline`, "at a time", "PXAT", String(FAR_DEADLINE_MS));
  const announce = "redis.call('PUBLISH', 'news', redis.call('INCR', KEYS[1]))";
  await redis.run("EVAL", announce, "1", `${tag}-announced`);
  await redis.run("GEOADD", `${tag}-places`, "10", "50", "here");
  const code = `redis.register_function('${tag}_name', function() return '${tag}' end)`;
  await redis.run("FUNCTION", "LOAD", `#!lua name=${tag}\n${code}`);
  // In database 0, the rule covers only the values that Redis clients wrote.
  await redis.run("CONFIG", "SET", "maxmemory-policy", "volatile-lru");
  await redis.run("SET", `${tag}-marked`, "by Redis");
  await redis.run("SETBIT", `${tag}-marked-bytes`, "0", "1");
  await redis.run("SELECT", String(tag.charCodeAt(0) % 16));
  await redis.run("CONFIG", "SET", "maxmemory-policy", "volatile-lru");
  await redis.run("SET", "cached", "by Redis");
  await post(node, "/cluster/caches", { prefix: `${tag}-page:`, policy: "allkeys-lru" });
  await post(node, "/cluster/caches", { prefix: `${tag}-page:home`, policy: "noeviction" });
  await put(node, `${tag}-page:home`, "kept");
  await put(node, `${tag}-large`, `${tag} large value\n`.repeat(300_000));
  await using kv = await connect([`http://${node.http}`]);
  const queue = kv.queue(`${tag}-mail`, { visibilityMs: FAR_SECONDS * 1000 });
  for (const value of ["received", "first", "second"]) await queue.send(value);
  await queue.tryReceive();
  const delayed = kv.queue(`${tag}-delayed`);
  await delayed.send("due", { delayMs: 1 });
  await delayed.send("much later", { delayMs: FAR_SECONDS * 1000 });
}

/** Overwrites a few keys until earlier records have left the watch history and been evicted. */
async function evict(node: TestNode): Promise<void> {
  const value = "churn ".repeat(600);
  for (let round = 0; round < 400; round++) {
    await Promise.all(Array.from({ length: 40 }, (_, i) => put(node, `churn-${i % 8}`, value)));
  }
  const metrics = await (await fetch(`http://${node.http}/metrics`)).text();
  if (!/^pontoon_cold_keys\S* [1-9]/m.test(metrics)) throw new Error("No value became cold");
}

/** Backs up continuously into two repositories while `write` runs. Returns their content hash. */
async function recordRepositories(node: TestNode, dir: string, write: () => Promise<void>) {
  Deno.writeTextFileSync(`${dir}/key`, REPOSITORY_KEY);
  const flags = { plain: [], encrypted: ["--key-file", `${dir}/key`] };
  const signallers = [];
  const onStart = (send) => signallers.push(send);
  const runs = Object.entries(flags).map(([name, more]) =>
    run(["backup", `${dir}/${name}/`, "--continuous", "-e", node.http, ...more], { onStart })
  );
  for (const name of Object.keys(flags)) {
    const isRestorable = async () =>
      (await run(["backups", `${dir}/${name}/`, "--max-age", "1m"])).code === 0;
    await until(`the ${name} repository has a base`, 60_000, isRestorable);
  }
  await write();
  for (const send of signallers) send("SIGTERM");
  for (const { code, err } of await Promise.all(runs)) if (code !== 0) throw new Error(err);
  for (const name of Object.keys(flags)) {
    Deno.writeFileSync(`${folder}/${name}-repository.zst`, packFolder(`${dir}/${name}`));
  }
  const made = await run(["backup", `${dir}/last.kvb`, "-o", "json", "-e", node.http]);
  return JSON.parse(made.out).content;
}

const [folder] = Deno.args;
if (folder === undefined) throw new Error("Specify the output directory, such as test/formats/v13");
Deno.mkdirSync(folder, { recursive: true });
await using cluster = TestCluster.start({
  nodes: 1,
  partitions: PARTITIONS,
  redis: true,
  flags: ["--snapshot-log-bytes", String(1024 * 1024), "--tiering", "--memory-max", "192M"],
});
await cluster.ready(120_000);
const [node] = cluster.nodes;
await fill(node);
await post(node, "/cluster/revisions", { floor: 2 ** 40 });
await fillLater(node, "a");
await evict(node);
const replica = cluster.join("r1", node, ["--role", "read-replica"]);
await cluster.ready(120_000);
const backup = `${folder}/backup.kvb`;
const made = await run(["backup", backup, "--force", "-o", "json", "-e", node.http]);
if (made.code !== 0) throw new Error(made.err);
await until("every partition has a snapshot", 30_000, async () => {
  const view = await (await fetch(`http://${node.http}/cluster`)).json();
  const data = view.partitions.filter(({ partition }: { partition: number }) => partition > 0);
  return data.every(({ snapshotBytes }: { snapshotBytes: number }) => snapshotBytes > 0);
});
// Write after the snapshots, so that recovery must also replay the logs.
await post(node, "/cluster/revisions", { floor: 2 ** 41 });
const repository = await recordRepositories(node, cluster.dir, async () => {
  for (let i = 0; i < 10; i++) await put(node, `late-${i}`, `late ${i}`);
  await fillLater(node, "b");
});
const records = await readRecords(node.http);
const { caches } = await (await fetch(`http://${node.http}/cluster/status`)).json();
await until("the read replica has caught up", 30_000, async () => {
  return (await readRecords(replica.http, "&consistency=stale")).length === records.length;
});
for (const [name, member] of Object.entries({ "read-replica": replica, node })) {
  cluster.signal(member, "SIGTERM");
  await member.process!.status;
  member.process = undefined;
  Deno.writeFileSync(`${folder}/${name}.zst`, packFolder(member.dataDir));
}
const { content, sha256 } = JSON.parse(made.out);
Deno.writeTextFileSync(
  `${folder}/expected.jsonl`,
  `${JSON.stringify({ records, backup: { content, sha256 }, repository, caches })}\n`,
);
