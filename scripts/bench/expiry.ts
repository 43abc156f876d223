// Benchmarks mass expiry: many keys with the same deadline. Measures how long reaping takes and how
// it affects the latency of other requests. Expiry is logical, so reads hide the keys immediately
// and reaping follows in batches.
//
//   deno run -A scripts/bench/expiry.ts [--keys 300000] [--seconds 60] [--nodes 3]
//
// `--seconds` is the time allowed for loading the keys.

import { TestCluster } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { putAll } from "./support/fill.ts";
import { quantile } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";

const BATCH = 1000;
const BASELINE_MS = 3000;

async function count(http: string): Promise<number> {
  const response = await fetch(`http://${http}/keys?countOnly&prefix=due`);
  return (await response.json()).count;
}

const { keys, seconds, nodes } = readFlags({ keys: 300_000, seconds: 60, nodes: 3 });
await using cluster = TestCluster.start({ nodes });
await cluster.ready();
const { http } = await cluster.leader();
const dueMs = performance.now() + seconds * 1000;
/**
 * Duration of the slowest batch. A TTL starts when the put is applied, so keys may expire this much
 * later.
 */
let slowestMs = 0;
for (let first = 0; first < keys; first += BATCH) {
  const startMs = performance.now();
  const ttl = (dueMs - performance.now()) / 1000;
  if (ttl <= 0.1) throw new Error(`only ${first} keys could be loaded in time`);
  const length = Math.min(BATCH, keys - first);
  await putAll(
    http,
    Array.from({ length }, (_, i) => ({ key: `due${first + i}`, value: "v", ttl })),
  );
  slowestMs = Math.max(slowestMs, performance.now() - startMs);
}
console.log(`${keys} keys loaded, due in ${((dueMs - performance.now()) / 1000).toFixed(1)} s`);
await sleep(dueMs - performance.now() - BASELINE_MS);

/**
 * Latencies of a put and get on an unrelated key, split by whether they started before the
 * deadline.
 */
const before: number[] = [];
const meanwhile: number[] = [];
let stopping = false;
const others = (async () => {
  while (!stopping) {
    const startMs = performance.now();
    const put = await fetch(`http://${http}/key/other`, { method: "PUT", body: "v" });
    await put.body?.cancel();
    const get = await fetch(`http://${http}/key/other`);
    await get.body?.cancel();
    (startMs < dueMs ? before : meanwhile).push(performance.now() - startMs);
  }
})();
await sleep(dueMs - performance.now() - BASELINE_MS / 2);
const counted = await count(http);
await sleep(dueMs - performance.now() + slowestMs + 200);
const visible = await count(http);
const goneMs = performance.now();
// Reaping emits expire events, so it is finished once a watch stays quiet for 300 ms.
let reapedMs = performance.now();
for (;;) {
  const response = await fetch(`http://${http}/watch?prefix=due`);
  const reader = response.body!.getReader();
  const progress = new TextDecoder().decode((await reader.read()).value);
  const next = await Promise.race([reader.read(), sleep(300)]);
  await reader.cancel();
  if (next === undefined) break;
  reapedMs = performance.now();
  if (!progress.startsWith("event: progress")) {
    throw new Error("expected the watch to start with a progress event");
  }
}
stopping = true;
await others;
function words(latencies: number[]): string {
  const at = (share: number) => quantile(latencies, share).toFixed(1);
  return `median ${at(0.5)}, p99 ${at(0.99)}, longest ${at(1)} ms`;
}
console.log(`counted ${counted} keys before the deadline, and ${visible} at 200 ms after it`);
console.log(`reaping finished at most ${(reapedMs - goneMs).toFixed(0)} ms after that`);
console.log(`put and get of another key before expiry: ${words(before)}`);
console.log(`put and get of another key during expiry: ${words(meanwhile)}`);
