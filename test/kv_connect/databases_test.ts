// Tests how reads and atomic writes become requests to the node, and how generations are resolved.

import { assertEquals, assertRejects } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { KV_CONNECT_ATTEMPTS_MAX } from "../../src/base/limits.ts";
import { deserializeV8 } from "../../src/deno_kv_data/v8_value.ts";
import { Databases } from "../../src/kv_connect/databases.ts";
import { KvConnectError } from "../../src/kv_connect/errors.ts";
import { CONTENT_TYPES, Database, encodeVersionstamp } from "../../src/kv_connect/key_layout.ts";
import { Encoding, MutationType } from "../../src/kv_connect/messages.ts";
import { failureOf } from "../http/fake_node.ts";
import { GENERATION_KEY, ScriptedNode, unmet } from "./support.ts";

const DB = new Database("db");
const ONE = Uint8Array.of(0xff, 0x0f, 0x49, 0x02);
const U64 = { encoding: Encoding.U64, data: Uint8Array.of(9, 1, 0, 0, 0, 0, 0, 0, 0).subarray(1) };
const CURRENT = { record: { value: "3 c" } };
const range = (start, end, limit = 1, reverse = false) => ({ start, end, limit, reverse });
const mutation = (type, fields) => ({
  type,
  key: "k",
  data: ONE,
  encoding: Encoding.V8,
  expiresAtMs: 0,
  ...fields,
});
const atomic = (mutations, checks = []) => ({ checks, mutations, enqueueCount: 0 });
const repeat = (count, item) => new Array(count).fill(item);

function setUp() {
  const node = new ScriptedNode();
  return { node, databases: new Databases(node.options) };
}

async function assertFails(promise, status, message) {
  assertEquals((await assertRejects(() => promise, KvConnectError, message)).status, status);
}

Deno.test("a node outside a cluster opens no database", async () => {
  const { node, databases } = setUp();
  node.clusterId = "";
  await assertFails(databases.open(DB), 503, "does not belong to a cluster");
});

Deno.test("the node itself creates the generation of a new or restored database", async () => {
  for (
    const [stored, revision, generation] of [
      [undefined, 0, 0],
      [{ value: "3 old", revision: 2 }, 2, 4],
    ]
  ) {
    const { node, databases } = setUp();
    const scoped = new ScriptedNode();
    scoped.records.set(GENERATION_KEY, stored);
    const view = databases.through(scoped, true);
    assertEquals(
      [await view.open(DB), await view.open(DB)],
      repeat(2, { generation, clusterId: "c" }),
    );
    const key = GENERATION_KEY;
    assertEquals(
      [scoped.writes, node.writes.map(({ command }) => command)],
      [
        [],
        [{
          kind: "txn",
          compares: [{ target: "revision", key, operator: "=", revision }],
          then: [{
            kind: "put",
            key,
            value: utf8Bytes(`${generation} c`),
            contentType: "text/plain",
          }],
          else: [{ kind: "get", key }],
        }],
      ],
    );
  }
});

Deno.test("a rejected claim of a generation is reported", async () => {
  const { node, databases } = setUp();
  node.records.clear();
  node.results.push({ kind: "txn-too-large" });
  await assertFails(databases.open(DB), 400, "txn-too-large");
});

Deno.test("single keys are looked up, empty ranges are skipped, and results keep their order", async () => {
  const { node, databases } = setUp();
  for (const key of "abc") node.put(key, "v");
  const ranges = [
    range("b", "b"),
    range("b", "z", 5),
    range("x", "x\0"),
    range("z", "a"),
    range("a", "a\0", 1, true),
    range("c", "c\0"),
  ];
  const found = await databases.read(DB, ranges, { client: "client", inPlace: true });
  assertEquals(found.ranges.map((entries) => entries.map(({ key }) => key).join("")), [
    "",
    "bc",
    "",
    "",
    "a",
    "c",
  ]);
  assertEquals(
    [found.partition, found.appliedIndex, found.ranges[5][0].versionstamp],
    [7, 8, encodeVersionstamp(3, 5)],
  );
  assertEquals(node.reads, [{
    keys: [GENERATION_KEY, DB.key("x"), DB.key("c")],
    ranges: [range(DB.key("b"), DB.key("z"), 5), range(DB.key("a"), DB.key("a\0"), 1, true)],
    inPlace: true,
    forward: "forward",
    timeoutMs: 70,
    client: "client",
  }]);
});

Deno.test("a read of a restored database already uses the next generation", async () => {
  const { node, databases } = setUp();
  node.setGeneration("3 old");
  node.put("k", "v");
  assertEquals(
    (await databases.readKeys(DB, ["k"])).ranges[0][0].versionstamp,
    encodeVersionstamp(4, 5),
  );
});

Deno.test("a read is accepted at each limit, and rejected beyond it", async () => {
  const { databases } = setUp();
  const rows = [
    [(extra) => databases.read(DB, repeat(10 + extra, range("a", "b"))), "Too many ranges"],
    [(extra) => databases.read(DB, [range("a".repeat(2049 + extra), "b")]), "too long"],
    [(extra) => databases.read(DB, [range("a", "b".repeat(2049 + extra))]), "too long"],
    [(extra) => databases.read(DB, [range("a", "b", 1 - extra)]), "must be positive"],
    [
      (extra) => databases.read(DB, [range("a", "b", 999), range("a", "b", 1 + extra)]),
      "Too many entries",
    ],
    [(extra) => databases.readKeys(DB, repeat(10 + extra, "k")), "Too many keys"],
  ];
  for (const [read, message] of rows) {
    await read(0);
    await assertFails(read(1), 400, message);
  }
});

