// Measures the restart time and memory of a node with 1,000,000 values of 128 bytes, both from a
// snapshot plus the longest default log tail and from the log alone. Also reports its idle memory
// after loading.
//
//   deno task bench restart [KEYS [REST_SECONDS]]
//
// REST_SECONDS is the idle time before memory is measured. A node collects its garbage after 300 s.

import { run } from "../support/run.ts";
import { sleep, until } from "../support/wait.ts";
import { isReady, peakResidentBytes, residentBytes, TestCluster } from "../support/cluster.ts";
import { fill } from "./support/fill.ts";
import { readNumbers } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";
import { SNAPSHOT_LOG_BYTES } from "../../src/base/limits.ts";

const USAGE = "deno task bench restart [KEYS [REST_SECONDS]]";
const [[KEYS], [REST_SECONDS]] = readNumbers(USAGE, "1000000", "320");
const VALUE = "v".repeat(128);
/** Size of one put in the log. */
const LOG_BYTES_EACH = 215;
/** A prime stride, which visits every key unless the number of keys is a multiple of it. */
const STEP = 7_368_787;

/** Writes `count` keys, mapping each index through `order`. */
function put(http: string, count: number, order = (i: number) => i): Promise<void> {
  const keyAt = (i: number) => `key-${String(order(i)).padStart(12, "0")}`;
  return fill(http, count, (i) => ({ key: keyAt(i), value: VALUE }), 128);
}

/** Permutes key indexes so that consecutive keys are far apart. */
function scattered(i: number): number {
  return (i * STEP) % KEYS;
}

async function logBytes(dataDir: string): Promise<number> {
  return parseInt(await run("du", ["-sb", `${dataDir}/wal`]));
}

/** Kills and restarts the node, and measures the time until it is ready. */
async function restart(cluster: TestCluster): Promise<{ ms: number; rss: number; peak: number }> {
  const [node] = cluster.nodes;
  await cluster.kill(node);
  const startMs = performance.now();
  cluster.spawn(node);
  await until("ready", 120_000, () => isReady(node.http));
  const ms = performance.now() - startMs;
  const { pid } = node.process!;
  return { ms, rss: residentBytes(pid), peak: peakResidentBytes(pid) };
}

const MB = 1e6;
const rows: Record<string, unknown>[] = [];

async function measure(
  name: string,
  flags: string[],
  load: (http: string) => Promise<void>,
  bar: string,
) {
  await using cluster = TestCluster.start({ nodes: 1, flags: ["--log-level", "info", ...flags] });
  await cluster.ready();
  const [node] = cluster.nodes;
  await load(node.http);
  const writing = peakResidentBytes(node.process!.pid);
  const log = await logBytes(node.dataDir);
  await sleep(1000 * REST_SECONDS);
  const rested = residentBytes(node.process!.pid);
  const { ms, rss, peak } = await restart(cluster);
  rows.push({
    case: name,
    "log MB": Math.round(log / MB),
    "to ready s": (ms / 1000).toFixed(2),
    "resident MB": Math.round(rss / MB),
    "peak at start MB": Math.round(peak / MB),
    "peak while loading MB": Math.round(writing / MB),
    "at rest after that MB": Math.round(rested / MB),
    bar,
  });
}

await measure("snapshot + longest tail", [], async (http) => {
  await put(http, KEYS);
  // Fill the log to just below the next snapshot threshold.
  await put(http, Math.min(KEYS, Math.floor(SNAPSHOT_LOG_BYTES * 0.9 / LOG_BYTES_EACH)), scattered);
}, "3 s, 500 MB");
await measure("log alone", ["--snapshot-log-bytes", String(2 ** 40)], async (http) => {
  await put(http, KEYS, scattered);
}, "8 s");
printTable(rows);
writeJson("restart", rows);
