// Tests of locks, elections, leases, rate limits and range deletion over plain HTTP.

import { assert, assertEquals } from "@std/assert";
import { PARTITION } from "./fake_node.ts";
import { Api, assertProblem, type CallInit, rawRequest } from "./harness.ts";

function post(api: Api, target: string, document: unknown, more: HeadersInit = {}) {
  const body = new TextEncoder().encode(JSON.stringify(document));
  return api.call("POST", target, {
    body,
    headers: { "content-type": "application/json", ...more },
  });
}

Deno.test("a lock has one holder at a time, with increasing fencing tokens", async () => {
  const api = new Api();
  const first = (await post(api, "/lock", { name: "a b{}", ttl: 5, value: [1] })).json;
  const guard = { prefix: "{lock/a%20b%7B%7D}/0000000000000001", exists: true };
  assertEquals(first, { name: "a b{}", token: 1, ttlMs: 5000, guard });
  const guarded = { if: [guard], then: [{ op: "put", key: "{lock/a%20b%7B%7D}x", value: "1" }] };
  assertEquals((await post(api, "/txn", guarded)).json.succeeded, true);
  const locked = await post(api, "/lock", { name: "a b{}" });
  assertProblem(locked, "locked");
  assertEquals([locked.json.token, locked.json.ttlMs], [1, 5000]);
  const holder = (await post(api, "/lock/holder", { name: "a b{}" })).json;
  assertEquals([holder.token, holder.value], [1, [1]]);
  assertEquals((await post(api, "/lock/renew", { name: "a b{}", token: 1 })).json, first);
  assertProblem(await post(api, "/lock/renew", { name: "other", token: 1 }), "no-lease");
  // An election with the same name has a separate queue.
  assertEquals((await post(api, "/election", { name: "a b{}" })).status, 200);
  const release = { name: "a b{}", token: 1 };
  assertEquals((await post(api, "/lock/release", release)).json, { released: true });
  assertEquals((await post(api, "/lock/release", release)).json, { released: false });
  assertEquals((await post(api, "/txn", guarded)).json.succeeded, false);
  assert((await post(api, "/lock", { name: "a b{}" })).json.token > 1);
});

Deno.test("a lock that is not renewed in time can be acquired by another client", async () => {
  const api = new Api();
  await post(api, "/lock", { name: "n", ttl: 5 });
  api.node.timeMs = 5000;
  const { token } = (await post(api, "/lock", { name: "n" })).json;
  assertProblem(await post(api, "/lock/renew", { name: "n", token: 1 }), "no-lease");
  assertEquals((await post(api, "/lock/renew", { name: "n", token })).status, 200);
});

Deno.test("waiters acquire a lock in order, or leave the queue when their wait times out", async () => {
  const api = new Api();
  await post(api, "/lock", { name: "n" });
  const next = post(api, "/lock", { name: "n", wait: 5 });
  await api.scheduler.runFor(10);
  const impatient = await api.scheduler.settle(post(api, "/lock", { name: "n", wait: 0.5 }));
  assertProblem(impatient, "locked");
  await post(api, "/lock/release", { name: "n", token: 1 });
  const { status, json } = await api.scheduler.settle(next);
  assertEquals([status, json.token > 1], [200, true]);
  assertEquals(api.node.store.size, 1);
});

Deno.test("a client that disconnects while waiting never acquires the lock", async () => {
  const api = new Api();
  await post(api, "/lock", { name: "n" });
  const leaving = new AbortController();
  const headers = { "content-type": "application/json" };
  const body = JSON.stringify({ name: "n", ttl: 60, wait: 50 });
  const { signal } = leaving;
  api.app.fetch(rawRequest("POST", "/lock", { headers, body, signal } as CallInit));
  await api.scheduler.runFor(10);
  assertEquals(api.node.store.size, 2);
  leaving.abort();
  await api.scheduler.runFor(10);
  assertEquals(api.node.store.size, 1);
  await post(api, "/lock/release", { name: "n", token: 1 });
  assertEquals((await post(api, "/lock", { name: "n" })).status, 200);
});