Deno.test("a read that times out may be retried, and a write may not", async () => {
  const { node, databases } = setUp();
  node.readResponses.push(failureOf("timeout", "unknown"));
  node.results.push(failureOf("timeout", "unknown"));
  await assertFails(databases.readKeys(DB, ["k"]), 503, "Not applied");
  await assertFails(databases.write(DB, atomic([])), 409, "unknown");
});

Deno.test("an expiry is a wall-clock time", async () => {
  const { node, databases } = setUp();
  await databases.write(DB, atomic([mutation(MutationType.Set, { expiresAtMs: 5000 })]));
  assertEquals(node.writes.at(-1).command.then[0].expiry, { kind: "wall", timeMs: 5000 });
});

Deno.test("a write is accepted at each limit, and rejected beyond it", async () => {
  const { databases } = setUp();
  const set = (fields) => atomic([mutation(MutationType.Set, fields)]);
  const rows = [
    [(extra) => ({ ...atomic([]), enqueueCount: extra }), "Queues are not supported"],
    [(extra) => atomic([], repeat(100 + extra, { key: "k", versionstamp: [] })), "Too many checks"],
    [(extra) => atomic(repeat(1000 + extra, mutation(MutationType.Delete))), "Too many mutations"],
    [(extra) => set({ key: "k".repeat(1 - extra) }), "cannot be empty"],
    [(extra) => set({ key: "k".repeat(2048 + extra) }), "Key too large"],
    [(extra) => set({ data: new Uint8Array(65_536 + extra) }), "Value too large"],
    [(extra) => set({ encoding: 3 + extra }), "Unknown value encoding 4"],
    [(extra) => set({ ...U64, data: new Uint8Array(8 + extra) }), "has 8 bytes"],
    [(extra) => atomic([mutation(5 + extra, U64)]), "Unknown mutation type 6"],
    [
      (extra) => atomic([mutation(MutationType.Max, { ...U64, data: new Uint8Array(8 + extra) })]),
      "must be a KvU64",
    ],
    [
      (extra) => atomic([mutation(MutationType.Max, { ...U64, encoding: 2 + extra })]),
      "must be a KvU64",
    ],
  ];
  for (const [build, message] of rows) {
    await databases.write(DB, build(0));
    await assertFails(databases.write(DB, build(1)), 400, message);
  }
});

Deno.test("a write that the partition rejects may be retried only if the cause passes", async () => {
  const rows = [
    [{ kind: "txn-failed", error: "key-exists" }, 503, "already exists"],
    [{ kind: "txn-failed", error: "wrong-type", operation: 1 }, 400, "mutation 2 does not hold"],
    [{ kind: "idempotency-table-full", of: "sessions" }, 503, "table is full"],
    [{ kind: "txn-too-large" }, 400, "txn-too-large"],
  ];
  for (const [result, status, message] of rows) {
    const { node, databases } = setUp();
    node.results.push(result);
    await assertFails(databases.write(DB, atomic([])), status, message);
  }
});

Deno.test("a failed comparison is a failed check only if the generation is confirmed", async () => {
  const others = [
    { record: { value: "4 c" } },
    { record: { value: "3 other" } },
    {},
    { ...CURRENT, omitted: true },
  ];
  for (const got of [CURRENT, ...others]) {
    const { node, databases } = setUp();
    node.results.push(unmet(got));
    const versionstamp = await databases.write(DB, atomic([]));
    assertEquals(
      [versionstamp, node.reads.length],
      got === CURRENT ? [undefined, 1] : [encodeVersionstamp(3, 9), 2],
    );
  }
});

Deno.test("a check from another generation fails without a write, unless the cache is stale", async () => {
  for (
    const [stored, expected, writeCount] of [
      ["3 c", undefined, 0],
      ["4 c", encodeVersionstamp(4, 9), 1],
    ]
  ) {
    const { node, databases } = setUp();
    await databases.open(DB);
    node.setGeneration(stored);
    const write = atomic([], [{ key: "k", versionstamp: encodeVersionstamp(4, 5) }]);
    assertEquals([await databases.write(DB, write), node.writes.length], [expected, writeCount]);
  }
});

Deno.test("a plain sum is conditional on the revision that it read, and retried if that changed", async () => {
  const { node, databases } = setUp();
  node.put("k", "\xff\x0f\x49\x04", CONTENT_TYPES[Encoding.V8]);
  node.results.push(
    unmet(CURRENT, { revision: 6 }, { revision: 0 }),
    unmet(CURRENT, { revision: 5 }, { revision: 0 }),
  );
  const write = atomic(["k", "new"].map((key) => mutation(MutationType.Sum, { key })));
  assertEquals([await databases.write(DB, write), node.writes.length], [undefined, 2]);
  const { compares, then } = node.writes[0].command;
  assertEquals(compares.slice(1).map(({ key, revision }) => [key, revision]), [
    [DB.key("k"), 5],
    [DB.key("new"), 0],
  ]);
  assertEquals(then.map(({ value }) => deserializeV8(value)), [3, 1]);
});

Deno.test("a write gives up after its limit of attempts", async () => {
  const { node, databases } = setUp();
  node.results = repeat(KV_CONNECT_ATTEMPTS_MAX, unmet({}));
  await assertFails(databases.write(DB, atomic([])), 503, "too many conflicts");
  assertEquals(node.writes.length, KV_CONNECT_ATTEMPTS_MAX);
});

Deno.test("the first read of a database creates its generation", async () => {
  const { node, databases } = setUp();
  node.records.clear();
  assertEquals([(await databases.readKeys(DB, ["k"])).ranges, node.writes.length], [[[]], 1]);
});
