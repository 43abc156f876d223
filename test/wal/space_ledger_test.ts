// Property tests of the ledger of disk space, against a model of a disk that knows each file's size.

import { assert, assertEquals } from "@std/assert";
import { admitsWrite } from "../../src/wal/disk_state.ts";
import { SpaceLedger } from "../../src/wal/space_ledger.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { testSeed } from "../support/seed.ts";

const MiB = 1024 * 1024;
const RUNS = 40;
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

class DiskModel {
  nowMs = 0;
  foreignBytes = 0;
  log = { sizeBytes: 0, retainedBytes: 0, queuedBytes: 0, measurePreallocatedBytes: () => 0 };

  constructor(sizeBytes, snapshotsBytes) {
    this.sizeBytes = sizeBytes;
    this.replicas = snapshotsBytes.map((bytes) => ({ lastBytes: bytes, nextBytes: bytes }));
    this.restart();
  }

  get fileBytes() {
    return sum(this.replicas.map(({ lastBytes }) => lastBytes));
  }

  freeBytes() {
    return this.sizeBytes - this.foreignBytes - this.log.sizeBytes - this.fileBytes;
  }

  restart() {
    this.ledger = new SpaceLedger({
      disk: this,
      clock: { monotonicMs: () => this.nowMs },
      log: this.log,
      wasFilled: this.ledger?.cover === "filled",
      wasTight: this.ledger?.cover === "filled" && this.ledger.isTight,
      onMeasured() {},
    });
    const measureFileBytes = () => this.fileBytes;
    this.ledger.trackSnapshots({
      get fileBytes() {
        return measureFileBytes();
      },
      finishCount: 0,
      neededBytes: 0,
      grownBytes: 0,
      measureSpareBytes: () => this.freeBytes(),
    });
    this.ledger.trackReplicas(() => this.replicas);
    this.ledger.measure();
  }

  wait(seconds) {
    for (let i = 0; i < seconds; i++) {
      this.nowMs += 1000;
      this.ledger.measure();
    }
  }

  /** Logs a write if it is admitted. Cleaning begins only once the write has to wait for it. */
  write(kind, replica, sizeBytes) {
    const { ledger } = this;
    ledger.measureIfDue();
    if (!admitsWrite(ledger.state, kind)) return false;
    if (ledger.holdsEntries("leader")) {
      this.clean();
      assert(!ledger.holdsEntries("leader"), "a write waits after cleaning");
    }
    this.log.sizeBytes += sizeBytes;
    if (kind === "grows") replica.nextBytes += sizeBytes;
    ledger.noteWritten(sizeBytes);
    return true;
  }

  /** Takes every snapshot in turn, each of which must fit. */
  clean() {
    for (const replica of this.replicas) {
      assert(replica.nextBytes <= this.freeBytes(), "a snapshot does not fit");
      replica.lastBytes = replica.nextBytes;
    }
    this.log.sizeBytes = 0;
    this.ledger.measure();
  }
}

function forEachRun(name, run) {
  Deno.test(name, () => {
    const seed = testSeed();
    for (let i = 0; i < RUNS; i++) {
      try {
        run(new SeededRandom(seed).stream(`run ${i}`));
      } catch (cause) {
        throw new Error(`seed ${seed}, run ${i}`, { cause });
      }
    }
  });
}

/** Returns a disk that random writes and restarts have filled, and whose log has been cleaned. */
function fill(random, disk?) {
  disk ??= new DiskModel(random.between(500, 6000) * MiB, Array(1 + random.int(8)).fill(0));
  const hot = random.pick(disk.replicas);
  for (let rejected = 0; rejected < 20;) {
    const replica = random.chance(0.5) ? hot : random.pick(disk.replicas);
    const kind = random.pick(["grows", "grows", "grows", "deletes"]);
    if (!disk.write(kind, replica, random.between(0, 4) * MiB)) {
      rejected++;
      disk.clean();
    }
    if (random.chance(0.01)) disk.wait(1);
    if (random.chance(rejected > 0 ? 0.2 : 0.002)) disk.restart();
  }
  return disk;
}

