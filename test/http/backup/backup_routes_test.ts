// Tests how long dumps are retained and which are evicted, and the bounds of the other routes.

import { assertEquals, assertRejects } from "@std/assert";
import { BlockReader, BlockType, decodeBegin, decodeChanges } from "../../../src/backup/mod.ts";
import {
  CHANGES_SIZE_BYTES_MAX,
  PARTITION_COPIES_MAX,
  PINNED_FILE_BYTES_MAX,
  RESPONSE_STALLED_MS_MAX,
  RESPONSE_YIELDS_MS,
} from "../../../src/base/limits.ts";
import { BackupRoutes } from "../../../src/http/backup/backup_routes.ts";
import { Store, WHOLE_REVISION } from "../../../src/store/mod.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import {
  assertRows,
  createClient,
  createDeps,
  createFailure,
  createRequest,
  FORWARD,
  readVerdict,
  rejected,
  repeat,
  summarize,
} from "../unit_fixtures.ts";

const SWEEP_MS = 5000;
const FAILURE = createFailure("no-leader");

function decodeBlock(bytes) {
  const reader = new BlockReader();
  reader.push(bytes);
  return reader.next();
}

/** Reports whether the second block of a dump is the probe. */
async function isProbed(response) {
  const [stream, blocks] = [(await response).body.getReader(), new BlockReader()];
  for (let i = 0; i < 2; i++) blocks.push((await stream.read()).value);
  blocks.next();
  return blocks.next().type === BlockType.Items;
}

/**
 * Returns the routes of a node with empty partitions. Frozen states are numbered from 0, and
 * `sizes[n]` overrides the statistics of a state. `released` lists the released states.
 */
function setUp(sizes = [], members = {}) {
  const [released, stopListeners] = [[], new Set()];
  let count = 0;
  const freeze = () => {
    const [number, state] = [count++, new Store().freeze()];
    const overrides = { release: () => released.push(number), ...sizes[number] };
    for (const [name, value] of Object.entries(overrides)) {
      Object.defineProperty(state.records, name, { value });
    }
    return { ok: true, nodeId: "a", appliedIndex: 9, state };
  };
  const deps = createDeps({
    freezePartition: freeze,
    salvagePartition: freeze,
    meters: { requestsBegun: 0, apply: { count: 0 } },
    isCutOffFrom: () => false,
    onStopping: (listener) => (stopListeners.add(listener), () => stopListeners.delete(listener)),
    ...members,
  });
  const routes = new BackupRoutes({ ...deps, ledger: new MemoryLedger(100) });
  const get = (target, headers) => createRequest("GET", `/cluster/partitions/${target}`, headers);
  const copy = (query = "", headers = {}, partition = 1) =>
    routes.copy(get(`${partition}/copy?${query}`, headers), deps.service, createClient());
  /** Starts a dump and reads its first block. */
  const open = async (query) => {
    const reader = (await copy(query)).body.getReader();
    return { reader, name: decodeBegin(decodeBlock((await reader.read()).value).payload).copy };
  };
  return { ...deps, routes, get, copy, open, released, stopListeners };
}

Deno.test("a dump comes from the leader, or from a leaderless replica on request", () =>
  assertRows(async (query, headers) => {
    const { copy, service } = setUp();
    await copy(query, headers);
    return service.calls[0];
  }, [
    ["", { "pontoon-forward": "never" }, ["freezePartition", 1, FORWARD]],
    ["leaderless&want=leased", {}, ["salvagePartition", 1]],
    ["", { "pontoon-forward": "x" }, rejected("invalid-header")],
    ["want=leased&copy=c&after64=YQ", {}, rejected("invalid-parameter", "does not apply")],
  ]));

Deno.test("a resumption aborts the earlier stream, and needs the same partition", async () => {
  const { open, copy, clock, released } = setUp();
  const { reader, name } = await open();
  assertEquals(await readVerdict(copy(`copy=${name}`, {}, 2)), "history-gone");
  const resumed = await open(`copy=${name}`);
  await assertRejects(() => reader.read(), Error, "resumed by another request");
  clock.advanceSync(RESPONSE_STALLED_MS_MAX);
  await assertRejects(() => resumed.reader.read(), Error, "stopped reading");
  assertEquals([resumed.name, released], [name, []]);
});

