// Checks the client's options, its requests and its shutdown against a scripted node.

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { connect } from "../../src/client/client.ts";
import { PontoonError } from "../../src/client/error.ts";
import { FakeCluster } from "./fake_cluster.ts";
import { FakeRuntime, flush } from "./fake_runtime.ts";
import { clusterMap, observe, untilAborted } from "./stubs.ts";

const EMPTY_PAGE = { keys: [], cursor: null, applied: {}, watchCursor: "w", count: 3 };

/** Returns a function that connects to a node whose responses come from `respond`. */
function setUp(respond = () => Response.json({ revision: 7 })) {
  const sent = [];
  const serve = async (request) => {
    sent.push(request);
    const { target, signal } = request;
    return target === "/cluster" ? Response.json(clusterMap()) : await respond(target, signal);
  };
  const fetch = async (url, { method, headers, body, signal }) => {
    const target = url.slice("http://a".length);
    if (target !== "/calls") return await serve({ method, target, headers, body, signal });
    const { calls, session } = JSON.parse(body);
    const answers = calls.map(async ([method, target, timeoutMs, sequence, , body, own], place) => {
      const request = { method, target, timeoutMs, session, sequence, body, signal };
      const response = await serve({ ...request, headers: { ...headers, ...own } });
      return [place, response.status, 0, await response.json()];
    });
    return new Response(`${JSON.stringify({ line: 0, answers: await Promise.all(answers) })}\n`);
  };
  return { sent, open: (options) => connect("http://a", { fetch, ...options }) };
}

const hang = (_, signal) => untilAborted(signal);

Deno.test("the strict of a client applies to each of its methods", async () => {
  await using kv = await new FakeCluster(1).connect({ strict: true });
  const typo = (name: string) => ({ [name]: 1 }) as never;
  const calls: (() => unknown)[] = [
    () => kv.get("k", typo("consistncy")),
    () => kv.getMany(["k"], typo("consistncy")),
    () => kv.count("k", typo("consistncy")),
    () => kv.list("k", typo("revers")),
    () => kv.items("k", typo("pageSiz")).next(),
    () => kv.addItems("k", [], typo("ifRevison")),
    () => kv.set("k", 1, typo("ifRevison")),
    () => kv.delete("k", typo("ifRevison")),
    () => kv.touch("k", 1, typo("ifRevison")),
    () => kv.increment("k", 1, typo("ifRevison")),
    () => kv.txn({}, typo("ifRevision")),
    () => kv.batch([], typo("ifRevision")),
    () => kv.clear("k", typo("limit")),
    () => kv.changes({ key: "k" }, typo("cursor")),
    () => kv.watch({ key: "k" }, typo("cursor")),
    () => kv.cache("k", typo("maxByte")),
    () => kv.lease("k", typo("ttlM")),
    () => kv.tryLock("k", typo("ttlM")),
    () => kv.queue("k", typo("maxAttempt")),
    () => kv.rateLimit("k", typo("windowM")),
    () => kv.admin.view(typo("timeoutM")),
  ];
  for (const call of calls) {
    await assertRejects(async () => await call(), TypeError, "Unknown option", String(call));
  }
  await assertRejects(() => kv.cache({} as never), TypeError, "without a prefix");
  await kv.close();
  await assertRejects(() => kv.cache("k"), PontoonError, "closed");
  assertThrows(() => kv.watch({ key: "k" }), PontoonError, "closed");
});

Deno.test("connect() rejects invalid options without a request", async () => {
  const cases = [
    [{ maxInFlight: 0 }, RangeError, "maxInFlight"],
    [{ attemptTimeoutMs: 0 }, RangeError, "attemptTimeoutMs"],
    [{ timeoutMs: 240_001 }, RangeError, "timeoutMs"],
    [{ timeout: 1 }, TypeError, "timeoutMs"],
    [{ strict: true, tokn: "t" }, TypeError, "token"],
  ];
  for (const [options, type, name] of cases) {
    const { open, sent } = setUp();
    await assertRejects(() => open(options), type, name);
    assertEquals(sent, []);
  }
});

Deno.test("connect() loads the map, which gives the members and the partitions", async () => {
  await using kv = await setUp().open();
  assertEquals([kv.members.map(({ name }) => name), kv.partitionOf("k")], [["a", "b", "c"], 1]);
  assertThrows(() => kv.partitionOf(""), TypeError);
});

Deno.test("a request has the current token, and no such header without one", async () => {
  let count = 0;
  const cases = [
    [undefined, ["none", "none"]],
    ["t", ["Bearer t", "Bearer t"]],
    [() => `t${++count}`, ["Bearer t1", "Bearer t2"]],
  ];
  for (const [token, expected] of cases) {
    using _ = new FakeRuntime();
    const { open, sent } = setUp();
    await using kv = await open({ token });
    await kv.get("k");
    const headers = sent.map((one) =>
      "authorization" in one.headers ? one.headers.authorization : "none"
    );
    assertEquals([headers, sent[1].timeoutMs], [expected, 2500]);
  }
});

