// Keeps 10,000 prefix watches open on one node of six, which stores about half of the 64
// partitions, while keys are written and another node is killed and restarted.

import { EventSourceParserStream } from "eventsource-parser/stream";
import { connect } from "../../../src/client/mod.ts";
import { cpuMs, peakResidentBytes, TestCluster } from "../../support/cluster.ts";
import { sleep, until } from "../../support/wait.ts";
import type { Outcome } from "./small_keys.ts";

const WATCH_COUNT = 10_000;
const DURATION_MS = 300_000;
const WRITE_INTERVAL_MS = 50;
const DOWN_MS = 10_000;
const WAIT_MS_MAX = 120_000;
/** Number of watches that are opened, or keys that are written, concurrently. */
const GROUP_SIZE = 100;

async function runInGroups(count: number, run: (i: number) => Promise<unknown>): Promise<void> {
  for (let start = 0; start < count; start += GROUP_SIZE) {
    const length = Math.min(GROUP_SIZE, count - start);
    await Promise.all(Array.from({ length }, (_, i) => run(start + i)));
  }
}

export async function measureWatches(scale: number): Promise<Outcome> {
  const count = Math.ceil(scale * WATCH_COUNT);
  await using cluster = TestCluster.start({ nodes: 6, partitions: 64 });
  await cluster.ready(WAIT_MS_MAX);
  const [watched, ...others] = cluster.nodes;
  await using kv = await connect(others.map(({ http }) => http), { timeoutMs: 30_000 });
  /** The keys that have been written, and that their watch has not reported yet. */
  const awaited = new Set<string>();
  const counts = { writes: 0, unexpected: 0, ended: 0 };
  let failure: string | undefined;

  const follow = async (prefix: string, body: ReadableStream<BufferSource>) => {
    const text = body.pipeThrough(new TextDecoderStream());
    for await (const { event, data } of text.pipeThrough(new EventSourceParserStream())) {
      if (event === "error") failure ??= data;
      if (event !== "put") continue;
      const { key } = JSON.parse(data);
      if (!key.startsWith(prefix) || !awaited.delete(key)) counts.unexpected++;
    }
  };
  await runInGroups(count, async (i) => {
    const prefix = `user/${i}/`;
    const response = await fetch(`http://${watched.http}/watch?prefix=${prefix}`);
    if (!response.ok) throw new Error(`Cannot open a watch: ${await response.text()}`);
    void follow(prefix, response.body!).catch((error) => failure ??= String(error))
      .finally(() => counts.ended++);
  });
  const write = (i: number) => {
    const key = `user/${i}/${counts.writes++}`;
    awaited.add(key);
    return kv.set(key, "v");
  };

  const [startedMs, durationMs] = [performance.now(), scale * DURATION_MS];
  const cpuBeforeMs = cpuMs(watched.process!.pid);
  const writeUntil = async (endMs: number) => {
    while (performance.now() - startedMs < endMs && counts.ended === 0) {
      await Promise.all([write(Math.floor(Math.random() * count)), sleep(WRITE_INTERVAL_MS)]);
    }
  };
  await writeUntil(durationMs / 2);
  await cluster.kill(others[0]);
  await writeUntil(durationMs / 2 + DOWN_MS);
  cluster.spawn(others[0]);
  await writeUntil(durationMs);
  const cores = (cpuMs(watched.process!.pid) - cpuBeforeMs) / (performance.now() - startedMs);
  if (counts.ended === 0) await runInGroups(count, write);
  const isOver = () => awaited.size === 0 || counts.ended > 0;
  await until("all events arrive", WAIT_MS_MAX, isOver).catch(() => {});
  const row = {
    watches: count,
    seconds: Math.round((performance.now() - startedMs) / 1000),
    ...counts,
    missed: awaited.size,
    "cores of their node": cores.toFixed(2),
    "peak MiB": Math.round(peakResidentBytes(watched.process!.pid) / 2 ** 20),
    failure,
  };
  return { rows: [row], holds: awaited.size + counts.unexpected + counts.ended === 0 };
}
