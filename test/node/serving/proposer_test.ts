// Tests of the level and clock entries that precede a leader's proposals.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL, SERVING_FLOOR } from "../../../src/base/levels.ts";
import { Proposer } from "../../../src/node/serving/proposer.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../src/store/mod.ts";
import { put } from "../../store/support.ts";
import { CallLog, createStub, repeat } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createProposer(level = NEWEST_LEVEL) {
  const calls = new CallLog();
  const state = { allowed: level, lag: undefined };
  const open = createStub();
  const propose = (data, deadlineMs, done, shares) => {
    const { command, timeMs } = decodeEnvelope(data);
    open({ kind: command.kind, timeMs, deadlineMs, shares }).then(done);
  };
  const replica = { term: 1, appliedTerm: 1, propose };
  const store = { level, touchesLargeValue: () => false };
  const barrier = { isActive: false };
  const time = {
    stampMs: calls.spy("stamp", 77),
    compareClocks: () => state.lag && { command: state.lag, onApplied: calls.spy("step") },
  };
  const deps = { clock: new VirtualClock(), replica, store, time, barrier };
  const proposer = new Proposer(deps, () => state.allowed);
  const proposed = () => open.open().map(([proposal]) => proposal);
  const kinds = () => proposed().map(({ kind }) => kind);
  const write = () =>
    proposer.propose(encodeEnvelope({ timeMs: 0, command: put("k") }), 9, calls.spy("done"));
  const { answer } = open;
  return { calls, state, replica, store, barrier, proposer, proposed, kinds, write, answer };
}

const LAG = { kind: "clockLag", lagMs: 60, isExact: true };

Deno.test("each higher level is proposed once per term, and again if its proposal fails", async () => {
  const { state, replica, proposer, kinds, answer } = createProposer(SERVING_FLOOR - 1);
  const countAfterRaise = () => (proposer.raise(), kinds().length);
  assertEquals(countAfterRaise(), 0);
  state.allowed++;
  assertEquals([countAfterRaise(), countAfterRaise()], [1, 1]);
  state.allowed++;
  assertEquals(countAfterRaise(), 2);
  await answer({ kind: "none" });
  assertEquals(countAfterRaise(), 1, "the failure of a superseded raise changes nothing");
  await answer({ kind: "unknown" });
  assertEquals(countAfterRaise(), 1);
  await answer({ kind: "applied" });
  assertEquals(countAfterRaise(), 0);
  replica.appliedTerm = ++replica.term;
  assertEquals(countAfterRaise(), 1);
});

Deno.test("a new leader proposes nothing until it knows the lag", () => {
  const { calls, state, replica, kinds, write } = createProposer();
  state.lag = LAG;
  replica.term++;
  write();
  assertEquals([kinds(), calls.take()], [[], [["done", { kind: "none", reason: "not-leader" }]]]);
});

Deno.test("a leader below the serving floor fixes its clock's origin without logging a lag", () => {
  const { calls, proposer } = createProposer(SERVING_FLOOR - 1);
  proposer.updateLag();
  assertEquals(calls.takeNames(), ["stamp"]);
});

Deno.test("one lag entry per term is in flight, ahead of the writes that it affects", async () => {
  const { state, replica, proposer, kinds, write, answer } = createProposer();
  state.lag = LAG;
  write();
  assertEquals([proposer.stampMs(), kinds()], [77, ["clockLag", "put"]]);
  replica.term = replica.appliedTerm = 2;
  proposer.stampMs();
  await answer({ kind: "unknown" }, { kind: "unknown" });
  proposer.stampMs();
  assertEquals(kinds(), ["clockLag"]);
  await answer({ kind: "unknown" });
  proposer.stampMs();
  assertEquals(kinds(), ["clockLag"]);
});

Deno.test("the clock catches up only once the state has applied the entry", async () => {
  const rows = [["applied", [["step"]]], ["unknown", []]];
  for (const [kind, expected] of rows) {
    const { calls, state, proposer, answer } = createProposer();
    state.lag = LAG;
    proposer.updateLag();
    calls.take();
    await answer({ kind });
    assertEquals(calls.take(), expected);
  }
});

Deno.test("an internal command has a result only if it passes the barrier and is applied", async () => {
  const { barrier, proposer, proposed, answer } = createProposer();
  const results = [];
  const propose = () => proposer.proposeOwn({ kind: "time" }, (result) => results.push(result));
  repeat(2, propose);
  assertEquals(proposed()[0], { kind: "time", timeMs: 77, deadlineMs: 5000, shares: false });
  await answer({ kind: "applied", result: { result: "result" } }, { kind: "unknown" });
  barrier.isActive = true;
  propose();
  assertEquals([results, proposed()], [["result", undefined, undefined], []]);
});

Deno.test("a command is proposed only behind a raise to the floor that the log has taken", () => {
  const { state, replica, write } = createProposer(SERVING_FLOOR - 1);
  const kinds = [];
  replica.propose = (data, _, done) => {
    kinds.push(decodeEnvelope(data).command.kind);
    done({ kind: "none", reason: "overloaded" });
  };
  state.allowed++;
  write();
  assertEquals(kinds, ["level"]);
});
