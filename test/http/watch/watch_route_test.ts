// Tests the handlers of `/watch` on a scripted node: start positions, streams and shared limits.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { WATCH_BATCH_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { watchCursor } from "../../../src/http/cursor_codec.ts";
import { RequestError } from "../../../src/http/problem.ts";
import { WatchRoute } from "../../../src/http/watch/watch_route.ts";
import { HISTORY_GONE_REMEDY } from "../../../src/http/watch/watch_session.ts";
import { ResponseBudget } from "../../../src/node/api/response_budget.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { failureOf } from "../fake_node.ts";
import { assertProblem, readResponse } from "../harness.ts";
import { at, batchUpTo, pendingHistory } from "./support.ts";
import { BufferBudget } from "../../../src/node/buffer_budget.ts";
import { ConnectionBudget } from "../../../src/node/connection_budget.ts";

const cursorAt = (...positions) =>
  watchCursor(positions.map((position, i) => ({ partition: 7 + i, position })));

/** Returns a route on a node whose partitions 7 and 8 have applied index 5. */
function setUp({ responseBudget } = {}) {
  const clock = new VirtualClock();
  const { reads, events } = pendingHistory();
  const [failures, stopListeners, scans] = [new Map(), new Set(), []];
  const node = {
    clusterId: "own",
    history: batchUpTo(5),
    levelOf: () => NEWEST_LEVEL,
    dataPartitions: () => [7, 8],
    partitionOf: () => 7,
    events: (...given) => given[3] ? events(...given) : { result: node.history },
    scanPages(partitions, queryFor, _bounds, { timeoutMs }) {
      const { start, end } = queryFor(1);
      scans.push({ partitions, start, end, timeoutMs });
      const parts = partitions.filter((id) => !failures.has(id)).map((partition) => ({
        partition,
        appliedIndex: 5,
      }));
      return { pages: [{ parts }], failures };
    },
    isCutOffFrom: () => false,
    onStopping(listener) {
      stopListeners.add(listener);
      return () => stopListeners.delete(listener);
    },
  };
  const route = new WatchRoute({
    service: node,
    clock,
    random: { bytes: () => Uint8Array.of(1) },
    requestTimeoutMs: 5000,
    responseBudget: responseBudget ?? new ResponseBudget(clock, new BufferBudget(Infinity)),
  });
  const send = (method, query, { headers, principal } = {}) => {
    const request = { url: `http://node/watch?${query}`, headers: new Headers(headers) };
    const requester = { client: { name: "me" }, principal };
    return method === "remove"
      ? route.remove(request, requester)
      : route[method](request, node, requester);
  };
  const get = (...given) => send("handle", ...given);
  return { clock, node, route, reads, failures, stopListeners, scans, send, get };
}

Deno.test("a watch starts at its cursor, or else at the applied index", async () => {
  const rows = [
    ["", {}, at(5)],
    ["&after=", {}, at(5)],
    [`&after=${cursorAt(at(2))}.own`, {}, at(2)],
    [`&after=${cursorAt(at(2))}`, { "last-event-id": cursorAt(at(3), at(4)) }, at(3)],
  ];
  for (const [query, headers, position] of rows) {
    const { get, reads } = setUp();
    assertEquals((await get(`key=k${query}`, { headers })).headers.get("pontoon-stream"), null);
    assertEquals(reads.map((read) => [read.partition, read.position]), [[7, position]]);
  }
});

Deno.test("the history is checked unless the cursor has seen the whole last entry", async () => {
  for (const [position, status] of [[at(5), 200], [at(5, 0), 410], [at(4), 410]]) {
    const { get, node } = setUp();
    node.history = failureOf("history-gone");
    assertEquals((await get(`key=k&after=${cursorAt(position)}`)).status, status);
  }
});

Deno.test("a malformed watch or poll is rejected with its reason", async () => {
  const rows = [
    ["", "Exactly one of"],
    ["key=k&prefix=", "Exactly one of"],
    ["key=k&name=a+b", "name must be"],
    ["key=k&keysOnly=true", "requires until"],
    ["key=k&after=odd", "was not issued"],
    [`prefix=&after=${cursorAt(at(2))}`, "narrower"],
    [`key=k&after=${cursorAt(at(6))}`, "is ahead of partition 7"],
    ["key=k", "Pontoon-Forward", { "pontoon-forward": "odd" }],
  ];
  for (const [query, message, headers] of rows) {
    await assertRejects(() => setUp().get(query, { headers }), RequestError, message);
  }
});

