// Benchmarks a live migration with `kv follow` from a cluster of 8 partitions to one of 64.
// Measures the lag of a busy list and sorted set, and the write pause at cutover. Verifies that the
// new cluster has every acknowledged write.
//
//   deno task bench follow [--keys 20000] [--seconds 15] [--writers 8] [--members 100000]
//                          [--rate 500] [--nodes 3]

import { fileURLToPath } from "node:url";
import { connect, type Kv } from "../../src/client/mod.ts";
import { TestCluster } from "../support/cluster.ts";
import { lockFlag } from "../support/lock_file.ts";
import { sleep, until } from "../support/wait.ts";
import { BusyCollections } from "./support/busy_collections.ts";
import { fill } from "./support/fill.ts";
import { readFlags } from "./support/flags.ts";
import { writeJson } from "./support/report.ts";

const MAIN = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const { keys, seconds, writers, members, rate, nodes } = readFlags({
  keys: 20_000,
  seconds: 15,
  writers: 8,
  members: 100_000,
  rate: 500,
  nodes: 3,
});
const flags = ["--log-level", "error"];

await using old = TestCluster.start({ nodes, partitions: 8, flags, redis: true });
await using fresh = TestCluster.start({ nodes, partitions: 64, flags, redis: true });
await Promise.all([old.ready(120_000), fresh.ready(120_000)]);
const [from, to] = [old, fresh].map(({ nodes }) => nodes.map(({ http }) => http).join(","));
await using source = await connect(from.split(","));
await using target = await connect(to.split(","));

const state = `${old.dir}/follow.state`;
const follow = (...more: string[]) =>
  new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", lockFlag(), "-A", MAIN, "follow", from, to, "--state", state, ...more],
    stdout: "piped",
    stderr: "piped",
  }).spawn();

/** Last acknowledged value of each key. */
const acknowledged = new Map<string, number>();
let current: Kv | undefined = source;
let writes = 0;
let underWay = 0;
/** Time at which the new cluster acknowledged its first write. */
let resumedAt: number | undefined;
let isOver = false;

async function write(writer: number): Promise<void> {
  while (!isOver) {
    const kv = current;
    if (kv === undefined) {
      await sleep(1);
      continue;
    }
    // Writers use disjoint keys, so the last acknowledged value is the expected final value.
    const key = `k${writer + writers * Math.floor(Math.random() * keys / writers)}`;
    const value = ++writes;
    underWay++;
    await kv.set(key, value);
    underWay--;
    if (kv === target) resumedAt ??= performance.now();
    acknowledged.set(key, value);
  }
}

await fill(old.nodes[0].http, keys, (i) => ({ key: `k${i}`, value: "0" }));
const collections = await BusyCollections.fill(old, fresh, members);
const working = Array.from({ length: writers }, (_, i) => write(i));
const changing = collections.change(rate);
const following = follow();
let log = "";
const logging = (async () => {
  for await (const text of following.stderr.pipeThrough(new TextDecoderStream())) log += text;
})();
await until("the old cluster is copied and verified", 240_000, () => log.includes("Following"));
const [writesAtStart, changesAtStart] = [writes, collections.changes];
const lagsMs: number[] = [];
for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; await sleep(50)) {
  lagsMs.push(await collections.measureLagMs());
}
const [written, changed] = [writes - writesAtStart, collections.changes - changesAtStart];
following.kill("SIGINT");
await Promise.all([following.status, logging]);

const pausedAt = performance.now();
current = undefined;
collections.stop();
await changing;
await until("the writers have stopped", 10_000, () => underWay === 0);
const finishing = follow("--finish");
let said = "";
for await (const text of finishing.stdout.pipeThrough(new TextDecoderStream())) {
  said += text;
  if (said.includes("\n")) current = target;
}
if (current === undefined) throw new Error(await new Response(finishing.stderr).text());
await until("the new cluster accepts writes", 10_000, () => resumedAt !== undefined);
const pauseMs = resumedAt! - pausedAt;
await sleep(1000);
isOver = true;
await Promise.all(working);

let missing = 0;
let count = 0;
for await (const { key, value } of target.list<number | string>({ prefix: "k" })) {
  count++;
  if (value !== (acknowledged.get(String(key)) ?? "0")) missing++;
}
const row = {
  keys: count,
  writes,
  "writes a second": Math.round(written / seconds),
  "changes a second per collection": Math.round(changed / seconds),
  "lag p50 ms": Math.round(lagsMs.toSorted((a, b) => a - b)[lagsMs.length >> 1]),
  "lag max ms": Math.round(Math.max(...lagsMs)),
  "pause ms": Math.round(pauseMs),
  "missing or old": missing + keys - count + await collections.countDiffering(),
};
collections.close();
console.log(log + said.trim());
console.log(row);
writeJson("follow", [row]);
if (row["missing or old"] > 0) Deno.exit(1);
