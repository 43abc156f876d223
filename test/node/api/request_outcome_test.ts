// Checks that a request stays unknown after an attempt or a step that may have taken effect.

import { assertEquals } from "@std/assert";
import { LeaderTransfers } from "../../../src/node/cluster/placement/leader_transfers.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { encodeJsonResponse } from "../../../src/node/peer/peer_codec.ts";
import { MetaProposals } from "../../../src/node/routing/meta_proposals.ts";
import { RequestOutcome } from "../../../src/node/api/request_outcome.ts";

const LOST = { kind: "unknown", reason: "the link broke" };
const UNSENT = { kind: "not-sent", reason: "no link" };

function responded(response) {
  return { kind: "responded", body: encodeJsonResponse(response) };
}

/** Creates node parts whose requests to the leader end as `results` say; the last result repeats. */
function createParts(results) {
  let nowMs = 0;
  return {
    nodeId: "a",
    clock: { monotonicMs: () => nowMs },
    stopping: new AbortController().signal,
    hosting: { meta: () => undefined },
    topology: { map: { members: [], partitions: [{}, {}] }, findMember: () => ({ nodeId: "c" }) },
    leaders: {
      metaLeader: () => "b",
      leaderOf: () => "b",
      nextChange: (untilMs) => Promise.resolve(nowMs = untilMs),
    },
    transport: {
      request: () => Promise.resolve(results.length > 1 ? results.shift() : results[0]),
    },
  };
}

Deno.test("a meta command stays unknown after a lost response, unless a retry succeeds", async () => {
  const propose = (...results) =>
    new MetaProposals(createParts(results)).propose({ kind: "setReplication", copies: 3 }, 500);
  const rejection = { ok: false, code: "conflict", detail: "a move is under way" };
  assertEquals((await propose(UNSENT)).outcome, "none");
  assertEquals(await propose(responded(rejection)), rejection);
  assertEquals((await propose(LOST, UNSENT)).outcome, "unknown");
  assertEquals((await propose(LOST, responded(rejection))).outcome, "unknown");
  assertEquals((await propose(LOST, responded({ ok: true, epoch: 2 }))).ok, true);
});

Deno.test("a leadership transfer stays unknown after a lost response, unless a retry succeeds", async () => {
  const transfer = (...results) => new LeaderTransfers(createParts(results)).transfer(1, "c", 500);
  assertEquals((await transfer(UNSENT)).outcome, "none");
  assertEquals((await transfer(LOST, UNSENT)).outcome, "unknown");
  assertEquals(
    (await transfer(LOST, responded(failure("conflict", "none", "")))).outcome,
    "unknown",
  );
  assertEquals((await transfer(LOST, responded({ ok: true }))).ok, true);
});

Deno.test("a rejection is reported as it is only while no step may have taken effect", () => {
  const rejected = { ok: false, code: "busy", outcome: "none", detail: "locked" };
  const lost = { ok: false, code: "timeout", outcome: "unknown", detail: "lost" };
  const outcome = new RequestOutcome();
  outcome.recordFailure(rejected);
  assertEquals([outcome.isNone, outcome.report(rejected)], [true, rejected]);
  outcome.recordEffect();
  const partial = { ...lost, detail: "the request may be applied in part: locked" };
  assertEquals([outcome.report(rejected), outcome.report(lost)], [partial, lost]);
  outcome.recordFailure(lost);
  outcome.recordFailure(rejected);
  assertEquals([outcome.isNone, outcome.report(rejected)], [false, lost]);
});
