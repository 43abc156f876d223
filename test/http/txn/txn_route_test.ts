// Tests which path `POST /txn` takes, its response headers and the life of its reservations.

import { assertEquals, assertRejects } from "@std/assert";
import { JSON_WHOLE_BYTES_MAX, RESPONSE_CHUNK_SIZE_BYTES } from "../../../src/base/limits.ts";
import { txnRoute } from "../../../src/http/txn/txn_route.ts";
import { TxnService } from "../../../src/node/txn/txn_service.ts";
import {
  assertRows,
  createClient,
  createDeps,
  createFailure,
  createRecord,
  createWritten,
  rejected,
  SESSION_ID,
  summarize,
  toHeaders,
} from "../unit_fixtures.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const [GET, FAR] = [{ op: "get", key: "a" }, { op: "get", key: "far" }];
const DELETE = { op: "delete", key: "a" };
const GUARD = { prefix: "{lock/a}/0000000000000007", exists: true };
const RESERVE = { reserve: [{ key: "a" }] };
const RESULT = { kind: "txn", succeeded: true, revision: 0, results: [] };
const GRANTED = { ok: true, id: 7, partitions: [1] };
const FAILURE = createFailure("not-leader", "none", { leaderHttp: "h:1" });

const across = (result = RESULT, replayed = false) => (
  { ok: true, result, replayed, applied: new Map([[1, 4]]) }
);

function setUp(members, clock, own = {}) {
  const deps = createDeps({
    write: () => createWritten(RESULT),
    evaluateReadOnly: () => across(),
    commit: () => across(),
    readAtomically: () => ({ ...across(), records: [] }),
    readMany: () => ({ ok: true, partition: 1, appliedIndex: 4, records: [], ranges: [[]] }),
    reserve: () => GRANTED,
    renewReservation: () => {},
    releaseReservation: () => {},
    ...members,
  }, clock);
  const { service } = deps;
  const txns = new TxnService({
    service,
    meters: {},
    coordinator: { transact: service.commit },
    evaluateReadOnly: service.evaluateReadOnly,
  });
  service.transact = (...args) => txns.transact(...args);
  const post = (document, headers, more) =>
    txnRoute({ ...deps, ...own }).handle(document, {
      ...{ headers: toHeaders(headers), body: new Uint8Array(), client: createClient() },
      ...more,
    });
  return { ...deps, post, called: () => deps.service.calls.map(([name]) => name).join() };
}

Deno.test("a read skips the log only if it allows that and needs no cached result", () => {
  const keyed = { "idempotency-key": "k" };
  return assertRows(async (document, headers) => {
    const { post, called } = setUp();
    await post(document, headers);
    return called();
  }, [
    [{ then: [GET] }, {}, "write"],
    [{ then: [GET], unlogged: true }, {}, "evaluateReadOnly"],
    [{ then: [GET], unlogged: true }, keyed, "write"],
    [{ then: [DELETE], unlogged: true }, {}, "write"],
    [{ then: [GET], since: {} }, keyed, "evaluateReadOnly"],
    [{ then: [GET], snapshot: "s" }, {}, "readMany"],
    [{ then: [GET, FAR] }, {}, "evaluateReadOnly"],
    [{ then: [DELETE, FAR] }, {}, "commit"],
    [{ if: [GUARD], then: [DELETE, FAR] }, {}, "readMany,commit"],
    [
      { then: [GET, FAR] },
      { "pontoon-session": `${SESSION_ID};seq=1;ack=0` },
      rejected(
        "cross-partition",
        "scope=all",
      ),
    ],
  ]);
});

Deno.test("only a transaction in one partition is redirected", () =>
  assertRows(async (document, mode) => {
    const fail = () => FAILURE;
    const { post, service } = setUp({ write: fail, commit: fail, readMany: fail });
    const { status } = await post(document, { "pontoon-forward": mode });
    return [status, service.calls.at(-1).at(-1).forward];
  }, [
    [{ then: [DELETE] }, "redirect", [307, "redirect"]],
    [{ then: [DELETE] }, "never", [421, "never"]],
    [{ then: [DELETE, FAR] }, "redirect", [421, "forward"]],
    [{ if: [GUARD], then: [FAR] }, "redirect", [421, "forward"]],
  ]));

