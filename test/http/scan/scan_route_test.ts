// Tests the page requests of `GET /keys`, the ends of its responses and the release of snapshots.

import { setImmediate } from "node:timers";
import { assert, assertEquals } from "@std/assert";
import {
  RESPONSE_CHUNK_SIZE_BYTES as CHUNK,
  SCAN_PAGES_SIZE_BYTES_MAX,
  SCAN_RESPONSE_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { readWatchCursor } from "../../../src/http/cursor_codec.ts";
import { handleScan } from "../../../src/http/scan/scan_route.ts";
import { largeTest } from "../../support/scale.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import {
  assertRows,
  createClient,
  createContext,
  createDeps,
  createFailure,
  createRecord,
  createRequest,
  readVerdict,
  rejected,
  summarize,
} from "../unit_fixtures.ts";

const LINES = { accept: "application/x-ndjson" };
const FAILURE = createFailure("no-leader");

/**
 * Returns a node whose partition 1 answers with `pages` in turn, each after 100 ms. A page is a
 * failure, or a string with a key for each character. The nth page has the applied index n.
 */
function setUp(pages, value = "v") {
  let appliedIndex = 0;
  const deps = createDeps({
    takeConsistentCut: () => ({ ok: true, id: "s" }),
    releaseSnapshot: () => {},
    scanPages() {
      deps.clock.nowMs += 100;
      const keys = pages[appliedIndex++];
      if (typeof keys !== "string") return { pages: [], failures: new Map([[1, keys]]) };
      const page = {
        records: [...keys].map((key) => createRecord(key, value)),
        count: keys.length,
        positions: [...keys].map(() => 0),
        parts: [{ partition: 1, appliedIndex, timeMs: 0 }],
        rest: appliedIndex < pages.length ? [{ partitions: [1], after: keys.at(-1) }] : [],
      };
      return { pages: [page], failures: new Map() };
    },
  }, new VirtualClock({ runsDeferred: true }));
  const scan = (query, headers, more) => {
    const request = createRequest("GET", `/keys?${query}`, headers);
    return handleScan(request, deps, createContext(request, more));
  };
  const callsOf = (method) => deps.service.calls.filter(([name]) => name === method);
  return { deps, scan, callsOf };
}

const readLines = async (response) =>
  (await (await response).text()).trimEnd().split("\n").map((line) => JSON.parse(line));

Deno.test("pages share the deadline until the response starts, and then each has its own", () =>
  assertRows(async (value, timeoutMs, headers) => {
    const { scan, callsOf } = setUp(["a", "b", "c"], value);
    await summarize(scan("", { "pontoon-timeout-ms": timeoutMs, ...headers }));
    return callsOf("scanPages").map((call) => call[4].timeoutMs);
  }, [
    ["v", "150", {}, [150, 50, 1]],
    ["v".repeat(CHUNK), "150", {}, [150, 150, 150]],
    ["v", "150", LINES, [150, 150, 150]],
  ]));

Deno.test("a stale scan asks each partition for the highest index that it has seen", async () => {
  const { scan, callsOf } = setUp(["a", "b"]);
  await summarize(scan("consistency=stale&maxStaleness=5"));
  const boundsOf = callsOf("scanPages")[0][3];
  assertEquals(
    [boundsOf(1), boundsOf(2)],
    [{ maxStalenessMs: 5, minApplied: 2 }, { maxStalenessMs: 5 }],
  );
});

Deno.test("other work gets a turn between a slow read and its response", async () => {
  const order = [];
  setImmediate(() => order.push("other"));
  await setUp(["a"]).scan("").then(() => order.push("response"));
  assertEquals(order, ["other", "response"]);
});

Deno.test("a count adds up its pages, at the index of the first", async () => {
  const { body } = await summarize(setUp(["ab", "c"]).scan("countOnly"));
  const { watchCursor, ...rest } = body;
  assertEquals(rest, { count: 3, applied: { 1: 1 } });
  assertEquals(readWatchCursor(watchCursor.split(".")[0])[0].position.revision, 1);
});

Deno.test("a page has a cursor only if records may follow, and fetches no further", () =>
  assertRows(async (pages, query) => {
    const { scan, callsOf } = setUp(pages);
    const { body } = await summarize(scan(query));
    const keys = body.keys.map(({ key }) => key).join("");
    return [keys, body.cursor !== null, callsOf("scanPages").length];
  }, [
    [[""], "", ["", false, 1]],
    [["a", "b"], "limit=2", ["ab", false, 2]],
    [["a", "b", "c"], "limit=2", ["ab", true, 2]],
    [["a", FAILURE], "", ["a", true, 2]],
  ]));

