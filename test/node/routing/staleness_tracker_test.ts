// Tests of staleness tracking: a probe counts from its start, and only once its index is applied.

import { assertEquals } from "@std/assert";
import { StalenessTracker } from "../../../src/node/routing/staleness_tracker.ts";
import { Incarnation, Scheduler, SimClock } from "../../sim/world/clock.ts";
import { createStub, repeat } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

class Rig {
  readonly scheduler = new Scheduler();
  readonly clock = new SimClock(new Incarnation(this.scheduler, "n1"));
  readonly replica = { appliedIndex: 10 };
  /** The index that the leader confirms, after `roundMs`. */
  confirmed: number | undefined = 10;
  roundMs = 5;
  rounds = 0;
  readonly freshness = new StalenessTracker({
    clock: this.clock,
    replica: this.replica,
    confirm: () => {
      this.rounds++;
      const { confirmed } = this;
      return new Promise((resolve) => this.clock.setTimer(this.roundMs, () => resolve(confirmed)));
    },
  });

  /** Advances time, ticking every 10 ms. */
  async run(durationMs: number): Promise<void> {
    for (let ms = 0; ms < durationMs; ms += 10) {
      this.freshness.tick();
      await this.scheduler.runFor(10);
    }
  }
}

Deno.test("staleness is unknown until a probe completes", async () => {
  const rig = new Rig();
  assertEquals(rig.freshness.ageMs(), undefined);
  rig.freshness.demand(300);
  assertEquals(rig.freshness.ageMs(), undefined);
  await rig.run(10);
  // The age counts from the start of the probe, not its end.
  assertEquals(rig.freshness.ageMs(), 10);
});

Deno.test("a confirmed index does not count until it is applied", async () => {
  const rig = new Rig();
  rig.confirmed = 12;
  rig.freshness.demand(300);
  await rig.run(50);
  assertEquals(rig.freshness.ageMs(), undefined);
  rig.replica.appliedIndex = 11;
  assertEquals(rig.freshness.ageMs(), undefined);
  rig.replica.appliedIndex = 12;
  assertEquals(rig.freshness.ageMs(), 50);
});

Deno.test("probing continues while there are readers, and stops afterwards", async () => {
  const rig = new Rig();
  rig.freshness.demand(300);
  await rig.run(1000);
  assertEquals(rig.freshness.ageMs()! <= 120, true);
  await rig.run(6000);
  const { rounds } = rig;
  await rig.run(5000);
  assertEquals(rig.rounds, rounds);
  assertEquals(rig.freshness.ageMs()! > 5000, true);
});

Deno.test("a failed probe does not reset the age", async () => {
  const rig = new Rig();
  rig.freshness.demand(300);
  await rig.run(20);
  rig.confirmed = undefined;
  await rig.run(1000);
  assertEquals(rig.freshness.ageMs()! > 900, true);
});

Deno.test("a lagging replica stops probing until it catches up", async () => {
  const rig = new Rig();
  rig.confirmed = 99;
  for (let i = 0; i < 100; i++) {
    rig.freshness.demand(30);
    await rig.run(100);
  }
  assertEquals(rig.rounds, 32);
});

function createTracker() {
  const [clock, confirm] = [new VirtualClock(), createStub()];
  const tracker = new StalenessTracker({ clock, confirm, replica: { appliedIndex: 10 } });
  /** Runs `action` at `nowMs`, and returns whether that started a probe, which then succeeds. */
  const probesAt = async (nowMs, action = () => tracker.tick()) => {
    clock.nowMs = nowMs;
    action();
    const count = confirm.open().length;
    await confirm.answer(...repeat(count, () => 10));
    return count > 0;
  };
  return { clock, confirm, tracker, probesAt };
}

Deno.test("the strictest bound sets the probe interval until 5 s after the last read", async () => {
  for (const [laterMs, isStrict] of [[5000, true], [5001, false]]) {
    const { tracker, probesAt } = createTracker();
    await probesAt(0, () => tracker.demand(3000));
    tracker.demand(90);
    assertEquals([await probesAt(29), await probesAt(30)], [false, true]);
    assertEquals(await probesAt(laterMs), isStrict);
    await probesAt(laterMs, () => tracker.demand(3000));
    assertEquals(await probesAt(laterMs + 30), isStrict);
  }
});

Deno.test("only one probe is in flight at a time", () => {
  const { clock, confirm, tracker } = createTracker();
  tracker.demand(90);
  clock.nowMs = 1000;
  tracker.tick();
  assertEquals(confirm.open().length, 1);
});
