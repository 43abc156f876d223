// Tests batched ReadIndex: a read is served only by a round that started after it arrived, and only
// once the state has reached that round's index.

import { assertEquals } from "@std/assert";
import { type ReadOutcome, Reads } from "../../src/replica/reads.ts";

function reader(reads: Reads, deadlineMs = 10_000): ReadOutcome[] {
  const outcomes: ReadOutcome[] = [];
  reads.enqueue(deadlineMs, (outcome) => outcomes.push(outcome));
  return outcomes;
}

/** Starts a round and returns its context, or 0 if no round is needed or allowed. */
function round(reads: Reads, nowMs: number): number {
  return reads.isRoundDue(nowMs) ? reads.beginRound(nowMs) : 0;
}

Deno.test("a round does not wait for the previous round or for its clients", () => {
  const reads = new Reads(100);
  assertEquals(reads.isRoundDue(0), false);
  Array.from({ length: 10 }, () => reader(reads));
  reads.confirmed(round(reads, 0), 5, 5);
  reader(reads);
  assertEquals(round(reads, 0) > 0, true);
  reader(reads);
  assertEquals(reads.isRoundDue(0), true);
});

Deno.test("a read that needs no round waits for its index, its deadline or the replica's end", () => {
  const reads = new Reads(100);
  const outcomes: string[] = [];
  for (const [index, deadlineMs] of [[7, 100], [7, 10], [8, 100], [9, 100]]) {
    reads.awaitApplied(index, deadlineMs, (outcome) => outcomes.push(`${index} ${outcome}`));
  }
  assertEquals([reads.pending, reads.isRoundDue(0)], [4, false]);
  reads.applied(6);
  reads.expire(10);
  reads.lostLeadership();
  reads.applied(8);
  reads.stop("stopping");
  assertEquals(outcomes, ["7 timeout", "7 ready", "8 ready", "9 stopping"]);
});

Deno.test("a read that arrives after a round started waits for the next round", () => {
  const reads = new Reads(100);
  const early = reader(reads);
  const first = round(reads, 0);
  const late = reader(reads);
  reads.confirmed(first, 5, 5);
  assertEquals([early, late], [["ready"], []]);
  const second = round(reads, 0);
  reads.confirmed(second, 5, 5);
  assertEquals(late, ["ready"]);
  assertEquals(reads.pending, 0);
});

Deno.test("a confirmed read waits until the state has reached its index", () => {
  const reads = new Reads(100);
  const outcomes = reader(reads);
  reads.confirmed(round(reads, 0), 7, 5);
  reads.applied(6);
  assertEquals(outcomes, []);
  reads.applied(7);
  assertEquals(outcomes, ["ready"]);
});

Deno.test("a later round's confirmation confirms the rounds before it", () => {
  const reads = new Reads(100);
  const first = reader(reads);
  round(reads, 0);
  const second = reader(reads);
  const context = round(reads, 0);
  reads.confirmed(context, 3, 3);
  assertEquals([first, second], [["ready"], ["ready"]]);
});

Deno.test("at most three rounds are in flight until a retry is due", () => {
  const reads = new Reads(100);
  const early = [0, 1, 2].map(() => {
    const outcomes = reader(reads);
    assertEquals(round(reads, 0) > 0, true);
    return outcomes;
  });
  const waiting = reader(reads);
  assertEquals(round(reads, 99), 0);
  const retry = round(reads, 100);
  assertEquals(retry > 0, true);
  reads.confirmed(1, 1, 1); // a late confirmation is still valid
  assertEquals([...early, waiting], [["ready"], [], [], []]);
  reads.confirmed(retry, 1, 1);
  assertEquals(waiting, ["ready"]);
  assertEquals(reads.pending, 0);
});

Deno.test("reads are served when the round-trip time exceeds the retry interval", () => {
  const reads = new Reads(100);
  const outcomes = reader(reads);
  const roundTripMs = 730;
  const rounds: { context: number; atMs: number }[] = [];
  let doneMs = 0;
  for (let nowMs = 0; doneMs === 0 && nowMs < 5000; nowMs += 10) {
    const context = round(reads, nowMs);
    if (context !== 0) rounds.push({ context, atMs: nowMs });
    const responded = rounds.filter(({ atMs }) => nowMs - atMs === roundTripMs);
    for (const { context } of responded) reads.confirmed(context, 1, 1);
    if (outcomes.length > 0) doneMs = nowMs;
  }
  assertEquals(doneMs, roundTripMs);
});

Deno.test("the number of unanswered rounds is bounded without losing any read", () => {
  const reads = new Reads(100);
  const outcomes: ReadOutcome[][] = [];
  let last = 0;
  for (let nowMs = 0; nowMs < 10_000; nowMs += 100) {
    if (outcomes.length < 50) outcomes.push(reader(reads, 1e9));
    last = round(reads, nowMs) || last;
  }
  assertEquals(reads.pending, 50);
  reads.confirmed(last - 15, 1, 1); // the oldest retained round
  assertEquals(reads.pending, 0);
  assertEquals(outcomes.flat(), Array.from({ length: 50 }, () => "ready"));
});

Deno.test("losing leadership rejects unconfirmed reads and keeps confirmed reads", () => {
  const reads = new Reads(100);
  const confirmed = reader(reads);
  reads.confirmed(round(reads, 0), 9, 5);
  const open = reader(reads);
  round(reads, 0);
  const queued = reader(reads);
  reads.lostLeadership();
  assertEquals([open, queued], [["not-leader"], ["not-leader"]]);
  reads.applied(9);
  assertEquals(confirmed, ["ready"]);
});

Deno.test("a read times out at its deadline in every stage", () => {
  const reads = new Reads(100);
  const outcomes = [reader(reads, 10)];
  reads.confirmed(round(reads, 0), 9, 5);
  outcomes.push(reader(reads, 10));
  round(reads, 0);
  outcomes.push(reader(reads, 10));
  reads.expire(10);
  assertEquals(outcomes, [["timeout"], ["timeout"], ["timeout"]]);
});

Deno.test("a full queue rejects reads and stop() rejects queued reads", () => {
  const reads = new Reads(1);
  const first = reader(reads);
  assertEquals(reader(reads), ["overloaded"]);
  reads.stop("stopping");
  assertEquals(first, ["not-leader"]);
});