Deno.test("at the limit, the dump that was read longest ago makes room", async () => {
  const { open, copy, clock, released, service } = setUp();
  const dumps = [];
  for (let i = 0; i < PARTITION_COPIES_MAX; i++) dumps.push(await open());
  const callCount = service.calls.length;
  clock.advanceSync(RESPONSE_YIELDS_MS - 1);
  assertEquals([await readVerdict(copy()), service.calls.length], ["overloaded", callCount]);
  await dumps[2].reader.cancel();
  await dumps[0].reader.read();
  clock.advanceSync(1);
  for (let i = 0; i < 3; i++) await copy();
  assertEquals([await readVerdict(copy()), released], ["overloaded", [1, 3, 2]]);
});

Deno.test("a state that is frozen after others have taken the last place is released", async () => {
  const { copy, released } = setUp();
  const responses = await Promise.all(repeat(PARTITION_COPIES_MAX + 1, () => copy()));
  assertEquals([responses.at(-1).status, released], [503, [PARTITION_COPIES_MAX]]);
});

Deno.test("the largest dumps are released until the rest fit their memory and disk", async () => {
  const limits = [["outlivedBytes", 100], ["contendedFileBytes", PINNED_FILE_BYTES_MAX]];
  for (const [measure, limit] of limits) {
    const sizes = [1, limit + 5, limit - 1, limit].map((size) => ({ [measure]: size }));
    const { copy, clock, released } = setUp(sizes);
    for (const _ of sizes) await copy();
    clock.advanceSync(SWEEP_MS);
    assertEquals(released, [1, 3], measure);
  }
});

Deno.test("only a repeated whole dump of large collections by a silent tool is probed", () =>
  assertRows(async (query, headers, longCount) => {
    const { copy } = setUp([{ longCount }, { longCount }]);
    await copy(query, headers);
    return await isProbed(copy(query, headers));
  }, [
    ["", {}, 1, true],
    ["", {}, 0, false],
    ["want=leased", {}, 1, false],
    ["", { "pontoon-block-types": "8" }, 1, false],
  ]));

Deno.test("resumptions are not mistaken for the retries of an old tool", async () => {
  const { open, copy } = setUp([{ longCount: 1 }]);
  assertEquals(await isProbed(copy(`copy=${(await open()).name}`)), false);
});

Deno.test("changes end at the size limit, at the end of the history or at a failure", () => {
  const batch = (revision, ...sizes) => ({
    ok: true,
    position: { revision, subIndex: 0 },
    timeMs: 10 * revision,
    events: sizes.map((length) => ({
      ...{ kind: "put", key: "k", value: "v".repeat(length - 1), contentType: "a/b" },
      ...{ revision, createRevision: revision, subIndex: 0 },
    })),
  });
  return assertRows(async (...batches) => {
    const { routes, get, service } = setUp([], { events: () => ({ result: batches.shift() }) });
    const response = await routes.changes(get("1/changes?after=0"), service);
    assertEquals(response.headers.get("pontoon-applied"), null);
    const { to, timeMs, events } = decodeChanges(decodeBlock(await response.bytes()).payload);
    return [to.revision, timeMs, events.length];
  }, [
    [batch(1, 1), batch(2), [2, 20, 1]],
    [batch(1, 1), FAILURE, [1, 10, 1]],
    [batch(1, CHANGES_SIZE_BYTES_MAX - 1), batch(2, 1), batch(3, 1), [2, 20, 2]],
  ]);
});

Deno.test("a position is a safe revision with a 32-bit sub-index", () =>
  assertRows(async (after, headers) => {
    const { routes, get, service } = setUp([], { events: () => ({ result: FAILURE }) });
    await routes.changes(get(`1/changes?after=${after}`, headers), service);
    return service.calls.at(-1)[2];
  }, [
    ["7.3", {}, { revision: 7, subIndex: 3 }],
    [`7.${WHOLE_REVISION}`, {}, { revision: 7, subIndex: WHOLE_REVISION }],
    [`${2 ** 53}`, {}, rejected("invalid-parameter")],
    ["7", { "pontoon-timeout-ms": "x" }, rejected("invalid-header")],
  ]));

Deno.test("a cut lists the index and the time of each partition", () =>
  assertRows(async (query, found) => {
    const { routes, service } = setUp([], {
      takeConsistentCut: () => found,
      caches: () => [],
      cluster: () => ({ epoch: 3 }),
    });
    const { body } = await summarize(routes.cut(createRequest("GET", `/?${query}`), service));
    return body.code ?? body;
  }, [
    [
      "",
      { ok: true, partitions: new Map([[1, { appliedIndex: 9, timeMs: 4 }]]) },
      { partitions: [{ partition: 1, applied: 9, timeMs: 4 }], caches: [], epoch: 3 },
    ],
    ["", FAILURE, "no-leader"],
    ["a", FAILURE, rejected("invalid-parameter")],
  ]));
