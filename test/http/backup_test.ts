// Tests of the backup routes `…/copy` and `…/changes` against a real state machine: block contents,
// resumption, resource limits and errors.

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  type Block,
  BlockReader,
  BlockType,
  ContentSum,
  decodeBegin,
  decodeChanges,
  decodeEnd,
  decodeRecords,
} from "../../src/backup/mod.ts";
import { PARTITION_COPIES_MAX, RESPONSE_YIELDS_MS } from "../../src/base/limits.ts";
import { encodeBase64Url } from "../../src/base/base64url.ts";
import { BackupRoutes } from "../../src/http/backup/backup_routes.ts";
import { type StoreState, WHOLE_REVISION } from "../../src/store/mod.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";
import { largeTest } from "../support/scale.ts";
import { failureOf, PARTITION } from "./fake_node.ts";
import { Api, assertProblem, rawRequest } from "./harness.ts";

const BASE = `/cluster/partitions/${PARTITION}`;

/** Advances virtual time until `work` settles. */
async function settled<T>(api: Api, work: Promise<T>): Promise<T> {
  let done = false;
  const watched = work.finally(() => done = true);
  watched.catch(() => {});
  while (!done) await api.scheduler.runFor(10);
  return await watched;
}

async function blocksOf(api: Api, target: string, headers = {}): Promise<Block[]> {
  const request = rawRequest("GET", target, { headers });
  const response = await settled(api, Promise.resolve(api.app.fetch(request)));
  assertEquals(response.status, 200, target);
  const reader = new BlockReader();
  reader.push(new Uint8Array(await settled(api, response.arrayBuffer())));
  const blocks: Block[] = [];
  for (let block = reader.next(); block !== undefined; block = reader.next()) blocks.push(block);
  assertEquals(reader.pendingBytes, 0);
  return blocks;
}

async function fill(api: Api, count: number): Promise<void> {
  const value = "v".repeat(1000);
  for (let i = 0; i < count; i++) await api.put(`/key/k${String(i).padStart(4, "0")}`, value);
}

Deno.test("a copy contains the state at its start, with matching hashes", async () => {
  const api = new Api();
  await fill(api, 300);
  await api.put("/key/short?ttl=1", "soon");
  await api.put("/key/long?ttl=1000", "later");
  api.node.timeMs = 2000;
  await api.put("/key/farther", "of another partition");
  await api.put("/key/last", "1");
  const response = await api.app.fetch(rawRequest("GET", `${BASE}/copy`));
  assertEquals(response.headers.get("pontoon-partition"), String(PARTITION));
  assertEquals(response.headers.get("pontoon-applied"), "304");
  // These writes follow the freeze, so the copy must not contain them.
  await api.put("/key/k0000", "changed");
  await api.call("DELETE", "/key/k0001");
  const reader = new BlockReader();
  reader.push(new Uint8Array(await settled(api, response.arrayBuffer())));
  const begin = decodeBegin(reader.next()!.payload);
  assertEquals([begin.partition, begin.applied, begin.timeMs, begin.records], [7, 304, 2000, 303]);
  const sum = new ContentSum();
  const keys: string[] = [];
  let block = reader.next()!;
  let count = 0;
  for (; block.type === BlockType.Records; block = reader.next()!) {
    count++;
    for (const record of decodeRecords(block.payload)) {
      keys.push(record.key);
      sum.add(record);
      if (record.key === "k0000") assertEquals(record.value, "v".repeat(1000));
    }
  }
  assert(count > 3, "the records span several blocks");
  assertEquals(keys, keys.toSorted());
  assertEquals(keys.length, 302, "expired records are omitted");
  assertEquals(block.type, BlockType.End);
  const end = decodeEnd(block.payload);
  assertEquals(end.content, sum.content());
  assertEquals(end.content.expiring.count, 1);
  assertEquals(reader.next(), undefined);
});

Deno.test("an interrupted copy resumes after the last key, at the same index", async () => {
  const api = new Api();
  await fill(api, 200);
  const [first, some] = await blocksOf(api, `${BASE}/copy`);
  const { copy, applied } = decodeBegin(first.payload);
  const last = decodeRecords(some.payload).at(-1)!.key;
  await api.put(`/key/${last}x`, "new");
  const after = encodeBase64Url(last);
  const [again, next, ...rest] = await blocksOf(api, `${BASE}/copy?copy=${copy}&after64=${after}`);
  assertEquals(decodeBegin(again.payload).applied, applied);
  assertEquals(decodeRecords(next.payload)[0].key > last, true);
  assertEquals(decodeRecords(next.payload)[0].key !== `${last}x`, true);
  assertEquals(rest.at(-1)!.type, BlockType.End);
  await api.scheduler.runFor(70_000);
  assertProblem(await api.get(`${BASE}/copy?copy=${copy}`), "history-gone", "Start a new copy");
});

