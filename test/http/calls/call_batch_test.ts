// Tests one batch of calls: how it starts them, and how it coalesces and counts their results.

import { assertEquals, assertThrows } from "@std/assert";
import { CALLS_IN_FLIGHT_MAX } from "../../../src/base/limits.ts";
import { CallBatch } from "../../../src/http/calls/call_batch.ts";
import { problem, RequestError } from "../../../src/http/problem.ts";
import { flush } from "../../support/virtual_clock.ts";
import { createDeps, FAST, found, GENERAL, jsonResponse, SESSION } from "./support.ts";

const NEVER_OVER = { isOver: false };

/** Creates a batch. `lines` are its response lines, and `deferred` its unserialized results. */
function create(document, fields = {}) {
  const deps = { ...createDeps(), lines: [], deferred: [] };
  const batch = new CallBatch({
    ...deps,
    getSignal: () => "signal",
    isHeldUp: () => false,
    defer: (length, finish) => deps.deferred.push({ length, finish }),
    write: (text, isLast) => deps.lines.push({ ...JSON.parse(text), isLast }),
    ...fields,
  }, document);
  return { ...deps, batch };
}

function begin(calls, fields = {}, document = {}) {
  const created = create({ calls, ...document }, fields);
  created.batch.beginSome(NEVER_OVER);
  return created;
}

async function respond(pending, response) {
  pending[response instanceof Error ? "reject" : "resolve"](response);
  await flush();
}

Deno.test("a batch needs calls, and a well-formed session, line and forwarding mode", () => {
  const fields = [
    { calls: "a" },
    { calls: [] },
    { session: [SESSION] },
    { session: "a" },
    { line: 0.5 },
    { line: "1" },
  ];
  for (const document of [null, ...fields.map((wrong) => ({ calls: [FAST], ...wrong }))]) {
    assertThrows(() => create(document), RequestError, "The body must be");
  }
  assertThrows(() => create({ calls: [FAST], forward: 1 }), RequestError, '"forward" takes');
});

Deno.test("a turn starts all calls, but only one if its time is used up", () => {
  const { batch, seen } = create({ calls: new Array(5).fill(FAST) });
  const steps = [{ isOver: true }, NEVER_OVER].map((
    slices,
  ) => [batch.beginSome(slices), seen.reads.length]);
  assertEquals(steps, [[true, 1], [false, 5]]);
});

Deno.test("a batch is saturated while its started calls are at the limit", async () => {
  const { batch, seen } = create({ calls: new Array(CALLS_IN_FLIGHT_MAX + 1).fill(FAST) });
  while (!batch.isSaturated) batch.beginSome(NEVER_OVER);
  assertEquals(seen.reads.length, CALLS_IN_FLIGHT_MAX);
  await respond(seen.reads[0], found("v"));
  assertEquals(batch.isSaturated, false);
});

Deno.test("a general call becomes a request with the batch's token, session and forwarding mode", async () => {
  const request = { url: "http://node/calls", headers: new Headers({ authorization: "Bearer t" }) };
  const call = ["POST", "/txn?a=1", 9, 2, 1, "ü", { accept: "*/*" }];
  const [{ request: full, signal }] =
    begin([call], { request }, { session: SESSION, forward: "never" }).seen.asked;
  assertEquals(
    [full.method, full.url, await full.text(), signal],
    ["POST", "http://node/txn?a=1", "ü", "signal"],
  );
  assertEquals(Object.fromEntries(full.headers), {
    accept: "*/*",
    authorization: "Bearer t",
    "content-length": "2",
    "pontoon-forward": "never",
    "pontoon-session": `${SESSION};seq=2;ack=1;quick`,
    "pontoon-timeout-ms": "9",
  });
  const [{ request: plain }] = begin([GENERAL]).seen.asked;
  assertEquals(
    [plain.url, [...plain.headers]],
    ["http://node/other", [[
      "pontoon-timeout-ms",
      "9",
    ]]],
  );
});

Deno.test("a malformed call is charged to the token, and may be rate-limited instead", async () => {
  const calls = [7, ["NO METHOD", "/a", 9], ["GET", "/a/../b", 9]];
  const { seen, lines } = begin(calls);
  const limited = begin([7], { gate: { countMalformed: () => problem("rate-limited", "why") } });
  await flush();
  const codes = [...lines[0].answers, ...limited.lines[0].answers].map((answer) => answer[3].code);
  assertEquals(
    [codes, seen.malformed],
    [[
      "invalid-body",
      "invalid-body",
      "invalid-key",
      "rate-limited",
    ], 3],
  );
});

Deno.test("a response becomes an answer with its index, retry delay and body on one line", async () => {
  const rows = [
    [new Response(null, { status: 204 }), [204, 0, null]],
    [jsonResponse("1", { "pontoon-applied": "8" }), [200, 8, 1]],
    [jsonResponse("1", { "pontoon-applied-at": "7", "retry-after": "3" }), [200, 7, 1, 3]],
    [jsonResponse("[\n]"), [200, 0, null, 0, "[\n]"]],
    [jsonResponse("[\n]", { "retry-after": "3" }), [200, 0, null, 3, "[\n]"]],
    [new Response("plain text"), [0, 0, null]],
  ];
  for (const [response, answer] of rows) {
    const { seen, lines } = begin([GENERAL], {}, { line: 4 });
    await respond(seen.asked[0], response);
    assertEquals(lines, [{ line: 4, answers: [[0, ...answer]], isLast: true }]);
    assertEquals(response.bodyUsed, response.body !== null);
  }
});

Deno.test("an internal error on any path is logged and becomes the result of its call", async () => {
  const { seen, lines, deferred } = begin([GENERAL, FAST, FAST]);
  await respond(seen.asked[0], new Error());
  await respond(seen.reads[0], new Error());
  const unreadable = found("v".repeat(2000));
  Object.defineProperty(unreadable.record, "key", { get: () => JSON.parse("") });
  await respond(seen.reads[1], unreadable);
  assertEquals(deferred[0].length, 2000);
  deferred[0].finish();
  await flush();
  assertEquals(
    [lines[0].answers.map(([, status]) => status), seen.logged],
    [[500, 500, 500], ["GET", "GET", "GET"]],
  );
});
