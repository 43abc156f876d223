// Property test of partition time without a cluster. Three machines exchange their clocks and share
// one store, through random steps, sleeps, elections and downtime. After every event, the remaining
// life of each key is compared with the true time.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { ClusterClock } from "../../src/time/cluster_clock.ts";
import { chooseOriginMs } from "../../src/time/leader_clock.ts";
import { PartitionTime } from "../../src/time/partition_time.ts";
import { putOf, txn } from "../store/builders.ts";
import { Driver, testSeed } from "../store/support.ts";
import { scale } from "../support/scale.ts";

const LIFE_MS = 1e10;
const ERROR_MS_MAX = 100;
/** A node whose own clock is wrong takes 5 s to believe a jump, and its baseline 5 s more. */
const SETTLE_MS = 11_000;
const IDS = ["a", "b", "c"];

class World {
  readonly driver = new Driver(NEWEST_LEVEL);
  trueMs = 1e12;
  awakeMs = 0;
  /** The error that all wall clocks share. */
  stepsMs = 0;
  /** The further errors of the first machine's wall clock and uptime. */
  wrong = { wallMs: 0, uptimeMs: 0 };
  /** The steps forward that the next election may count toward TTLs. */
  forwardMs = 0;
  /** The bounds on the true time at which each key ends. */
  keys = [];
  baselinesMs = [];

  constructor() {
    this.start(0);
  }

  start(leader) {
    this.machines = IDS.map((id, i) => {
      const clock = {
        monotonicMs: () => this.awakeMs,
        wallMs: () => this.trueMs + this.stepsMs + (i === 0 ? this.wrong.wallMs : 0),
        uptimeMs: () =>
          1000 * Math.ceil((this.trueMs + (i === 0 ? this.wrong.uptimeMs : 0)) / 1000),
      };
      const clusterClock = new ClusterClock(clock);
      clusterClock.setSources(id, IDS.map((nodeId) => ({ nodeId })));
      clusterClock.baseline.attach({
        load: () => this.baselinesMs[i],
        save: (bootTimeMs) => this.baselinesMs[i] = bootTimeMs,
        needsBaseline: () => this.driver.store.wall.aheadMs > 0,
      });
      const time = new PartitionTime({ clusterClock, store: this.driver.store });
      return { id, clock, clusterClock, time };
    });
    this.ping();
    this.elect(leader);
  }

  elect(leader) {
    this.time?.end();
    this.time = this.machines[leader].time;
    this.time.begin();
    this.driver.term++;
    for (const key of this.keys) if (key.kind === "after") key.earliestMs -= this.forwardMs;
    this.propose({ kind: "time" });
  }

  ping() {
    for (const { id, clock } of this.machines) {
      for (const { clusterClock } of this.machines) clusterClock.record(id, clock.wallMs(), 1);
    }
  }

  pass(durationMs) {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 200) {
      this.trueMs += 200;
      this.awakeMs += 200;
      this.ping();
      this.logClock();
      for (const { clusterClock } of this.machines) clusterClock.baseline.tick();
    }
  }

  logClock() {
    const entry = this.time.compareClocks();
    if (entry === undefined) return;
    this.apply(entry.command);
    entry.onApplied();
  }

  propose(command) {
    for (let waitedMs = 0; this.time.omitsSleep; waitedMs += 200) {
      assert(waitedMs < 3000, "the leader holds writes for too long");
      this.pass(200);
    }
    this.logClock();
    this.apply(command);
  }

  apply(command) {
    const timeMs = this.time.stampMs();
    assert(timeMs >= this.driver.store.timeMs, "partition time has gone back");
    this.driver.apply(command, timeMs);
    for (const { time } of this.machines) time.note();
  }

  put(kind) {
    const [name, sentMs] = [`k${this.keys.length}`, this.trueMs];
    const expiry = { kind, ttlMs: LIFE_MS, timeMs: sentMs + this.stepsMs + LIFE_MS };
    this.propose(txn([{ ...putOf(name), expiry }]));
    this.keys.push({ name, kind, earliestMs: sentMs + LIFE_MS, latestMs: this.trueMs + LIFE_MS });
  }

  step(byMs) {
    this.stepsMs += byMs;
    const forwardMs = Math.max(0, byMs);
    this.forwardMs += forwardMs;
    for (const key of this.keys) if (key.kind === "wall") key.earliestMs -= forwardMs;
    this.pass(SETTLE_MS);
  }

  sleep(durationMs) {
    this.trueMs += durationMs;
    for (const key of this.keys) key.latestMs += 2000;
  }

  check() {
    this.propose({ kind: "time" });
    const { store } = this.driver;
    for (const { name, earliestMs, latestMs } of this.keys) {
      const endMs = this.trueMs + store.get(name).expiresAtMs - store.timeMs;
      assert(endMs >= earliestMs - ERROR_MS_MAX, `${name} is ${earliestMs - endMs} ms early`);
      assert(endMs <= latestMs + ERROR_MS_MAX, `${name} is ${endMs - latestMs} ms late`);
    }
    const offsetMs = store.timeMs - store.wallOffsetMs - this.trueMs - this.stepsMs;
    assert(Math.abs(offsetMs) <= ERROR_MS_MAX, `Unix times are off by ${offsetMs} ms`);
    const { steps } = store.freeze();
    assert(store.timeMs - steps.sumMs <= this.awakeMs, "leases have run faster than their holders");
  }
}