Deno.test("want=hash returns only the begin and end blocks", async () => {
  const api = new Api();
  await fill(api, 100);
  const whole = await blocksOf(api, `${BASE}/copy`);
  const [begin, end, ...rest] = await blocksOf(api, `${BASE}/copy?want=hash`);
  assertEquals([begin.type, end.type, rest], [BlockType.Begin, BlockType.End, []]);
  assertEquals(decodeEnd(end.payload), decodeEnd(whole.at(-1)!.payload));
});

largeTest("a node limits the number of copies and releases unread ones", async () => {
  const api = new Api();
  await fill(api, 1000);
  const open = async () => await api.app.fetch(rawRequest("GET", `${BASE}/copy`));
  const responses = [];
  for (let i = 0; i < PARTITION_COPIES_MAX; i++) responses.push(await open());
  assertProblem(await api.get(`${BASE}/copy`), "overloaded", "too many copies");
  await responses[0].body!.cancel();
  const another = await open();
  assertEquals(another.status, 200, "the cancelled copy frees a slot");
  await api.scheduler.runFor(70_000);
  for (const response of [...responses.slice(1), another]) {
    await assertRejects(() => response.arrayBuffer(), Error, "stopped reading the copy");
  }
  const last = await open();
  for (const listener of api.node.stopListeners) listener();
  await assertRejects(() => last.arrayBuffer(), Error, "stopping");
  assertEquals(api.node.stopListeners.size, 0);
});

largeTest("a stalled copy is evicted to make room for a new one", async () => {
  const api = new Api();
  await fill(api, 1000);
  const open = async () => await api.app.fetch(rawRequest("GET", `${BASE}/copy`));
  const stalled = [];
  for (let i = 0; i < PARTITION_COPIES_MAX; i++) stalled.push(await open());
  await api.scheduler.runFor(RESPONSE_YIELDS_MS);
  const next = await open();
  assertEquals(next.status, 200);
  await assertRejects(() => stalled[0].arrayBuffer(), Error, "other clients are waiting");
  await next.body!.cancel();
});

Deno.test("a new copy is not evicted before its client can read it", async () => {
  const api = new Api();
  await fill(api, 10);
  const requested = Array.from(
    { length: PARTITION_COPIES_MAX + 2 },
    async () => await api.app.fetch(rawRequest("GET", `${BASE}/copy`)),
  );
  const responses = await Promise.all(requested);
  assertEquals(responses.filter(({ ok }) => ok).length, PARTITION_COPIES_MAX);
  for (const response of responses) await settled(api, response.arrayBuffer());
});

largeTest(
  "a copy is released soon after it is read, or when it retains too much memory",
  async () => {
    const api = new Api();
    const { store } = api.node;
    const frozen: StoreState[] = [];
    const freeze = store.freeze.bind(store);
    store.freeze = () => {
      const state = freeze();
      frozen.push(state);
      return state;
    };
    const isReleased = ({ records }: StoreState) => {
      try {
        return records.get("k0000") === undefined;
      } catch {
        return true;
      }
    };
    await fill(api, 300);
    const blocks = await blocksOf(api, `${BASE}/copy`);
    assertEquals([blocks.at(-1)!.type, frozen.map(isReleased)], [BlockType.End, [false]]);
    await api.scheduler.runFor(11_000);
    assertEquals(frozen.map(isReleased), [true]);

    const routes = new BackupRoutes({ ...api.routeParts(), ledger: new MemoryLedger(100_000) });
    const small = await routes.copy(rawRequest("GET", `${BASE}/copy`), api.node, {
      name: "",
      hasGone: false,
      signal: new AbortController().signal,
    });
    await api.scheduler.runFor(6_000);
    assertEquals(
      frozen.map(isReleased),
      [true, false],
      "a copy of unchanged records retains no extra memory",
    );
    await fill(api, 300);
    // Push the old values out of the watch history, so that only the copy retains them.
    for (let i = 0; i < 20; i++) await api.put("/key/large", "x".repeat(900_000));
    await api.scheduler.runFor(6_000);
    assertEquals(frozen.map(isReleased), [true, true]);
    await assertRejects(() => small.arrayBuffer(), Error, "too much memory");
  },
);

Deno.test("/changes returns the changes after a position, in order", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  await api.put("/key/b?ttl=5", "2");
  await api.call("DELETE", "/key/a");
  const [block] = await blocksOf(api, `${BASE}/changes?after=1`);
  const changes = decodeChanges(block.payload);
  assertEquals(changes.from, { revision: 1, subIndex: WHOLE_REVISION });
  assertEquals(changes.to, { revision: 3, subIndex: WHOLE_REVISION });
  assertEquals(changes.events.map(({ kind, key }) => [kind, key]), [["put", "b"], ["delete", "a"]]);
  const [none] = await blocksOf(api, `${BASE}/changes?after=3`);
  assertEquals(decodeChanges(none.payload).events, []);
  const [all] = await blocksOf(api, `${BASE}/changes?after=0.0`);
  assertEquals(decodeChanges(all.payload).events.length, 3);
  api.node.nextEventsFailure = failureOf("history-gone");
  assertProblem(await api.get(`${BASE}/changes?after=0`), "history-gone");
});

