// Tests of `GET /watch?until=now`, which polls for the changes after a cursor.

import { assertEquals, assertMatch } from "@std/assert";
import { Api, assertProblem } from "./harness.ts";
import { EventParser } from "../../src/client/watches/sse.ts";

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
