// Tests of how responses to prepares are read as votes, and combined into one result.

import { assertEquals, assertStrictEquals } from "@std/assert";
import { busy, failure } from "../../../src/node/api/errors.ts";
import { holdsLocks, parseVote, pickVeto, toTxnRejection } from "../../../src/node/txn/votes.ts";
import { appliedAs, LOST, OVERLOADED } from "../doubles.ts";

const PARTS = [{ partition: 1, positions: [2, 0] }, { partition: 2, positions: [1] }];
const USAGE = { workSizeBytes: 1, answerSizeBytes: 2 };
const failedAt = (operation) => ({ kind: "txn-failed", operation, error: "wrong-type" });
const asReplay = (response) => ({ ...response, applied: { ...response.applied, replayed: true } });

Deno.test("each response to a prepare is one kind of vote, which may hold locks", () => {
  const rows = [
    [LOST, "unknown"],
    [busy(["k"]), "busy"],
    [failure("unavailable", "none", "superseded"), "busy"],
    [OVERLOADED, "refused"],
    [appliedAs({ kind: "prepared" }), "yes", true],
    [appliedAs({ kind: "vetoed", veto: failedAt(0), usage: USAGE }), "veto", true],
    [appliedAs(failedAt(0)), "veto"],
    [appliedAs({ kind: "objected", verdicts: [] }), "objected"],
    [appliedAs({ kind: "unprepared", reason: "void" }), "busy"],
    [appliedAs({ kind: "unprepared", reason: "full" }), "refused"],
    [appliedAs({ kind: "idempotency-table-full" }), "refused"],
    [appliedAs({ kind: "idempotency-stale" }), "final"],
    [appliedAs({ kind: "txn", succeeded: true }), "final"],
    [asReplay(appliedAs({ kind: "txn", succeeded: false })), "final"],
    [asReplay(appliedAs({ kind: "txn", succeeded: true })), "done"],
  ];
  for (const [response, kind, hasLocks = false] of rows) {
    const vote = parseVote(response);
    assertEquals([vote.kind, holdsLocks(vote)], [kind, hasLocks]);
  }
});

Deno.test("a recorded veto is reported first, and otherwise the earliest failing operation", () => {
  const veto = (veto, usage?) => ({ kind: "veto", veto, usage });
  const rows = [
    [veto(failedAt(0), USAGE), veto(failedAt(0), USAGE), 1],
    [veto(failedAt(1), USAGE), veto(failedAt(0), USAGE), 0],
    [veto(failedAt(1), USAGE), veto(failedAt(0)), 1],
    [veto({ kind: "txn-too-large" }, USAGE), veto(failedAt(0), USAGE), 1],
    [{ kind: "yes" }, veto(failedAt(0), USAGE), 1],
  ];
  for (const row of rows) assertStrictEquals(pickVeto(PARTS, row.slice(0, 2)), row[row[2]]);
});

Deno.test("a part's rejection is restated with the positions of the whole transaction", () => {
  const rows = [
    [{ kind: "vetoed", veto: failedAt(0) }, failedAt(1)],
    [{ kind: "txn", revision: 7 }, { kind: "txn", revision: 0 }],
    [{ kind: "long-value" }, { kind: "long-value" }],
  ];
  for (const [own, result] of rows) {
    const expected = { ok: true, result, replayed: false, applied: new Map([[2, 7]]), timeMs: 5 };
    assertEquals(toTxnRejection(PARTS, appliedAs(own, 2)), expected);
  }
});