Deno.test("a call times out after ten seconds, or after the client's timeout", async () => {
  for (const [timeoutMs, endMs] of [[undefined, 10_000], [300, 300]]) {
    using runtime = new FakeRuntime();
    await using kv = await setUp(hang).open({ timeoutMs, attemptTimeoutMs: 20_000 });
    const call = observe(kv.get("k"));
    runtime.nowMs = endMs - 1;
    await runtime.advanceTo(endMs - 1);
    const wasDone = call.isDone;
    await runtime.advanceTo(endMs);
    assertEquals([wasDone, call.error.code], [false, "deadline"]);
  }
});

Deno.test("getMany() throws if one of its reads fails", async () => {
  const forbidden = () => Response.json({ code: "forbidden", outcome: "none" }, { status: 403 });
  await using kv = await setUp((target) => target === "/key/b" ? forbidden() : Response.json({}))
    .open();
  await assertRejects(() => kv.getMany(["a", "b"]), PontoonError, "forbidden");
});

Deno.test("a misspelled option is rejected by default", async () => {
  const { open } = setUp(() => Response.json(EMPTY_PAGE));
  await assertRejects(() => open({ tokn: 1 }), TypeError, "it is called token");
  await using kv = await open();
  await assertRejects(() => kv.count("p", { consistncy: 1 }), TypeError, "it is called");
});

Deno.test("a strict client also checks its builders, selectors, locks and transactions", async () => {
  await using kv = await setUp().open({ strict: true });
  const calls = [
    () => kv.atomic().delete("k", { ifRevison: 1 }),
    () => kv.list({ end: "b", strat: "a" }),
    () => kv.cache({ prefix: "p", start: "a" }),
    () => kv.lock("l", { ttlM: 1 }),
    () => kv.elect("l", 1, { ttlM: 1 }),
    () => kv.transact(() => {}, { ttlMs: 1 }),
  ];
  for (const call of calls) {
    await assertRejects(async () => await call(), TypeError, "Unknown option", String(call));
  }
});

Deno.test("a cache serves only stale reads, and only until it is closed", async () => {
  using _ = new FakeRuntime();
  const end = 'event: end\nid: w\ndata: {"applied":{"1":1}}\n\n';
  const { open, sent } = setUp((target) =>
    target.startsWith("/watch") ? new Response(end) : Response.json(EMPTY_PAGE)
  );
  await using kv = await open();
  const cache = await kv.cache("p");
  const isRemote = async (consistency) => {
    sent.length = 0;
    await kv.get("p", { consistency });
    return sent.length > 0;
  };
  assertEquals([await isRemote("stale"), await isRemote("linearizable")], [false, true]);
  await cache.close();
  assertEquals(await isRemote("stale"), true);
});

Deno.test("close() ends watches and caches, waits for calls and leaves no timer", async () => {
  using runtime = new FakeRuntime();
  const held = Promise.withResolvers();
  const { open } = setUp((target, signal) => {
    if (target.includes("until=now")) {
      return new Response('event: end\nid: w\ndata: {"applied":{"1":1}}\n\n');
    }
    if (target.startsWith("/keys")) return Response.json(EMPTY_PAGE);
    return target.startsWith("/watch") ? untilAborted(signal) : held.promise;
  });
  const kv = await open();
  await kv.cache("p");
  const event = observe(kv.watch({ key: "k" }).next());
  const write = observe(kv.set("k", "v"));
  const closing = observe(kv[Symbol.asyncDispose]());
  assert(kv.close() === kv.close());
  await assertRejects(() => kv.get("k"), PontoonError, "closed");
  await flush();
  assertEquals([event.value?.done, closing.isDone], [true, false]);
  held.resolve(Response.json({ revision: 7 }));
  await flush();
  assertEquals([write.value?.revision, closing.isDone, runtime.timers], [7, true, []]);
});

Deno.test("maxInFlight does not apply where I/O belongs to a request", async () => {
  for (const [isScoped, expected] of [[false, 1], [true, 2]]) {
    using runtime = new FakeRuntime();
    if (isScoped) runtime.scopeToRequests();
    const { open, sent } = setUp(hang);
    const kv = await open({ maxInFlight: 1 });
    for (const key of "ab") kv.get(key);
    await flush();
    assertEquals(sent.slice(1).length, expected);
  }
});

Deno.test("outside a request, the first call loads the map and chooses the session", async () => {
  using runtime = new FakeRuntime();
  runtime.scopeToRequests();
  const allow = runtime.forbidRandomValues();
  const { open, sent } = setUp();
  await using kv = await open();
  assertEquals(sent, []);
  allow();
  await kv.set("k", "v");
  assertEquals(sent.map(({ target }) => target), ["/cluster", "/key/k"]);
  assertMatch(`${sent[1].session} ${sent[1].sequence}`, /^[\da-f]{32} 1$/);
});
