// Tests how snapshots share a disk of limited bandwidth with the WAL.

import { assert } from "@std/assert";
import { Scheduler } from "../sim/world/clock.ts";
import { SnapshotRig, source } from "./rig.ts";

const MIB = 1024 * 1024;
const CHUNK = new Uint8Array(256 * 1024);

/**
 * Writes two snapshots of `sizeMiB` each, concurrently with a log that syncs data arriving at
 * `logBytesPerSecond`. Returns the log's longest sync, and the snapshots' rate.
 */
async function measure(sizeMiB, bytesPerSecond, latencyMs, logBytesPerSecond) {
  const scheduler = new Scheduler();
  const nowMs = () => scheduler.nowMs;
  const rig = new SnapshotRig(1, scheduler, {
    nowMs,
    bytesPerSecond,
    syncDelayMs: () => latencyMs,
  });
  const load = { logBytes: 0, record() {} };
  const store = rig.open(load);
  let longestMs = 0;
  const syncLog = () => {
    const sizeBytes = logBytesPerSecond * nowMs() / 1000 - load.logBytes;
    const durationMs = rig.disk.syncDelay(sizeBytes);
    longestMs = Math.max(longestMs, durationMs);
    scheduler.schedule(durationMs, () => (load.logBytes += sizeBytes, syncLog()));
  };
  syncLog();
  const snapshot = source(10, Array(4 * sizeMiB).fill(CHUNK));
  await scheduler.settle(Promise.all(
    [1, 2].map((group) => store.write({ ...snapshot, metadata: { ...snapshot.metadata, group } })),
  ));
  return { longestMs, bytesPerSecond: 2 * sizeMiB * MIB * 1000 / nowMs() };
}

Deno.test("snapshots delay the log's syncs only briefly, on a slow disk as on a fast one", async () => {
  for (const bytesPerSecond of [25e6, 125e6, 1000e6]) {
    const measured = await measure(8, bytesPerSecond, 2, 1e6);
    assert(measured.longestMs < 20, `a sync took ${measured.longestMs} ms at ${bytesPerSecond}`);
    assert(measured.bytesPerSecond > bytesPerSecond / 6, JSON.stringify(measured));
  }
});

Deno.test("snapshots do not mistake a high latency for a slow disk", async () => {
  const { bytesPerSecond } = await measure(24, 125e6, 30, 1e6);
  assert(bytesPerSecond > 25e6, `${bytesPerSecond} bytes per second`);
});

Deno.test("snapshots keep up with a log that takes much of the disk", async () => {
  const { bytesPerSecond } = await measure(16, 25e6, 4, 9.5e6);
  assert(bytesPerSecond > 4 / 3 * 9.5e6, `${bytesPerSecond} bytes per second`);
});
