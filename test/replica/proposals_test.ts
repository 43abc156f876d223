// Tests which proposal failures are "definitely not applied" and which are "unknown" (invariant:
// 503-means-not-applied).

import { assertEquals } from "@std/assert";
import { type ProposalOutcome, Proposals } from "../../src/replica/proposals.ts";
import { decodeEnvelope, encodeChanges, encodeEnvelope } from "../../src/store/mod.ts";
import { envelopesOf } from "../sim/drivers/batched_entry.ts";

const DATA = new Uint8Array(10);

/** Creates a queue with one proposal, and an array that collects its outcome. */
function withOne(deadlineMs = 1000) {
  const proposals = new Proposals<string>(100);
  const outcomes: ProposalOutcome<string>[] = [];
  proposals.addCommand(DATA, deadlineMs, (outcome) => outcomes.push(outcome), false);
  return { proposals, outcomes };
}

function appended(deadlineMs = 1000) {
  const one = withOne(deadlineMs);
  one.proposals.appended(one.proposals.take(), 5, 10);
  return one;
}

Deno.test("a proposal that is applied at its index and term gets the result", () => {
  const { proposals, outcomes } = appended();
  proposals.applied(10, 5, "done");
  assertEquals(outcomes, [{ kind: "applied", result: "done", index: 10 }]);
  assertEquals(proposals.waiting, 0);
});

Deno.test("a proposal rejected by a full queue is not applied", () => {
  const { proposals } = withOne();
  const outcomes: ProposalOutcome<string>[] = [];
  proposals.addCommand(new Uint8Array(95), 1000, (outcome) => outcomes.push(outcome), false);
  assertEquals(outcomes, [{ kind: "none", reason: "overloaded" }]);
});

Deno.test("a proposal withdrawn from the queue at its deadline was not applied", () => {
  const { proposals, outcomes } = withOne(1000);
  proposals.expire(999);
  assertEquals(outcomes, []);
  proposals.expire(1000);
  assertEquals(outcomes, [{ kind: "none", reason: "timeout" }]);
  assertEquals(proposals.take(), []);
});

Deno.test("a proposal that the core rejects was not applied", () => {
  const { proposals, outcomes } = withOne();
  proposals.reject(proposals.take(), "not-leader");
  assertEquals(outcomes, [{ kind: "none", reason: "not-leader" }]);
});

Deno.test("a proposal was not applied if an entry of another term commits at its index", () => {
  const { proposals, outcomes } = appended();
  proposals.applied(10, 6, "somebody else's");
  assertEquals(outcomes, [{ kind: "none", reason: "superseded" }]);
});

Deno.test("a deadline after the entry entered the log leaves the outcome unknown", () => {
  const { proposals, outcomes } = appended(1000);
  proposals.expire(1000);
  assertEquals(outcomes.map(({ kind }) => kind), ["unknown"]);
});

Deno.test("a snapshot past the entry leaves the outcome unknown", () => {
  const { proposals, outcomes } = appended();
  proposals.coveredBySnapshot(9);
  assertEquals(outcomes, []);
  proposals.coveredBySnapshot(10);
  assertEquals(outcomes.map(({ kind }) => kind), ["unknown"]);
});

Deno.test("a stop leaves queued proposals not applied and appended ones unknown", () => {
  const queued = withOne();
  queued.proposals.stop("stopping");
  assertEquals(queued.outcomes, [{ kind: "none", reason: "stopping" }]);
  const open = appended();
  open.proposals.stop("stopping");
  assertEquals(open.outcomes.map(({ kind }) => kind), ["unknown"]);
});

Deno.test("proposing again at the same index keeps both waiters until that index commits", () => {
  const { proposals, outcomes } = appended();
  const later: ProposalOutcome<string>[] = [];
  proposals.addCommand(DATA, 1000, (outcome) => later.push(outcome), false);
  proposals.appended(proposals.take(), 7, 10);
  assertEquals(outcomes, []);
  assertEquals(proposals.waiting, 2);
  proposals.applied(10, 5, "the first after all");
  assertEquals(outcomes, [{ kind: "applied", result: "the first after all", index: 10 }]);
  assertEquals(later, [{ kind: "none", reason: "superseded" }]);
});