const EVENTS = {
  ttl: (world) => world.put("after"),
  deadline: (world) => world.put("wall"),
  election: (world, _, machine) => world.elect(machine),
  stepForward: (world, sizeMs) => world.step(sizeMs),
  stepBack: (world, sizeMs) => world.step(-sizeMs),
  sleep: (world, sizeMs) => world.sleep(sizeMs),
  sleepAndWrite(world, sizeMs) {
    world.sleep(sizeMs);
    world.put("after");
  },
  sleepAndElect(world, sizeMs, machine) {
    world.sleep(sizeMs);
    world.elect(machine);
  },
  downtime(world, sizeMs, machine) {
    world.trueMs += sizeMs;
    world.start(machine);
  },
  reversalWhileDown(world, sizeMs, machine) {
    // The first node also moves to a machine with another uptime.
    world.wrong.uptimeMs += 3 * sizeMs + 7000;
    const { aheadMs } = world.driver.store.wall;
    world.stepsMs += aheadMs;
    world.start(machine);
    world.pass(7000);
  },
  slowClock: (world, sizeMs) => world.wrong.wallMs -= sizeMs,
  falseSleep(world, sizeMs) {
    world.wrong.wallMs += sizeMs;
    world.wrong.uptimeMs += sizeMs;
    world.put("after");
    world.pass(SETTLE_MS);
  },
};

function play(events) {
  const world = new World();
  for (const [name, sizeMs, machine] of events) {
    EVENTS[name](world, sizeMs, machine);
    world.pass(1400);
    world.check();
  }
}

Deno.test("keys end within their bounds through steps, sleep, elections and downtime", async () => {
  const event = fc.tuple(
    fc.constantFrom(...Object.keys(EVENTS)),
    fc.constantFrom(15_300, 120_000, 3_600_700),
    fc.nat(IDS.length - 1),
  );
  const property = fc.property(fc.array(event, { maxLength: 12 }), play);
  await fc.assert(property, {
    seed: testSeed(),
    numRuns: scale(20, 200),
    includeErrorInReport: true,
  });
});

Deno.test("a lag is made up once if the clocks' step back is reversed during a downtime", () => {
  const names = ["stepBack", "slowClock", "downtime", "deadline", "sleep", "reversalWhileDown"];
  play(names.map((name) => [name, 15_300, 0]));
});

Deno.test("a new leader counts the idle time that its estimate lacks, after a correction backwards", () => {
  // The replica got its state after an idle minute, and no clock has stepped forward since.
  const [timeMs, idleMs, aheadMs] = [1e12, 60_000, 10_000];
  const wallMs = timeMs + idleMs - aheadMs;
  const wall = { aheadMs, behindMs: 0, queueAheadMs: 0, latestDeadlineMs: 0 };
  const reading = {
    timeMs,
    bounds: { earliestMs: wallMs, latestMs: wallMs },
    jumps: { isSettled: true, errorMsMax: ERROR_MS_MAX },
    sleep: { claimedMs: 0, confirmedMs: 0 },
    logged: { timeMs, clockLagMs: 0, wall, mayCatchUp: true },
  };
  assertEquals(chooseOriginMs(reading, 0), timeMs + idleMs);
});
