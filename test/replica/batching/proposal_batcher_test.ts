// Tests cross-group proposal batching: groups propose together, and no group is delayed for long by
// other groups or by the WAL.

import { assertEquals } from "@std/assert";
import {
  type BatchMember,
  ProposalBatcher,
} from "../../../src/replica/batching/proposal_batcher.ts";
import { Incarnation, Scheduler, SimClock } from "../../sim/world/clock.ts";

/** Fake WAL whose sync is in flight until `end` is called. */
class SlowLog {
  isSyncing = false;
  #callbacks: (() => void)[] = [];

  afterSync(callback: () => void): void {
    if (this.isSyncing) this.#callbacks.push(callback);
    else callback();
  }

  /**
   * Completes the current sync. `isSyncing` stays set, as on a busy node that starts the next sync.
   */
  end(): void {
    for (const callback of this.#callbacks.splice(0)) callback();
  }
}

/** Fake group that proposes its entire queue whenever it is allowed to. */
class Group implements BatchMember {
  queued = 0;
  waiting = 0;
  /** Sizes of its batches. */
  readonly batches: number[] = [];
  asked = 0;
  readonly #rig: Rig;

  constructor(rig: Rig) {
    this.#rig = rig;
  }

  join(): void {
    this.#rig.joined.add(this);
  }

  enqueue(count: number): void {
    this.queued += count;
    this.#rig.rounds.note(this, this.queued, this.waiting);
  }

  turn(): void {
    const { rounds, log } = this.#rig;
    if (this.queued > 0 && rounds.opens(this, log)) {
      this.batches.push(this.queued);
      this.waiting += this.queued;
      this.queued = 0;
    }
    rounds.note(this, this.queued, this.waiting);
  }

  commit(): void {
    this.waiting = 0;
    this.turn();
  }
}

class Rig {
  readonly scheduler = new Scheduler();
  readonly clock = new SimClock(new Incarnation(this.scheduler, "a"));
  readonly rounds = new ProposalBatcher(this.clock);
  readonly log = new SlowLog();
  /** Groups scheduled for the current turn. */
  readonly joined = new Set<Group>();

  groups(count: number): Group[] {
    return Array.from({ length: count }, () => new Group(this));
  }

  /** Runs a turn for these groups and any groups that join it. */
  turn(...groups: Group[]): void {
    for (const group of groups) this.joined.add(group);
    for (const group of this.joined) {
      this.joined.delete(group);
      group.turn();
    }
  }

  /** Advances time, running a turn every 0.25 ms. */
  async run(durationMs: number): Promise<void> {
    const endMs = this.scheduler.nowMs + durationMs;
    while (this.scheduler.nowMs < endMs) {
      await this.scheduler.runFor(0.25);
      this.turn();
    }
  }
}

Deno.test("a single proposal is sent immediately", () => {
  const rig = new Rig();
  const [a] = rig.groups(1);
  a.enqueue(1);
  rig.turn(a);
  assertEquals(a.batches, [1]);
});

Deno.test("lingering proposals of other groups join a full round", async () => {
  const rig = new Rig();
  const [a, b, c] = rig.groups(3);
  a.enqueue(8);
  rig.turn(a);
  assertEquals(a.batches, [8]);
  b.enqueue(1);
  rig.turn(b);
  c.enqueue(2);
  rig.turn(c);
  assertEquals([b.batches, c.batches], [[], []], "the first eight proposals are still uncommitted");
  a.commit();
  c.enqueue(7);
  rig.turn(c);
  assertEquals([b.batches, c.batches], [[1], [9]]);
  await rig.run(10);
  assertEquals([a.batches, b.batches, c.batches], [[8], [1], [9]]);
});

Deno.test("a group without a quorum delays other groups by at most 4 ms", async () => {
  const rig = new Rig();
  const [stuck, other] = rig.groups(2);
  stuck.enqueue(100);
  rig.turn(stuck);
  for (let i = 1; i <= 3; i++) {
    other.enqueue(1);
    rig.turn(other);
    await rig.run(4.5);
    assertEquals(other.batches.length, i);
  }
});

Deno.test("an incomplete batch waits for the sync in flight but not for a second sync", async () => {
  const rig = new Rig();
  const [a, b] = rig.groups(2);
  a.enqueue(8);
  rig.turn(a);
  a.commit();
  rig.log.isSyncing = true;
  a.enqueue(1);
  b.enqueue(1);
  rig.turn(a, b);
  await rig.run(2);
  assertEquals([a.batches, b.batches], [[8], []]);
  rig.log.end();
  rig.turn();
  await rig.run(2);
  assertEquals(
    [a.batches, b.batches],
    [[8, 1], [1]],
    "the batch must not wait for the second sync",
  );
  a.enqueue(1);
  rig.turn(a);
  assertEquals(a.batches, [8, 1]);
});

Deno.test("a full batch does not wait for the sync in flight", () => {
  const rig = new Rig();
  const [a, b] = rig.groups(2);
  rig.log.isSyncing = true;
  a.enqueue(1);
  rig.turn(a);
  assertEquals(a.batches, [1]);
  a.commit();
  a.enqueue(40);
  b.enqueue(40);
  rig.turn(a, b);
  assertEquals([a.batches, b.batches], [[1, 40], [40]]);
});

Deno.test("groups linger together while clients are returning", async () => {
  const rig = new Rig();
  const [a, b] = rig.groups(2);
  a.enqueue(20);
  rig.turn(a);
  a.commit();
  a.enqueue(5);
  b.enqueue(5);
  rig.turn(a, b);
  a.enqueue(1);
  await rig.scheduler.runFor(1);
  rig.turn();
  assertEquals([a.batches, b.batches], [[20], []]);
  await rig.run(1.5);
  assertEquals([a.batches, b.batches], [[20, 6], [5]]);
});

Deno.test("a group that stops during a linger does not block other groups", async () => {
  const rig = new Rig();
  const [a, b] = rig.groups(2);
  a.enqueue(9);
  rig.turn(a);
  a.commit();
  a.enqueue(1);
  rig.turn(a);
  b.enqueue(1);
  rig.turn(b);
  assertEquals([a.batches, b.batches], [[9], []]);
  a.queued = 0;
  rig.rounds.leave(a);
  await rig.run(2);
  assertEquals(b.batches, [1]);
});

Deno.test("a group that temporarily cannot propose does not block other groups", async () => {
  const rig = new Rig();
  const [a, b] = rig.groups(2);
  a.enqueue(9);
  rig.turn(a);
  a.commit();
  a.enqueue(1);
  rig.turn(a);
  b.enqueue(1);
  rig.turn(b);
  assertEquals([a.batches, b.batches], [[9], []]);
  a.turn = () => {};
  rig.rounds.note(a, 0, 0);
  await rig.run(2);
  assertEquals([a.batches, b.batches], [[9], [1]]);
});