Deno.test("another cluster's cursor is gone, and only that error has a remedy", async () => {
  for (const mode of ["", "&until=now"]) {
    const { get, failures } = setUp();
    const { json } = await readResponse(await get(`key=k&after=${cursorAt(at(2))}.other${mode}`));
    assertEquals([json.code, json.remedy], ["history-gone", HISTORY_GONE_REMEDY]);
    failures.set(7, failureOf("no-leader", "none", { epoch: 3 }));
    const { json: other } = await readResponse(await get(`key=k${mode}`));
    assertEquals([other.code, other.remedy, other.epoch], ["no-leader", undefined, 3]);
  }
});

Deno.test("a resumed poll skips an unavailable partition, but not a permanent failure", async () => {
  const { get, failures } = setUp();
  const poll = async (code) => {
    failures.set(8, failureOf(code));
    return await readResponse(await get(`prefix=&until=now&after=${cursorAt(at(2), at(3))}`));
  };
  assertEquals(
    (await poll("no-leader")).text,
    `event: end\nid: ${cursorAt(at(5), at(3))}.own\ndata: {"applied":{"7":5}}\n\n`,
  );
  for (const code of ["forbidden", "history-gone"]) assertProblem(await poll(code), code);
});

Deno.test("a poll needs memory for one batch of each partition", async () => {
  const wanted = [];
  const { get } = setUp({
    responseBudget: { begin: (_, sizeBytes) => void wanted.push(sizeBytes) },
  });
  assertProblem(await readResponse(await get("prefix=&until=now")), "overloaded");
  assertEquals(wanted, [2 * WATCH_BATCH_SIZE_BYTES_MAX]);
});

Deno.test("a stream is found only by its principal, and only while it is open", async () => {
  const { get, send } = setUp();
  const owner = { principal: { name: "owner" } };
  const { headers, body } = await get("key=k&name=a", owner);
  const query = `stream=${headers.get("pontoon-stream")}&name=b`;
  const statuses = async (
    given,
  ) => [(await send("add", `${query}&key=k`, given)).status, send("remove", query, given).status];
  assertEquals([await statuses({}), await statuses(owner)], [[404, 404], [204, 204]]);
  await body.cancel();
  assertEquals(await statuses(owner), [404, 404]);
  assertThrows(() => send("remove", "name=a"), RequestError, "stream is required");
});

Deno.test("of two requests for one name, the loser's watch is cancelled or never started", async () => {
  const { get, send, route, scans } = setUp();
  await get("key=k&name=a");
  const add = () => send("add", "stream=01&name=b&key=k");
  const [first, second] = await Promise.allSettled([add(), add()]);
  assertEquals(
    [first.value.status, second.reason.message],
    [204, "The stream already has a watch named b"],
  );
  await assertRejects(add, RequestError, "already has a watch named b");
  assertEquals([route.count, scans.length], [2, 3]);
});

Deno.test("a watch is rejected while the node has no memory for its connection", async () => {
  const connections = new ConnectionBudget();
  const { get } = setUp({ responseBudget: { connections, buffers: new BufferBudget(Infinity) } });
  connections.setLimit(2 ** 30);
  connections.count("watches", 2 ** 30);
  const { status, headers } = await get("key=a");
  connections.count("watches", -(2 ** 30));
  assertEquals(
    [status, headers.get("connection"), (await get("key=a")).status],
    [503, "close", 200],
  );
});

Deno.test("among many watches, a new one reads a further partition only if it is behind", async () => {
  const { get, reads } = setUp();
  for (let i = 0; i < 100; i++) await get("prefix=other");
  await get("prefix=current");
  await get(`prefix=behind&after=${cursorAt(at(2), at(2))}`);
  const listRead = (prefix) =>
    reads.filter(({ filter }) => filter.prefix === prefix).map(({ partition }) => partition);
  assertEquals([listRead("current"), listRead("behind")], [[7], [7, 8]]);
});
