// Checks the requests of a paged list: limits, prefetching, snapshots and reading own writes.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { JSON_TYPE } from "../../src/client/encoding/value.ts";
import { PontoonError } from "../../src/client/error.ts";
import { PagedList, RELEASE_TIMEOUT_MS } from "../../src/client/list.ts";
import { scripted } from "./scripted_executor.ts";
import { callResponse, sdkError, settle } from "./stubs.ts";

function page(keys, cursor, fields = {}) {
  return callResponse({ keys: [...keys].map((key) => ({ key })), cursor, applied: {}, ...fields });
}

const targets = (sent) => sent.map(({ target }) => target);
const keysOf = async (list) => (await Array.fromAsync(list, ({ key }) => key)).join("");

Deno.test("a list skips empty pages, except for the last, and asks only for what is left", async () => {
  const page = (keys: string[], cursor: string | null) =>
    callResponse({ keys: keys.map((key) => ({ key })), cursor, applied: {} });
  const { caller, sent } = scripted(page(["a", "b"], "1"), page([], "2"), page([], null));
  const pages = await Array.fromAsync(new PagedList(caller, {}, { limit: 3, pageSize: 2 }).pages());
  assertEquals(pages.map(({ cursor }) => cursor), ["1", null]);
  assertEquals(await Array.fromAsync(new PagedList(caller, {}, { limit: 0 })), []);
  assertEquals(sent.map(({ target }) => target), [
    "/keys?limit=2",
    "/keys?limit=1&cursor=1",
    "/keys?limit=1&cursor=2",
  ]);
});

Deno.test("a page has 1 to 10,000 entries, and a limit is not negative", () => {
  const list = (options) => new PagedList(scripted().caller, {}, options);
  for (const options of [{ pageSize: 1 }, { pageSize: 10_000 }, { limit: 0 }]) list(options);
  for (const pageSize of [0, 10_001, 1.5]) assertThrows(() => list({ pageSize }), RangeError);
  for (const limit of [-1, NaN]) assertThrows(() => list({ limit }), RangeError);
});

Deno.test("a list keeps its first watch cursor, and records the indexes of every page", async () => {
  const { caller, applied } = scripted(
    page("ab", "1", { watchCursor: "w1", applied: { 1: 5 } }),
    page("c", "2", { watchCursor: "w2", applied: { 2: 6 } }),
    page("", null),
  );
  const list = new PagedList(caller, {}, {});
  assertEquals([list.watchCursor, await keysOf(list), list.watchCursor], [undefined, "abc", "w1"]);
  assertEquals(applied, [{ 1: 5 }, { 2: 6 }, {}]);
});

Deno.test("later pages use the snapshot of the first, and a complete list releases none", async () => {
  const { caller, sent } = scripted(
    page("a", "1", { snapshot: "s" }),
    page("b", null, { snapshot: "s" }),
  );
  const list = new PagedList(caller, {}, { snapshot: true, pageSize: 1 });
  assertEquals(
    [list.snapshot, await keysOf(list), list.snapshot],
    [undefined, "ab", "s"],
  );
  assertEquals(targets(sent), ["/keys?snapshot=new&limit=1", "/keys?snapshot=s&limit=1&cursor=1"]);
});

Deno.test("an incomplete list releases only a snapshot that it has created", async () => {
  const release = "/keys/moment?snapshot=s";
  for (const [snapshot, expected] of [[true, [release]], ["s", []], [undefined, []]]) {
    const { caller, sent, options } = scripted(page("a", "1", { snapshot: "s" }), sdkError("lost"));
    assertEquals(await keysOf(new PagedList(caller, {}, { snapshot, limit: 1 })), "a");
    assertEquals(targets(sent.slice(1)), expected);
    if (snapshot === true) assertEquals(options[1], { timeoutMs: RELEASE_TIMEOUT_MS });
  }
  const { caller, sent } = scripted(sdkError("lost"));
  await assertRejects(() => keysOf(new PagedList(caller, {}, { snapshot: true })), PontoonError);
  assertEquals(sent.length, 1);
});

Deno.test("leaving a list aborts its prefetch and discards the rest of the page", async () => {
  for (const signal of [undefined, new AbortController().signal]) {
    const { caller, options } = scripted(page("ab", "1"), page("c", null));
    const entries = new PagedList(caller, {}, { signal })[Symbol.asyncIterator]();
    await entries.next();
    assertEquals(options[1].signal.aborted, false);
    await entries.return();
    assertEquals([options[1].signal.aborted, (await entries.next()).done], [true, true]);
  }
});

Deno.test("a failed prefetch is thrown only when its page is needed", async () => {
  const pages = new PagedList(scripted(page("a", "1"), sdkError("lost")).caller, {}, {}).pages();
  assertEquals((await pages.next()).value.cursor, "1");
  await settle();
  await assertRejects(() => pages.next(), PontoonError, "lost");
});

Deno.test("an older node's page that lacks the client's writes is read again from the leaders", async () => {
  const cases = [
    ["stale", 4, ["stale", "read"]],
    ["stale", 5, ["stale"]],
    ["linearizable", 4, ["read"]],
  ];
  for (const [consistency, index, kinds] of cases) {
    const { caller, sent } = scripted(
      page("a", null, { applied: { 1: 9, 2: index } }),
      page("b", null),
    );
    caller.seen.findMinApplied = () => 5;
    caller.routing = { partitions: [1, 2] };
    const keys = await keysOf(new PagedList(caller, {}, { consistency }));
    assertEquals([sent.map(({ kind }) => kind), keys], [kinds, kinds.length === 2 ? "b" : "a"]);
  }
});

Deno.test("a list parses JSON values unless json is text", async () => {
  for (const [json, value] of [[undefined, [1]], ["text", "[1]"]]) {
    const keys = [{ key: "a", value: [1], contentType: JSON_TYPE }];
    const { caller } = scripted(page("", null, { keys }));
    assertEquals((await Array.fromAsync(new PagedList(caller, {}, { json })))[0].value, value);
  }
});
