// Tests of `GET /watch?until=now`, which polls for the changes after a cursor.

import { assertEquals, assertMatch } from "@std/assert";
import { Api, assertProblem } from "./harness.ts";
import { EventParser } from "../../src/client/watches/sse.ts";
import { RequestContext } from "../../src/http/request_context.ts";
import { splitUrl } from "../../src/http/request_key.ts";
import { WatchRoute } from "../../src/http/watch/watch_route.ts";

/** Polls once, and returns the changes, the next cursor and the applied indexes. */
async function poll(api: Api, query: string) {
  const { status, text } = await api.call("GET", `/watch?until=now&${query}`);
  assertEquals(status, 200, text);
  const events = new EventParser().push(text);
  const end = events.pop()!;
  assertEquals(end.event, "end");
  return {
    changes: events.map(({ event, data }) => `${event} ${JSON.parse(data).key}`),
    data: events.map(({ data }) => JSON.parse(data)),
    cursor: end.id!,
    applied: JSON.parse(end.data).applied,
  };
}

Deno.test("a poll returns every change since the previous poll and ends", async () => {
  const api = new Api();
  await api.put("/key/a1", "before");
  const first = await poll(api, "prefix=a");
  assertEquals(first.changes, []);
  await api.put("/key/a1", "x");
  await api.put("/key/b", "x");
  await api.put("/key/a2", "y");
  await api.call("DELETE", "/key/a1");
  const second = await poll(api, `prefix=a&after=${first.cursor}`);
  assertEquals(second.changes, ["put a1", "put a2", "delete a1"]);
  assertEquals(second.data[1].value, "y");
  assertEquals(Object.keys(second.applied), Object.keys(first.applied));
  assertEquals((await poll(api, `prefix=a&after=${second.cursor}`)).changes, []);
  const [change] = (await poll(api, `prefix=a&keysOnly=true&after=${first.cursor}`)).data;
  assertEquals(Object.keys(change), ["partition", "key", "revision"]);
});

Deno.test("a poll continues from a scan's cursor and rejects invalid parameters", async () => {
  const api = new Api();
  const { watchCursor } = (await api.get("/keys")).json;
  await api.put("/key/a", "x");
  assertEquals((await poll(api, `prefix=&after=${watchCursor}`)).changes, ["put a"]);
  for (
    const query of ["until=later", "until=now&name=x", "until=now&keysOnly=yes", "keysOnly=true"]
  ) {
    const response = await api.call("GET", `/watch?prefix=&${query}`);
    assertProblem(response, "invalid-parameter");
    assertMatch(response.json.detail, /until|keysOnly/);
  }
});

/** Starts a poll, and runs the clock for `durationMs`. Returns its result once it has one. */
async function startPoll(api: Api, query: string, durationMs: number) {
  const started: { result?: Awaited<ReturnType<typeof poll>> } = {};
  poll(api, query).then((result) => started.result = result);
  await api.scheduler.runFor(durationMs);
  return started;
}

Deno.test("a waiting poll ends at the first change of its keys, and not at those of others", async () => {
  const api = new Api();
  for (const hasCursor of [true, false]) {
    const { cursor } = await poll(api, "prefix=a");
    const waiting = await startPoll(
      api,
      `prefix=a&wait=30${hasCursor ? `&after=${cursor}` : ""}`,
      1,
    );
    await api.put("/key/b", "x");
    await api.scheduler.runFor(25_000);
    assertEquals(waiting.result, undefined);
    await api.put("/key/a1", "x");
    await api.scheduler.runFor(1);
    assertEquals(waiting.result?.changes, ["put a1"]);
    assertEquals((await poll(api, `prefix=a&after=${waiting.result!.cursor}`)).changes, []);
  }
});

Deno.test("a waiting poll returns earlier changes at once, and none when its time is over", async () => {
  const api = new Api();
  const { cursor } = await poll(api, "prefix=a");
  await api.put("/key/a1", "x");
  await api.put("/key/a2", "x");
  const { result } = await startPoll(api, `prefix=a&wait=20&after=${cursor}`, 1);
  assertEquals(result?.changes.toSorted(), ["put a1", "put a2"]);
  const idle = await startPoll(api, `prefix=a&wait=2&after=${result!.cursor}`, 1900);
  assertEquals(idle.result, undefined);
  await api.scheduler.runFor(200);
  assertEquals(idle.result?.changes, []);
  // HAProxy's default timeout on Debian is 50 s.
  assertEquals((await startPoll(api, "prefix=a&wait=3600", 49_000)).result?.changes, []);
});

Deno.test("a waiting poll counts as a watch until its client leaves", async () => {
  const api = new Api();
  const route = new WatchRoute(api.routeParts());
  const client = new AbortController();
  const url = "http://127.0.0.1/watch?prefix=a&until=now&wait=20";
  const request = new Request(url, { signal: client.signal });
  const context = new RequestContext(request, undefined, splitUrl(url), undefined);
  const response = route.handle(request, api.node, context);
  await api.scheduler.runFor(1);
  assertEquals(route.count, 1);
  client.abort();
  await api.scheduler.runFor(1);
  assertEquals(route.count, 0);
  await (await response).body?.cancel();
});

Deno.test("wait needs a poll and a duration", async () => {
  for (const query of ["wait=5", "until=now&wait=soon", "until=now&wait=-1"]) {
    const response = await new Api().call("GET", `/watch?prefix=&${query}`);
    assertProblem(response, "invalid-parameter");
    assertMatch(response.json.detail, /wait/);
  }
});