Deno.test("/lock/wait removes the queue entry on disconnect only if leave is set", async () => {
  const api = new Api();
  await post(api, "/lock", { name: "n" });
  const prefix = "{lock/n}/";
  const put = { op: "putStamped", prefix, suffix: "/x", json: null, lease: "new" };
  const then = [{ op: "grant", key: prefix, ttl: 60 }, put];
  for (const leave of [false, true]) {
    const token = (await post(api, "/txn", { then })).json.revision;
    const leaving = new AbortController();
    const headers = { "content-type": "application/json" };
    const body = JSON.stringify({ name: "n", token, wait: 50, leave });
    const { signal } = leaving;
    api.app.fetch(rawRequest("POST", "/lock/wait", { headers, body, signal } as CallInit));
    await api.scheduler.runFor(10);
    leaving.abort();
    await api.scheduler.runFor(10);
    assertEquals(api.node.store.size, 2, `leave: ${leave}`);
  }
});

Deno.test("/lock/wait returns when no entry is ahead", async () => {
  const api = new Api();
  const prefix = "{lock/n}/";
  const take = async () => {
    const then = [
      { op: "grant", key: prefix, ttl: 9 },
      { op: "putStamped", prefix, suffix: "/x", json: null, lease: "new" },
    ];
    return (await post(api, "/txn", { then })).json.revision as number;
  };
  const wait = (token: number, wait: number) =>
    api.scheduler.settle(post(api, "/lock/wait", { name: "n", token, wait }));
  // On a cluster without leases, a client's entry has a random name.
  await api.put("/key/%7Block%2Fn%7D%2F%2Frandom", "null");
  const places = [await take(), await take(), await take()];
  assertEquals((await wait(places[0], 1)).json, { front: false });
  await api.call("DELETE", "/key/%7Block%2Fn%7D%2F%2Frandom");
  assertEquals((await wait(places[0], 0)).json, { front: true });
  const last = post(api, "/lock/wait", { name: "n", token: places[2], wait: 5 });
  let hasResponse = false;
  last.then(() => hasResponse = true);
  await post(api, "/lock/release", { name: "n", token: places[1] });
  await api.scheduler.runFor(10);
  assertEquals(hasResponse, false, "the first entry is still ahead");
  assertProblem(await wait(places[1], 1), "no-lease");
  await post(api, "/lock/release", { name: "n", token: places[0] });
  assertEquals((await api.scheduler.settle(last)).json, { front: true });
  // A stopping node ends all waits.
  const next = post(api, "/lock/wait", { name: "n", token: await take(), wait: 5 });
  await api.scheduler.runFor(10);
  for (const stop of api.node.stopListeners) stop();
  assertProblem(await next, "stopping");
  assertEquals(api.node.stopListeners.size, 0);
});

Deno.test("an acquire retried with the same idempotency key returns the same lock", async () => {
  const api = new Api();
  const key = { "idempotency-key": "once" };
  const first = (await post(api, "/lock", { name: "n" }, key)).json;
  assertEquals((await post(api, "/lock", { name: "n" }, key)).json, first);
  await post(api, "/lock/release", { name: "n", token: first.token });
  assertProblem(await post(api, "/lock", { name: "n" }, key), "no-lease");
});

Deno.test("revoking a lease deletes its keys", async () => {
  const api = new Api();
  const granted = await post(api, "/txn", {
    then: [
      { op: "grant", key: "{s}", ttl: 9 },
      { op: "put", key: "{s}a", value: "1", lease: "new" },
      { op: "put", key: "{s}b", value: "2" },
      { op: "touch", key: "{s}b", lease: "new" },
    ],
  });
  assertEquals(granted.json.results[0], { op: "lease", lease: 1, ttlMs: 9000 });
  assertEquals((await api.get("/key/%7Bs%7Db")).json.ttlMs, 9000);
  const drop = { then: [{ op: "drop", key: "{s}", lease: 1 }] };
  const { results } = (await post(api, "/txn", drop)).json;
  assertEquals(results, [{ op: "dropped", dropped: true, deletedCount: 2 }]);
  assertProblem(
    await post(api, "/txn", { then: [{ op: "renew", key: "{s}", lease: 1 }] }),
    "no-lease",
  );
});

