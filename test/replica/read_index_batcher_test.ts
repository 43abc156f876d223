// Tests cross-group ReadIndex batching: the in-flight limit, invitations to join a round, and that
// an unresponsive group does not block other groups.

import { assertEquals } from "@std/assert";
import type { BatchMember } from "../../src/replica/batching/proposal_batcher.ts";
import { ReadIndexBatcher } from "../../src/replica/batching/read_index_batcher.ts";
import { READ_ROUND_TIMEOUT_MS } from "../../src/replica/batching/tuning.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/clock.ts";

function rig() {
  const scheduler = new Scheduler();
  const rounds = new ReadIndexBatcher(new SimClock(new Incarnation(scheduler, "a")));
  const requested: string[] = [];
  const member = (name: string): BatchMember => ({
    join: () => void requested.push(name),
  });
  return { scheduler, rounds, asked: requested, member };
}

/** Starts rounds until the in-flight limit is reached, and returns their completion callbacks. */
function fillUp(rounds: ReadIndexBatcher, member: (name: string) => BatchMember): (() => void)[] {
  const ends: (() => void)[] = [];
  for (let over = rounds.begin(member("x")); over !== undefined; over = rounds.begin(member("y"))) {
    ends.push(over);
  }
  return ends;
}

Deno.test("at most three rounds are in flight, and all waiting groups share the next round", () => {
  const { rounds, asked, member } = rig();
  const ends = fillUp(rounds, () => member("filler"));
  assertEquals(ends.length, 3);
  const [a, b] = [member("a"), member("b")];
  assertEquals(rounds.begin(a), undefined);
  rounds.want(b);
  asked.length = 0;
  ends[1]();
  assertEquals(asked.filter((name) => name !== "filler"), ["a", "b"]);
  asked.length = 0;
  const overA = rounds.begin(a)!;
  assertEquals(asked.includes("b"), true, "b is invited");
  const overB = rounds.begin(b)!;
  // Both groups share one round, which ends when both are done.
  asked.length = 0;
  rounds.want(a);
  overA();
  assertEquals(asked, []);
  overB();
  assertEquals(asked.includes("a"), true);
});

Deno.test("an unanswered round stops counting toward the limit after a timeout", async () => {
  const { scheduler, rounds, asked, member } = rig();
  const ends = fillUp(rounds, member);
  const late = member("late");
  assertEquals(rounds.begin(late), undefined);
  asked.length = 0;
  await scheduler.runFor(READ_ROUND_TIMEOUT_MS - 1);
  assertEquals(asked, []);
  await scheduler.runFor(2);
  assertEquals(asked.includes("late"), true);
  assertEquals(typeof rounds.begin(late), "function");
  // The late response neither frees a second slot nor wakes another group.
  rounds.leave(late);
  asked.length = 0;
  ends[0]();
  assertEquals(asked, []);
});

Deno.test("a group below the limit starts its round at once, and invites the waiting groups", () => {
  const { rounds, asked, member } = rig();
  const [a, b] = [member("a"), member("b")];
  rounds.want(a);
  assertEquals(typeof rounds.begin(b), "function");
  assertEquals(asked, ["a"]);
  assertEquals(typeof rounds.begin(a), "function");
  assertEquals(fillUp(rounds, member).length, 2, "both groups share one round");
});

Deno.test("a group whose invitation has expired starts a new round that counts toward the limit", () => {
  const { rounds, member } = rig();
  const [a, b] = [member("a"), member("b")];
  rounds.want(b);
  rounds.begin(a)!();
  assertEquals(typeof rounds.begin(b), "function");
  assertEquals(fillUp(rounds, member).length, 2);
});
