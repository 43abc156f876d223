// Tests how `DELETE /keys` selects its partitions and combines their results.

import { handleDeleteRange } from "../../../src/http/scan/delete_range_route.ts";
import {
  assertRows,
  createDeps,
  createFailure,
  createRequest,
  createWritten,
  rejected,
  summarize,
} from "../unit_fixtures.ts";

const cleared = (deletedCount, more) => createWritten({ kind: "cleared", deletedCount }, more);

/** Deletes a range. `responses` has the response of each of the two partitions. */
async function clear(query, responses = [cleared(1), cleared(2)], headers = {}) {
  const deps = createDeps({
    readMany: () => ({ ok: true }),
    clear: (partition) => ({ ...responses[partition - 1], partition }),
  });
  const request = createRequest("DELETE", `/keys?${query}`, headers);
  const summary = await summarize(handleDeleteRange(request, deps));
  return { ...summary, calls: deps.service.calls.filter(([name]) => name === "clear") };
}

Deno.test("a range is cleared in each partition that can hold it, unless it is empty", () =>
  assertRows(async (query) => (await clear(query)).calls.map((call) => call.slice(1, 4)), [
    ["all=true", [[1, "", undefined], [2, "", undefined]]],
    ["prefix={far}&end={far}x", [[2, "{far}", "{far}x"]]],
    ["start=a&end=a", []],
    ["start=b&end=a", []],
    ["", rejected("invalid-parameter", "Specify prefix")],
  ]));

Deno.test("only the SDK may send an empty bound, and all=true takes no bound", () =>
  assertRows(async (query, accept) => (await clear(query, undefined, { accept })).calls.length, [
    ...["prefix=", "prefix64=", "start=&end=b", "prefix=a&end="].map((query) => [
      query,
      "application/json",
      rejected("invalid-parameter", "is empty"),
    ]),
    ["all=", "*/*", rejected("invalid-parameter", "all must be true")],
    ["all=false", "*/*", rejected("invalid-parameter", "Specify prefix")],
    ["all=true&prefix=a", "*/*", rejected("invalid-parameter", "cannot be combined")],
    ["prefix=", "application/json; applied=true", 2],
  ]));

Deno.test("a range deletion rejects conditions and method overrides", () =>
  assertRows((headers) => clear("all=true", undefined, headers), [
    [{ "if-match": "*" }, rejected("invalid-condition")],
    [{ "if-unmodified-since": "Sat, 29 Oct 1994 19:43:31 GMT" }, rejected("invalid-condition")],
    [{ "x-http-method-override": "GET" }, rejected("invalid-header")],
  ]));

Deno.test("a session's ack reaches several partitions only with scope=all", () =>
  assertRows(async (query, scope) => {
    const headers = { "pontoon-session": `${"a".repeat(32)};seq=3;ack=2${scope}` };
    const { calls } = await clear(query, undefined, headers);
    return calls.map((call) => call[4].acknowledgedThrough);
  }, [
    ["all=true", "", [0, 0]],
    ["all=true", ";scope=all", [2, 2]],
    ["prefix={far}", "", [2]],
  ]));

Deno.test("the counts are added unless one is unknown, and any replay is reported", () =>
  assertRows(async (responses, accept) => {
    const { body, headers } = await clear("all=true", responses, { accept });
    return [body, headers["pontoon-replayed"]];
  }, [
    [[cleared(1), cleared(2)], "*/*", [{ cleared: true, deletedCount: 3 }, undefined]],
    [[cleared(undefined, { replayed: true }), cleared(2)], "*/*", [{ cleared: true }, "true"]],
    [[cleared(1), cleared(undefined)], "*/*", [{ cleared: true }, undefined]],
    [[cleared(0), cleared(0, { appliedIndex: 4 })], "application/json; applied=true", [
      { cleared: true, deletedCount: 0, applied: { 1: 9, 2: 4 } },
      undefined,
    ]],
  ]));

Deno.test("a rejection keeps its code only if no partition may have started", () => {
  const stale = createWritten({ kind: "idempotency-stale" });
  const [refused, lost] = [createFailure("overloaded"), createFailure("timeout", "unknown")];
  return assertRows(async (...responses) => {
    const { body } = await clear("all=true", responses);
    return [body.code, body.outcome, /in partition \d/.exec(body.detail)?.[0]];
  }, [
    [stale, refused, ["idempotency-stale", "none", undefined]],
    [refused, stale, ["overloaded", "none", undefined]],
    [cleared(1), stale, ["timeout", "unknown", "in partition 2"]],
    [cleared(1), refused, ["timeout", "unknown", undefined]],
    [stale, lost, ["timeout", "unknown", undefined]],
  ]);
});
