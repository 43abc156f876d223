// Tests that writing and loading a snapshot use a bounded share of the event loop, in short slices.

import { assert, assertEquals } from "@std/assert";
import type { Clock, TimerHandle } from "../../src/platform/ports.ts";
import type { StateMachine } from "../../src/replica/state_machine.ts";
import type { GroupSnapshots, SnapshotFile } from "../../src/replica/storage_interfaces.ts";
import { SnapshotLoader } from "../../src/replica/snapshot_loader.ts";
import { SnapshotFileWriter } from "../../src/snapshot/file_writer.ts";
import { source } from "./rig.ts";

/**
 * Fake clock that advances only through work and timers, and records the longest uninterrupted
 * slice of work.
 */
class WorkClock implements Clock {
  nowMs = 0;
  pausedMs = 0;
  stretchMs = 0;
  longestMs = 0;
  monotonicMs = () => this.nowMs;
  wallMs = () => this.nowMs;
  defer = (callback: () => void): TimerHandle => this.setTimer(0, callback);
  setTimer = (delayMs: number, callback: () => void): TimerHandle => {
    queueMicrotask(() => {
      this.nowMs += delayMs;
      this.pausedMs += delayMs;
      this.stretchMs = 0;
      callback();
    });
    return { cancel: () => {} };
  };

  work(durationMs: number): void {
    this.nowMs += durationMs;
    this.stretchMs += durationMs;
    this.longestMs = Math.max(this.longestMs, this.stretchMs);
  }
}

const INSTANT_FILE = { write: () => Promise.resolve(), finish: () => Promise.resolve() };
const CHUNKS = 200;
const CHUNK_MS = 0.4;
const CHUNK = new Uint8Array(1000).fill(7);

Deno.test("snapshot writing runs in short slices and pauses for three quarters of the time", async () => {
  const clock = new WorkClock();
  function* chunks(): Iterator<Uint8Array> {
    for (let i = 0; i < CHUNKS; i++) {
      clock.work(CHUNK_MS);
      yield CHUNK;
    }
  }
  const writer = new SnapshotFileWriter(INSTANT_FILE, clock);
  const sizeBytes = await writer.write({ ...source(1, []), chunks }, () => false);
  assert(sizeBytes! > CHUNKS * CHUNK.length);
  assert(clock.longestMs <= 3 * CHUNK_MS + 1e-6, `longest slice: ${clock.longestMs} ms`);
  assert(clock.pausedMs >= 0.95 * 3 * CHUNKS * CHUNK_MS, `${clock.pausedMs} ms of pauses`);
});

Deno.test("a snapshot encodes longer slices when its pauses last longer than it asked", async () => {
  const clock = new WorkClock();
  let turns = 0;
  const { setTimer } = clock;
  clock.setTimer = (delayMs, callback) => (turns++, setTimer(Math.max(delayMs, 50), callback));
  function* chunks(): Iterator<Uint8Array> {
    for (let i = 0; i < CHUNKS; i++) {
      clock.work(CHUNK_MS);
      yield CHUNK;
    }
  }
  const writer = new SnapshotFileWriter(INSTANT_FILE, clock);
  await writer.write({ ...source(1, []), chunks }, () => false);
  assert(turns <= 10, `${turns} turns of the event loop`);
  assert(clock.longestMs <= 9 + CHUNK_MS, `longest slice: ${clock.longestMs} ms`);
});

/** Loads a snapshot whose chunks each take `chunkMs`, and returns how many were pushed. */
async function load(clock: WorkClock, chunkCount: number, chunkMs: number): Promise<number> {
  let pushed = 0;
  const machine = {
    beginLoad: () => ({
      push: () => {
        pushed++;
        clock.work(chunkMs);
      },
      finish: () => {},
    }),
  } as unknown as StateMachine<unknown>;
  const snapshots = {
    read: async function* () {
      for (let i = 0; i < chunkCount; i++) yield await Promise.resolve(CHUNK);
    },
  } as unknown as GroupSnapshots;
  const fail = (reason: string): never => {
    throw new Error(reason);
  };
  const loading = new SnapshotLoader(machine, snapshots, clock, fail);
  const file = { point: { index: 5 } } as SnapshotFile;
  await new Promise<void>((resolve) => loading.load(file, () => resolve()));
  return pushed;
}

Deno.test("snapshot loading runs in short slices and pauses for two thirds of the time", async () => {
  const clock = new WorkClock();
  assertEquals(await load(clock, CHUNKS, CHUNK_MS), CHUNKS);
  assert(clock.longestMs <= 3 * CHUNK_MS + 1e-6, `longest slice: ${clock.longestMs} ms`);
  assert(clock.pausedMs >= 0.95 * 2 * CHUNKS * CHUNK_MS, `${clock.pausedMs} ms of pauses`);
});

Deno.test("a snapshot is written and loaded soon after a hang of the process", async () => {
  const hangMs = 60_000;
  const [writing, loading] = [new WorkClock(), new WorkClock()];
  function* chunks(): Iterator<Uint8Array> {
    writing.work(hangMs);
    yield* [CHUNK, CHUNK];
  }
  const writer = new SnapshotFileWriter(INSTANT_FILE, writing);
  await writer.write({ ...source(1, []), chunks }, () => false);
  await load(loading, 1, hangMs);
  for (const { pausedMs } of [writing, loading]) assert(pausedMs < hangMs / 10, `${pausedMs} ms`);
});