Deno.test("a page ends with the record that reaches the size limit", () =>
  assertRows(async (length) => {
    // Without values in the response, their size is still counted and nothing is decompressed.
    const { scan } = setUp(["abc"], { zstd: "", plainLength: length });
    return (await summarize(scan("keysOnly"))).body.keys.length;
  }, [[SCAN_RESPONSE_SIZE_BYTES_MAX / 2 - 1, 2], [SCAN_RESPONSE_SIZE_BYTES_MAX / 2 - 2, 3]]));

Deno.test("a stream ends with its count, or with the error and the place to resume", () =>
  assertRows(async (pages, query) => {
    const { count, error, cursor } = (await readLines(setUp(pages).scan(query, LINES))).at(-1);
    return [count ?? error.code, cursor !== null];
  }, [
    [["a", "b"], "", [2, false]],
    [["a", "b", "c"], "limit=2", [2, true]],
    [["a", FAILURE], "", ["no-leader", true]],
  ]));

Deno.test("a snapshot is released when its scan is complete, or its name is never sent", () =>
  assertRows(async (pages, query, headers, more) => {
    const { deps, scan, callsOf } = setUp(pages);
    await summarize(scan(query, headers, more));
    assertEquals(deps.responseBudget.sizeBytes, 0);
    return callsOf("releaseSnapshot").map(([, name]) => name);
  }, [
    [["a"], "", {}, {}, []],
    [["a"], "countOnly", {}, {}, []],
    [["a"], "snapshot=t", {}, {}, ["t"]],
    [["a"], "snapshot=t", LINES, {}, ["t"]],
    [["a"], "snapshot=t-x1", {}, {}, []],
    [["a"], "snapshot=t", {}, { principal: { name: "bob" } }, []],
    [["a"], "snapshot=t&countOnly", {}, {}, []],
    [["a"], "snapshot=new&countOnly", {}, {}, ["s"]],
    [["ab"], "snapshot=new&limit=1", {}, {}, []],
    [["ab"], "snapshot=new&limit=1", LINES, {}, []],
    [
      ["ab"],
      "snapshot=new&limit=1",
      {},
      { client: createClient({ signal: AbortSignal.abort() }) },
      [
        "s",
      ],
    ],
    [["a", FAILURE], "snapshot=new", LINES, {}, ["s"]],
    [[FAILURE], "snapshot=t", {}, {}, []],
  ]));

Deno.test("a scan without response memory is rejected and releases its new snapshot", async () => {
  const { deps, scan, callsOf } = setUp(["a"]);
  deps.responseBudget = { begin: () => undefined };
  assertEquals(await readVerdict(scan("snapshot=new")), "overloaded");
  assertEquals(
    [callsOf("releaseSnapshot"), callsOf("scanPages")],
    [[["releaseSnapshot", "s"]], []],
  );
});

Deno.test("a scan reads nothing if its snapshot fails or a header is malformed", async () => {
  const { deps, scan, callsOf } = setUp(["a"]);
  deps.service.takeConsistentCut = () => FAILURE;
  await assertRows((...request) => readVerdict(scan(...request)), [
    ["snapshot=new", {}, "no-leader"],
    ["", { "pontoon-forward": "x" }, rejected("invalid-header")],
    ["cursor=AA.89abcdef", {}, rejected("invalid-cursor", "another cluster")],
  ]);
  assertEquals(callsOf("scanPages"), []);
});

largeTest("a scan counts the large values that it holds, and sends them in chunks", async () => {
  const value = "v".repeat(SCAN_PAGES_SIZE_BYTES_MAX);
  for (const headers of [{}, LINES]) {
    const { deps, scan } = setUp(["ab"], value);
    const response = await scan("", headers);
    assert(deps.responseBudget.sizeBytes > 2 * value.length);
    const chunks = await Array.fromAsync(response.body);
    assert(chunks.every(({ length }) => length < 3 * CHUNK));
    const text = await new Blob(chunks).text();
    const records = headers === LINES
      ? text.split("\n", 2).map((line) => JSON.parse(line))
      : JSON.parse(text).keys;
    assert(records.length === 2 && records.every((record) => record.value === value));
    assertEquals(deps.responseBudget.sizeBytes, 0);
  }
});
