// Random model test of the value files. Two replicas take puts, deletes, reads, clones,
// checkpoints, compactions and scrubs concurrently, on a disk that is slow, fills up, rots and
// crashes. No read may fail or return wrong bytes, and every crash must leave the last checkpoint
// whole.
//
// As a program, it runs `COUNT` seeds from `FIRST` with shrunk limits:
//   deno run -A --no-check --import-map=test/sim/import_map.json test/values/model.ts FIRST COUNT

import { assert, assertEquals } from "@std/assert";
import * as limits from "../../src/base/limits.ts";
import { DiskError } from "../../src/platform/ports.ts";
import { entrySize } from "../../src/values/format.ts";
import { NO_QUOTA_BYTES } from "../sim/world/disk.ts";
import { applyLimits } from "../sim/limits/apply.ts";
import { drawLimits } from "../sim/limits/ranges.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { expectedBytes, ValuesRig } from "./rig.ts";

const PARTITIONS = [1, 2];
const KEYS = Array.from({ length: 40 }, (_, i) => `key-${"\xff".repeat(i % 3 * 100)}${i}`);

export interface ModelOptions {
  readonly steps: number;
  /** Maximum size of a value's data. */
  readonly valueBytes: number;
  /** Number of the disk call at which the process crashes. By default, crashes are random. */
  readonly crashAtCall?: number;
}

/** Runs one seed, and returns the number of mutating disk calls. */
export async function runModel(seed: number, options: ModelOptions): Promise<number> {
  const rig = new ValuesRig(seed);
  const random = new SeededRandom(seed).stream("steps");
  const delays = random.stream("delays");
  rig.readDelayMs = () => delays.pick([0, 0, 1, 50]);
  const checkpoints = PARTITIONS.map(() => []);
  let calls = 0;
  let run;

  function start() {
    const replicas = PARTITIONS.map((partition, i) => rig.recover(partition, checkpoints[i]));
    for (const replica of replicas) {
      assertEquals(replica.missing, []);
      assertEquals(replica.files().length, replica.cold.liveBytes.size);
      replica.peer = expectedBytes;
    }
    run = { replicas, tasks: new Set(), busy: new Set(), errors: [], hasCrashed: false };
    rig.disk.onCall = () => {
      const { crashAtCall } = options;
      if (++calls === crashAtCall || crashAtCall === undefined && delays.chance(0.003)) {
        run.hasCrashed = true;
        rig.crash();
      }
    };
  }

  /** Starts a concurrent task, unless one of the same name is running. */
  function spawn(name, task) {
    const { tasks, busy, errors } = run;
    if (name !== undefined && busy.has(name)) return;
    busy.add(name);
    const done = task().catch((error) => errors.push(error)).then(() => {
      tasks.delete(done);
      busy.delete(name);
    });
    tasks.add(done);
  }

  async function restart() {
    assertEquals(rig.io.misuses, []);
    rig.restart(random.chance(0.7));
    rig.disk.quotaBytes = NO_QUOTA_BYTES;
    try {
      start();
    } catch (error) {
      if (!run.hasCrashed || !(error instanceof DiskError)) throw error;
    }
    const hook = rig.disk.onCall;
    rig.disk.onCall = undefined;
    // Without a peer, only values that were rotted on purpose may be unreadable.
    for (const replica of run.replicas) {
      replica.peer = (value) => rotted.has(value.revision) ? expectedBytes(value) : undefined;
      await replica.verify();
    }
    rig.disk.onCall = hook;
  }

  const rotted = new Set();

  function step(replica, i) {
    const key = random.pick(KEYS);
    const dice = random.int(100);
    if (dice < 45) {
      for (let n = random.int(6); n >= 0 && rig.store.hasRoom; n--) {
        replica.put(random.pick(KEYS), random.int(options.valueBytes));
      }
    } else if (dice < 52) replica.cold.delete(key);
    else if (dice < 67) {
      const keys = Array.from({ length: 1 + random.int(8) }, () => random.pick(KEYS));
      spawn(undefined, () => replica.read(keys));
    } else if (dice < 71) {
      spawn(undefined, async () => {
        const cold = replica.clone();
        for (const key of [...cold.entries.keys()].slice(0, 6)) {
          assertEquals(await replica.readInBackground(key, cold), true);
        }
        cold.release();
      });
    } else if (dice < 80) {
      const force = random.chance(0.4);
      spawn(undefined, () => replica.values.compact(force));
    } else if (dice < 88) {
      spawn(
        `checkpoint ${i}`,
        () =>
          replica.checkpoint((values) => checkpoints[i] = values).catch((error) => {
            if (error.code !== "no-space") throw error;
          }),
      );
    } else if (dice < 92) replica.values.collect();
    else if (dice < 94) spawn(`scrub ${i}`, () => replica.values.scrub());
    else if (dice < 97) {
      rig.disk.quotaBytes = random.chance(0.3) ? rig.disk.usedBytes() : NO_QUOTA_BYTES;
    } else {
      const value = replica.cold.locate(key);
      if (value === undefined || replica.values.source.isBuffered(value)) return;
      rotted.add(value.revision);
      replica.rot(value, random.pick([0, 4, 5, random.int(entrySize(value))]), 1 << random.int(8));
    }
  }

  start();
  for (let count = 0; count < options.steps; count++) {
    const i = random.int(PARTITIONS.length);
    step(run.replicas[i], i);
    await rig.scheduler.runFor(random.pick([0, 1, 5, 100]));
    if (!run.hasCrashed) assertEquals(run.errors, []);
    while (run.hasCrashed) await restart();
  }

  rig.disk.onCall = undefined;
  rig.disk.quotaBytes = NO_QUOTA_BYTES;
  await rig.settle(Promise.all(run.tasks));
  assertEquals(run.errors, []);
  await rig.scheduler.runFor(limits.VALUE_RETRY_MS);
  for (const [i, replica] of run.replicas.entries()) {
    while (await rig.settle(replica.values.compact()));
    await rig.settle(replica.checkpoint((values) => checkpoints[i] = values));
    await rig.scheduler.runFor(10);
    replica.values.collect();
    const { fileBytes, liveBytes, damagedFiles } = replica.values.usage();
    assert(fileBytes <= 1.5 * liveBytes, `${fileBytes} bytes of files hold ${liveBytes}`);
    assertEquals([replica.files().length, damagedFiles], [replica.cold.liveBytes.size, 0]);
  }
  const { blockingReads, fetchedBytes, bufferedBytes, pinnedBytes } = rig.store.stats();
  assertEquals([blockingReads, fetchedBytes, bufferedBytes, pinnedBytes], [0, 0, 0, 0]);
  assert(rig.io.readsMax <= limits.VALUE_READS_IN_FLIGHT_MAX);
  rig.store.close();
  assertEquals(rig.io.handles, 0);
  const total = calls;
  options = { ...options, crashAtCall: 0 };
  await restart();
  assertEquals([rig.wrongReads, rig.fatalReasons], [0, []]);
  return total;
}

if (import.meta.main) {
  const [first, count] = Deno.args.map(Number);
  for (let seed = first; seed < first + count; seed++) {
    console.log(`seed ${seed}`);
    applyLimits({ ...drawLimits(new SeededRandom(seed)), VALUE_FILE_BYTES_MIN: 512 });
    await runModel(seed, { steps: 400, valueBytes: 600 });
  }
}
