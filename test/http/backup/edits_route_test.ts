// Tests the command that `POST /cluster/edits` writes, and how it reports each result.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { EDITS_TYPE } from "../../../src/backup/mod.ts";
import { CONTENT_TYPE_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { replayEdits } from "../../../src/http/backup/edits_route.ts";
import { editsFromJson, Store, txnLimits } from "../../../src/store/mod.ts";
import {
  assertRows,
  createDeps,
  createFailure,
  createRequest,
  createWritten,
  rejected,
  summarize,
} from "../unit_fixtures.ts";

const LIST = "application/x-redis-list+json";
const { edits } = editsFromJson(LIST, '["a"]', false);
const EDIT = { kind: "edit", key: "a", contentType: LIST, edits };
const FAILURE = createFailure("not-leader", "none", { leaderHttp: "h:1" });

/** Replays an edit of a list at revision 5, with `change` applied to the query. */
async function replay(change = {}, members = {}, headers = {}) {
  const store = new Store(undefined, NEWEST_LEVEL);
  const command = { kind: "txn", compares: [], then: [{ ...EDIT, isNew: true }], else: [] };
  store.applyEnvelope(5, { timeMs: 0, command: { ...command, limits: txnLimits(1024) } });
  const deps = createDeps({
    readItems: () => ({ ok: true, record: { revision: 5 } }),
    applied: () => store,
    write: () => createWritten({ kind: "txn", succeeded: true, revision: 9 }),
    ...members,
  });
  const query = String(new URLSearchParams({ key64: "YQ", type: LIST, since: "5", ...change }));
  const request = createRequest("POST", "/", { "content-type": EDITS_TYPE, ...headers }, edits);
  const { status, body } = await summarize(replayEdits(request, deps, query));
  const written = deps.service.calls.find(([name]) => name === "write")?.[1];
  return { written, outcome: status === 200 ? body.revision : body.code ?? status };
}

Deno.test("the edit compares the revision that was read, and sets or removes the TTL", async () => {
  const rows = [[{}, { kind: "none" }], [{ since: "8", ttl: "2" }, { kind: "after", ttlMs: 2000 }]];
  for (const [change, expiry] of rows) {
    assertEquals((await replay(change)).written, {
      kind: "txn",
      compares: [{ target: "revision", operator: "=", key: "a", revision: 5 }],
      then: [{ ...EDIT, isNew: false, expiry }],
      else: [],
    });
  }
});

Deno.test("nothing is written unless the local replica has the expected revision", () =>
  assertRows(
    replay,
    [
      [{ since: "4" }, {}],
      [{}, { readItems: () => ({ ok: true }) }],
      [{}, { readItems: () => ({ ok: true, record: { revision: 4 } }) }],
      [{}, { applied: () => undefined }],
    ].map((row) => [...row, { written: undefined, outcome: null }]),
  ));

Deno.test("an edit that no longer fits has no revision, and other rejections are problems", () =>
  assertRows(
    async (result) => (await replay({}, { write: () => createWritten(result) })).outcome,
    [
      [{ kind: "txn", succeeded: true, revision: 9 }, 9],
      [{ kind: "txn", succeeded: false, revision: 9 }, null],
      [{ kind: "txn-failed", error: "no-such-items" }, null],
      [{ kind: "txn-failed", error: "value-too-large" }, "value-too-large"],
      [{ kind: "txn-too-large" }, "txn-too-large"],
    ],
  ));

Deno.test("a failed read or write is reported, or redirected on request", () =>
  assertRows(
    async (name, mode) =>
      (await replay({}, { [name]: () => FAILURE }, { "pontoon-forward": mode })).outcome,
    [["readItems", "never", "not-leader"], ["write", "redirect", 307]],
  ));

Deno.test("the type, the revision and the coding are validated", () => {
  const longest = "x".repeat(CONTENT_TYPE_SIZE_BYTES_MAX);
  return assertRows(async (change, headers) => (await replay(change, {}, headers)).outcome, [
    [{ type: longest }, {}, null],
    [{ type: `${longest}x` }, {}, rejected("invalid-parameter", "type must")],
    [{ type: "a b" }, {}, rejected("invalid-parameter", "type must")],
    [{ since: "-1" }, {}, rejected("invalid-parameter", "must be a revision")],
    [{ since: `${2 ** 53}` }, {}, rejected("invalid-parameter", "must be a revision")],
    [{}, { "content-encoding": "gzip" }, rejected("unsupported-media-type")],
  ]);
});