Deno.test("the indexes of several partitions are in the body, and of one in the headers", () => {
  const done = { succeeded: true, revision: 0, results: [] };
  const stale = { kind: "idempotency-stale" };
  return assertRows(async (document, response) => {
    const { post } = setUp({ evaluateReadOnly: () => response });
    const { body, headers } = await summarize(post({ unlogged: true, ...document }));
    const own = ["partition", "applied", "replayed"].map((name) => headers[`pontoon-${name}`]);
    return [body.code ?? body, own.join()];
  }, [
    [{ then: [GET] }, across(), [{ ...done, revision: 4 }, "1,4,"]],
    [{ then: [GET] }, across(stale, true), ["idempotency-stale", "1,4,true"]],
    [{ then: [GET, FAR] }, across(), [{ ...done, applied: { 1: 4 } }, ",,"]],
    [{ then: [GET, FAR] }, across(RESULT, true), [{ ...done, applied: { 1: 4 } }, ",,true"]],
    [{ then: [GET, FAR] }, across(stale), ["idempotency-stale", "1,4,"]],
  ]);
});

Deno.test("a large response holds the size of all the records in its results", async () => {
  const length = RESPONSE_CHUNK_SIZE_BYTES;
  const state = { revision: 5, record: createRecord("a", "v".repeat(length)) };
  const results = [
    { kind: "get", ...state },
    { kind: "get", revision: 0 },
    { kind: "get", ...state, omitted: true },
    { kind: "skipped", revision: 5, previous: state },
    { kind: "skipped", revision: 5 },
  ];
  const { post, responseBudget } = setUp({ write: () => createWritten({ ...RESULT, results }) });
  const response = await post({ then: [GET] });
  // Two records, and the text of the first.
  assertEquals(Math.round(responseBudget.sizeBytes / length), 3);
  assertEquals((await response.json()).results.length, results.length);
});

Deno.test("a transaction yields only if its body is large or has many elements", () =>
  assertRows(async (count, length) => {
    const { post, clock } = setUp({}, new VirtualClock({ stepMs: 5, runsDeferred: true }));
    await post({ then: Array(count).fill(GET) }, {}, { body: new Uint8Array(length) });
    return clock.deferCount > 0;
  }, [[2, JSON_WHOLE_BYTES_MAX, false], [2, JSON_WHOLE_BYTES_MAX + 1, true], [99, 0, true]]));

Deno.test("a reservation is named in the response that acquires it", () =>
  assertRows(async (document, granted) => {
    const { post, called } = setUp({ reserve: () => granted });
    return [(await summarize(post(document))).body.reservation, called()];
  }, [
    [RESERVE, GRANTED, ["7-1", "reserve"]],
    [{ ...RESERVE, then: [GET] }, GRANTED, ["7-1", "reserve,write"]],
    [{ ...RESERVE, then: [GET] }, FAILURE, [undefined, "reserve,write"]],
    [{ reservation: "7-1" }, GRANTED, [undefined, "renewReservation"]],
    [{ reservation: "7-1", release: true }, GRANTED, [undefined, "releaseReservation"]],
    [{ release: true }, GRANTED, rejected("invalid-body", "requires")],
  ]));

Deno.test("a new reservation is released if its client does not learn its name", () =>
  assertRows(async (document, response, hasGone) => {
    const { post, called } = setUp({ write: () => response });
    await post({ ...document, then: [GET] }, {}, { client: createClient({ hasGone }) });
    return called();
  }, [
    [RESERVE, FAILURE, false, "reserve,write,releaseReservation"],
    [RESERVE, createWritten(RESULT), true, "reserve,write,releaseReservation"],
    [{ reservation: "7-1" }, FAILURE, true, "renewReservation,write"],
    [{ reservation: "7-1", release: true }, FAILURE, false, "write,releaseReservation"],
  ]));

Deno.test("a fault releases a new reservation", async () => {
  const { post, service } = setUp({ write: () => Promise.reject(new Error("fault")) });
  await assertRejects(() => post({ ...RESERVE, then: [GET] }), Error, "fault");
  assertEquals(service.calls.at(-1), ["releaseReservation", GRANTED]);
});

Deno.test("a read needs memory first, unless others depend on it or its key is forbidden", () => {
  const { post, responseBudget } = setUp({}, undefined, {
    measureValue: () => 2 * RESPONSE_CHUNK_SIZE_BYTES,
    scope: { checkKey: (_, key) => key === FAR.key ? FAILURE : undefined },
  });
  responseBudget.begin = () => Promise.resolve(undefined);
  return assertRows(async (document) => (await post(document)).status, [
    [{ then: [GET] }, 503],
    [{ then: [FAR] }, 200],
    [{ then: [GET], ...RESERVE }, 200],
    [{ then: [GET, { op: "renew", key: "a", lease: 1 }] }, 200],
  ]);
});