Deno.test("many changes are split across responses without gaps", async () => {
  const api = new Api();
  const value = "x".repeat(64 * 1024);
  for (let i = 0; i < 40; i++) await api.put(`/key/k${i}`, value);
  const keys: string[] = [];
  let responses = 0;
  for (let after = "0";; responses++) {
    const [block] = await blocksOf(api, `${BASE}/changes?after=${after}`);
    const { events, to } = decodeChanges(block.payload);
    if (events.length === 0) break;
    keys.push(...events.map(({ key }) => key));
    after = `${to.revision}.${to.subIndex}`;
  }
  assertEquals(keys, Array.from({ length: 40 }, (_, i) => `k${i}`));
  assert(responses >= 2);
});

Deno.test("invalid backup requests are rejected with the reason", async () => {
  const api = new Api();
  assertProblem(await api.get("/cluster/partitions/99/copy"), "unknown-partition", "99");
  assertProblem(await api.get("/cluster/partitions/0/changes?after=1"), "unknown-partition");
  assertProblem(await api.get(`${BASE}/copy?want=x`), "invalid-parameter", "want=x");
  assertProblem(
    await api.get(`${BASE}/copy?after64=YQ`),
    "invalid-parameter",
    "requires the copy parameter",
  );
  assertProblem(await api.get(`${BASE}/copy?copy=x&after64=*`), "invalid-parameter", "base64url");
  assertProblem(await api.get(`${BASE}/copy?x=1`), "invalid-parameter");
  for (const after of ["", "-1", "x", "1.2.3", "1.4294967296", "9".repeat(17)]) {
    assertProblem(await api.get(`${BASE}/changes?after=${after}`), "invalid-parameter", "after");
  }
  assertProblem(await api.get(`${BASE}/changes`), "invalid-parameter");
  for (const operation of ["copy", "changes?after=0"]) {
    assertEquals((await api.call("HEAD", `${BASE}/${operation}`)).status, 405);
    const response = await api.call("PUT", `${BASE}/${operation}`);
    assertProblem(response, "method-not-allowed");
    assertEquals(response.headers.get("allow"), "GET");
  }
  api.node.nextFailure = failureOf("not-leader", "none", { leaderHttp: "h:1" });
  const elsewhere = await api.get(`${BASE}/copy`);
  assertProblem(elsewhere, "not-leader");
  assertEquals(elsewhere.json.leader, "http://h:1");
  api.node.partitions = [];
  assertEquals((await api.get(`${BASE}/copy`)).status, 503);
});

async function withLongValue(): Promise<Api> {
  const api = new Api();
  const headers = { "content-type": "application/x-redis-list+json", "if-none-match": "*" };
  const body = new TextEncoder().encode('["a"]');
  assertEquals((await api.call("POST", "/key/list/items", { body, headers })).status, 201);
  return api;
}

/**
 * Starts a copy and disconnects at the first `Items` block. Returns the response's status and text.
 */
async function hangUpAtItems(api: Api, headers: HeadersInit = {}): Promise<[number, string]> {
  const request = rawRequest("GET", `${BASE}/copy`, { headers });
  const response = await settled(api, Promise.resolve(api.app.fetch(request)));
  if (!response.ok) return [response.status, await response.text()];
  const stream = response.body!.getReader();
  const reader = new BlockReader();
  do reader.push((await settled(api, stream.read())).value!); while (
    reader.next()!.type !== BlockType.Items
  );
  await stream.cancel();
  return [response.status, ""];
}

Deno.test("a backup tool that repeatedly disconnects at an Items block gets an upgrade hint", async () => {
  const api = await withLongValue();
  assertEquals([(await hangUpAtItems(api))[0], (await hangUpAtItems(api))[0]], [200, 200]);
  const [status, text] = await hangUpAtItems(api);
  assertEquals(status, 409);
  assert(text.includes("upgrade kv"), text);
  // The upgraded tool on the same machine is served.
  assertEquals((await blocksOf(api, `${BASE}/copy`)).at(-1)!.type, BlockType.End);
});

Deno.test("a backup tool that reads Items blocks, or declares support for them, is never rejected", async () => {
  const api = await withLongValue();
  for (let i = 0; i < 4; i++) {
    assertEquals((await blocksOf(api, `${BASE}/copy`)).at(-1)!.type, BlockType.End);
    assertEquals((await hangUpAtItems(api, { "pontoon-block-types": "9" }))[0], 200);
  }
});