/** Queues one batchable delete for each deadline. */
function sharing(deadlines: readonly number[]) {
  const proposals = new Proposals<string>(10_000);
  const outcomes = deadlines.map(() => [] as ProposalOutcome<string>[]);
  deadlines.forEach((deadlineMs, i) => {
    const data = encodeEnvelope({ timeMs: 0, command: { kind: "delete", key: `key-${i}` } });
    proposals.addCommand(data, deadlineMs, (outcome) => outcomes[i].push(outcome), true);
  });
  return { proposals, outcomes };
}

Deno.test("each change in a batched entry has its own result and deadline", () => {
  const { proposals, outcomes } = sharing([1000, 2000, 3000]);
  const batch = proposals.take();
  assertEquals([batch.length, batch[0].parts.length], [1, 3]);
  proposals.appended(batch, 5, 10);
  assertEquals([proposals.waiting, proposals.awaits(10), proposals.awaits(11)], [3, true, false]);
  proposals.expire(2000);
  assertEquals(outcomes.map(([outcome]) => outcome?.kind), ["unknown", "unknown", undefined]);
  assertEquals(proposals.waiting, 1);
  proposals.applied(10, 5, { at: (place) => "abc"[place] });
  assertEquals(outcomes[2], [{ kind: "applied", result: "c", index: 10 }]);
  assertEquals(outcomes.map(({ length }) => length), [1, 1, 1]);
  assertEquals(proposals.waiting, 0);
});

Deno.test("a change reported as not applied is excluded from the batched entry", () => {
  const { proposals, outcomes } = sharing([1000, 500, 1000]);
  proposals.expire(500);
  assertEquals(outcomes[1], [{ kind: "none", reason: "timeout" }]);
  const [{ data }] = proposals.take();
  const keys = Array.from(envelopesOf(data), (one) => decodeEnvelope(one).command);
  assertEquals(keys.map((command) => "key" in command && command.key), ["key-0", "key-2"]);
});

Deno.test("all changes in a superseded batched entry are reported as not applied", () => {
  const { proposals, outcomes } = sharing([1000, 1000]);
  proposals.appended(proposals.take(), 5, 10);
  proposals.applied(10, 6, "somebody else's");
  for (const reported of outcomes) assertEquals(reported, [{ kind: "none", reason: "superseded" }]);
});

Deno.test("consecutive commands are merged and only those over the queue limit are rejected", () => {
  const proposals = new Proposals<string>(250);
  const outcomes = ["a", "b", "a", "c", "d"].map((name, i) => {
    const reported: ProposalOutcome<string>[] = [];
    const data = encodeEnvelope({ timeMs: 0, command: { kind: "delete", key: name.repeat(50) } });
    proposals.addCommand(data, 1000 + i, (outcome) => reported.push(outcome), true);
    return reported;
  });
  assertEquals(proposals.queued, 3);
  assertEquals(outcomes[4], [{ kind: "none", reason: "overloaded" }]);
  const batch = proposals.take();
  // A batched entry may contain each key only once.
  assertEquals(batch.map(({ parts }) => parts.map(({ first, count }) => [first, count])), [
    [[0, 2]],
    [[2, 1]],
  ]);
  proposals.appended(batch, 5, 10);
  assertEquals([proposals.queued, proposals.waiting], [0, 3]);
  proposals.applied(10, 5, { at: (place) => "xy"[place] });
  proposals.applied(11, 5, "z");
  assertEquals(
    outcomes.slice(0, 3).map(([outcome]) => outcome.kind === "applied" && outcome.result),
    ["x", "y", "z"],
  );
  assertEquals(proposals.waiting, 0);
});

Deno.test("a multi-change proposal counts as one request and keeps its position in the queue", () => {
  const proposals = new Proposals<string>(10_000);
  const envelope = (key: string) => ({ timeMs: 0, command: { kind: "delete", key } as const });
  const settle = () => {};
  proposals.addCommand(encodeEnvelope(envelope("a")), 1000, settle, true);
  proposals.add({
    data: encodeChanges([envelope("b"), envelope("c")]),
    count: 2,
    shares: true,
    deadlineMs: 1000,
    applied: settle,
    failed: settle,
  });
  proposals.addCommand(encodeEnvelope(envelope("d")), 1000, settle, true);
  assertEquals(proposals.queued, 3);
  const [{ data, parts }] = proposals.take();
  const keys = Array.from(envelopesOf(data), (one) => decodeEnvelope(one).command);
  assertEquals(keys.map((command) => "key" in command && command.key), ["a", "b", "c", "d"]);
  assertEquals(parts.map(({ count }) => count), [1, 2, 1]);
});