forEachRun("cleaning fits a disk that has filled, whatever else is admitted", (random) => {
  const disk = fill(random);
  for (let i = 0; i < 1000; i++) {
    const kind = random.pick(["grows", "replaces", "drains", "deletes"]);
    disk.write(kind, random.pick(disk.replicas), random.between(0, 2) * MiB);
    if (random.chance(0.01)) disk.restart();
  }
  disk.clean();
  assert(admitsWrite(disk.ledger.state, "deletes"), disk.ledger.state);
});

forEachRun("deleting a fifth of the data ends the rejection", (random) => {
  const disk = fill(random);
  for (const replica of disk.replicas) replica.nextBytes *= 4 / 5;
  disk.wait(1);
  assert(disk.ledger.recoversByCleaning);
  disk.clean();
  assertEquals(disk.ledger.state, "ok");
});

forEachRun("growth stops no earlier than the minimum room or the debt requires", (random) => {
  const disk = fill(random);
  const largestBytes = Math.max(...disk.replicas.map(({ nextBytes }) => nextBytes));
  const keptBytes = Math.max(256 * MiB, largestBytes + 128 * MiB);
  assert(disk.freeBytes() < keptBytes + 64 * MiB, `${disk.freeBytes()} bytes are free`);
});

forEachRun("256 MiB are enough if an upgrade or another program causes the deficit", (random) => {
  const dataBytes = (100 + random.int(4000)) * MiB;
  const freeBytes = (258 + random.int(400)) * MiB;
  const upgraded = new DiskModel(dataBytes + freeBytes, [dataBytes]);
  const shared = new DiskModel(100_000 * MiB, [dataBytes]);
  while (shared.freeBytes() > freeBytes) {
    shared.foreignBytes += Math.min(shared.freeBytes() - freeBytes, (1 + random.int(900)) * MiB);
    shared.wait(1);
  }
  shared.wait(5);
  for (const disk of [upgraded, shared]) {
    assertEquals(disk.ledger.state, "ok");
    assertEquals(disk.ledger.cover === "overdrawn", freeBytes < dataBytes + 48 * MiB);
    disk.restart();
    assert(disk.write("grows", disk.replicas[0], 100));
  }
});

forEachRun("a disk that 0.6.0 has filled can be rescued again and again", (random) => {
  const dataBytes = random.between(250, 380) * MiB;
  const disk = new DiskModel(dataBytes + 320 * MiB, [dataBytes]);
  for (let round = 0; round < 3; round++) {
    disk.replicas[0].nextBytes *= 4 / 5;
    disk.clean();
    assertEquals(disk.ledger.state, "ok");
    fill(random, disk);
  }
});

Deno.test("writes do not keep waiting for a cleaning that makes no progress", () => {
  const disk = new DiskModel(2500 * MiB, [1000 * MiB]);
  disk.write("deletes", disk.replicas[0], 460 * MiB);
  disk.wait(1);
  assert(disk.ledger.holdsEntries("leader"));
  disk.wait(3);
  assert(!disk.ledger.holdsEntries("leader"));
});

Deno.test("a file system that frees a deleted log late rejects no write", () => {
  const disk = new DiskModel(2500 * MiB, [1000 * MiB]);
  disk.log.sizeBytes = disk.foreignBytes = 0;
  disk.write("deletes", disk.replicas[0], 400 * MiB);
  disk.wait(1);
  [disk.log.sizeBytes, disk.foreignBytes] = [0, 400 * MiB];
  disk.wait(2);
  assertEquals([disk.ledger.state, disk.ledger.cover], ["ok", "covered"]);
});

forEachRun("a backlog that arrives at once leaves room for consumers and cleaning", (random) => {
  const disk = fill(random);
  const { ledger, log } = disk;
  const largest = disk.replicas.toSorted((a, b) => b.nextBytes - a.nextBytes)[0];
  while (!ledger.holdsBacklog && ledger.thresholds.fitsCatchUp(ledger.roomBytes)) {
    log.queuedBytes += MiB;
  }
  assert(log.queuedBytes > 0);
  largest.nextBytes += log.queuedBytes;
  log.sizeBytes += log.queuedBytes;
  log.queuedBytes = 0;
  disk.clean();
  assert(admitsWrite(ledger.state, "drains"), ledger.state);
});