Deno.test("transactions support sum, min, max, stamped keys and prefix comparisons", async () => {
  const api = new Api();
  const { json } = await post(api, "/txn", {
    if: [{ prefix: "{t}", exists: false }],
    then: [
      { op: "sum", key: "{t}n", by: "18446744073709551615" },
      { op: "sum", key: "{t}n", by: 5 },
      { op: "max", key: "{t}n", by: 3 },
      { op: "min", key: "{t}n", by: 2 },
      { op: "putStamped", prefix: "{t}/", suffix: "/x", json: null },
    ],
  });
  assertEquals(json.results.map((one: { value?: string; key?: string }) => one.value ?? one.key), [
    "18446744073709551615",
    "4",
    "4",
    "2",
    "{t}/0000000000000001/x",
  ]);
  const wrong = [
    { op: "sum", key: "n", by: -1 },
    { op: "sum", key: "n", by: 0.5 },
    { op: "sum", key: "n", by: "18446744073709551616" },
    { op: "touch", key: "n" },
    { op: "put", key: "n", value: "1", ttl: 1, lease: 1 },
    { op: "put", key: "n", value: "1", keepTtl: true, lease: 1 },
    { op: "grant", key: "n", ttl: 0 },
  ];
  for (const operation of wrong) {
    assertProblem(await post(api, "/txn", { then: [operation] }), "invalid-body");
  }
  const untagged = { then: [{ op: "putStamped", prefix: "a", value: "" }] };
  assertProblem(await post(api, "/txn", untagged), "cross-partition");
});

Deno.test("a rate limit counts allowed requests and returns the retry delay", async () => {
  const api = new Api();
  const hit = async (cost?: number) =>
    (await post(api, "/rate-limit", { name: "me", limit: 3, window: 2, cost })).json;
  assertEquals(await hit(2), { allowed: true, remaining: 1, retryAfterMs: 0 });
  api.node.timeMs = 500;
  assertEquals(await hit(2), { allowed: false, remaining: 1, retryAfterMs: 1500 });
  assertEquals(await hit(), { allowed: true, remaining: 0, retryAfterMs: 0 });
  api.node.timeMs = 2000;
  assertEquals((await hit()).remaining, 2);
});

Deno.test("DELETE /keys deletes a range across partitions and requires a range parameter", async () => {
  const api = new Api();
  for (let i = 0; i < 9; i++) await api.put(`/key/${i % 2 ? "far" : "near"}${i}`, "v");
  assertProblem(await api.call("DELETE", "/keys"), "invalid-parameter");
  const all = (await api.call("DELETE", "/keys?start=far3&end=near6")).json;
  assertEquals(all, { cleared: true, deletedCount: 6 });
  assertEquals((await api.get("/keys?countOnly")).json.count, 3);
  const key = { headers: { "idempotency-key": "k" } };
  const first = await api.call("DELETE", "/keys?all=true", key);
  const second = await api.call("DELETE", "/keys?all=true", key);
  assertEquals([first.json.deletedCount, second.headers.get("pontoon-replayed")], [3, "true"]);
  assertEquals((await api.call("DELETE", "/keys?prefix=a&end=a")).json.deletedCount, 0);
  // If another partition has started deleting, one rejection makes the overall outcome unknown.
  const clear = api.node.clear.bind(api.node);
  api.node.clear = (partition, ...rest) => {
    if (partition !== PARTITION) return clear(partition, ...rest);
    return Promise.resolve({ ok: false, code: "overloaded", outcome: "none", detail: "full" });
  };
  const half = await api.call("DELETE", "/keys?prefix=x");
  assertProblem(half, "timeout");
  assertEquals([half.status, half.json.outcome], [504, "unknown"]);
  api.node.partitions = [PARTITION];
  assertProblem(await api.call("DELETE", "/keys?prefix=x"), "overloaded");
});

Deno.test("a node without memory for more waiters still grants a free lock, to one client", async () => {
  const api = new Api();
  api.ledger.connections.setLimit(2 ** 30);
  api.ledger.connections.count("waiters", 2 ** 30);
  for (let round = 0; round < 2; round++) {
    const acquire = () => post(api, "/lock", { name: "n", wait: 5 });
    const [first, ...others] = await Promise.all([acquire(), acquire(), acquire()]);
    for (const other of [...others, await acquire()]) assertProblem(other, "overloaded");
    assertEquals([first.status, api.node.store.size], [200, 1]);
    const held = { name: "n", token: first.json.token };
    assertEquals((await post(api, "/lock/wait", { ...held, wait: 5 })).json, { front: true });
    await post(api, "/lock/release", held);
  }
  assertEquals(api.ledger.connections.totalBytes, 2 ** 30);
});
