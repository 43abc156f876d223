// Checks the SDK's routing, retries, deadlines, outcomes and concurrency limit against a fake
// cluster.

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { type CallEvent, PontoonError } from "../../src/client/mod.ts";
import { FakeCluster, Gate, problemResponse, VALUES_BY_PATH } from "./fake_cluster.ts";

Deno.test("calls go directly to the leader", async () => {
  const cluster = new FakeCluster();
  cluster.leader = 2;
  await using kv = await cluster.connect();
  await kv.set("a", "x");
  await kv.get("a");
  assertEquals(cluster.seen.map(({ node }) => node), [2, 2]);
});

Deno.test("a call follows a leader redirect, and later calls go to the new leader", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  cluster.leader = 1;
  assertEquals((await kv.set("a", "x")).ok, true);
  assertEquals((await kv.set("a", "y")).ok, true);
  assertEquals(cluster.seen.map(({ node }) => node), [0, 1, 1]);
});

Deno.test("a redirect with a newer epoch triggers a map refresh", async () => {
  const cluster = new FakeCluster();
  let adopted = () => {};
  const newMap = new Promise<void>((resolve) => adopted = resolve);
  const hooks = { onMap: ({ epoch }: { epoch: number }) => void (epoch === 9 && adopted()) };
  await using kv = await cluster.connect({ hooks }, [cluster.urls[0]]);
  cluster.leader = 1;
  cluster.epoch = 9;
  // Refreshes are rate-limited, so this may take more than one redirect.
  for (let i = 0; i < 20 && cluster.mapRequests < 2; i++) {
    cluster.leader = (cluster.leader + 1) % 3;
    await kv.set("a", "x");
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  await newMap;
});

Deno.test("a write whose response was lost is retried and applied once", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  let lost = 0;
  cluster.fate = ({ method }) => method === "PUT" && lost++ < 2 ? "after" : undefined;
  const result = await kv.set("counter", "1", { ifRevision: 0 });
  // A second execution would conflict, because the key exists by then.
  assertEquals(result, { ok: true, revision: 1, created: true });
  const sessions = cluster.seen.map(({ headers }) => headers.get("pontoon-session"));
  assertEquals(new Set(sessions).size, 1);
  assertEquals(sessions.length, 3);
});

Deno.test("a transaction whose response was lost is applied once", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  let lost = 0;
  cluster.fate = () => lost++ === 0 ? "after" : undefined;
  const result = await kv.atomic().check({ key: "{t}a", revision: 0 }).set("{t}a", 1).commit();
  assertEquals(result, { ok: true, revision: 1, results: [{ key: "{t}a", revision: 1 }] });
});

Deno.test("a call skips a node that is down", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  cluster.down.add(0);
  cluster.leader = 1;
  assertEquals((await kv.set("a", "x")).ok, true);
  assert(cluster.seen.every(({ node }) => node !== 0));
});

Deno.test("a call retries until an election finishes", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  let rejected = 0;
  cluster.fate = () => rejected++ < 5 ? problemResponse(503, "no-leader") : undefined;
  assertEquals((await kv.set("a", "x")).ok, true);
  assertEquals((await kv.get("a")).value, "x");
});

Deno.test("a retry honors the Retry-After of an overloaded node", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const response = problemResponse(503, "overloaded", {}, { "retry-after": "0.2" });
  let rejected = 0;
  cluster.fate = () => rejected++ === 0 ? response : undefined;
  const startedMs = performance.now();
  await kv.set("a", "x");
  assert(performance.now() - startedMs >= 95, "the retry came too early");
});

for (
  const [name, fate, outcome] of [
    ["only rejections", () => problemResponse(503, "unavailable"), "none"],
    [
      "an unknown outcome",
      () => problemResponse(504, "timeout", { outcome: "unknown" }),
      "unknown",
    ],
    ["a lost connection", () => "before" as const, "unknown"],
    [
      "an internal error",
      () => problemResponse(500, "internal", { outcome: "unknown" }),
      "unknown",
    ],
  ] as const
) {
  Deno.test(`a write that keeps getting ${name} fails with outcome ${outcome}`, async () => {
    const cluster = new FakeCluster();
    await using kv = await cluster.connect({ timeoutMs: 150 });
    cluster.fate = fate;
    const error = await assertRejects(() => kv.set("a", "x"), PontoonError);
    assertEquals(error.outcome, outcome);
    assertEquals(error.retryable, true);
    const read = await assertRejects(() => kv.get("a"), PontoonError);
    assertEquals(read.outcome, "none");
  });
}

Deno.test("a write that finds no leader before its deadline reports no-leader and outcome none", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ timeoutMs: 600 });
  // The node waits for a leader for its entire timeout, and the response takes another 60 ms.
  cluster.fate = async ({ headers }) => {
    const lookingMs = Number(headers.get("pontoon-timeout-ms")) + 60;
    await new Promise((resolve) => setTimeout(resolve, lookingMs));
    return problemResponse(503, "no-leader");
  };
  const error = await assertRejects(() => kv.set("a", "x"), PontoonError);
  assertEquals(error.outcome, "none");
  assertStringIncludes(error.message, "no-leader");
});

Deno.test("after a lost response, a rejection keeps the outcome unknown but a success resolves it", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ timeoutMs: 200 });
  let attempts = 0;
  cluster.fate = () => attempts++ === 0 ? "after" : problemResponse(503, "no-leader");
  const error = await assertRejects(() => kv.set("a", "x"), PontoonError);
  assertEquals([error.code, error.outcome], ["deadline", "unknown"]);
  attempts = 0;
  cluster.fate = () => attempts++ === 0 ? "after" : undefined;
  assertEquals((await kv.set("a", "x")).ok, true);
});

Deno.test("a proxy's HTML page counts as a lost response even with status 200", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  let pages = 0;
  cluster.fate = () => pages++ < 1 ? new Response("<html>") : undefined;
  assertEquals(await kv.set("a", "x"), { ok: true, revision: 1, created: true });
  cluster.fate = () => new Response("<html>");
  const error = await assertRejects(() => kv.set("a", "y", { timeoutMs: 100 }), PontoonError);
  assertEquals([error.code, error.outcome], ["deadline", "unknown"]);
});

Deno.test("a deadline error names the node that timed out exactly once", async () => {
  for (const value of VALUES_BY_PATH.values()) {
    const cluster = new FakeCluster(1);
    await using kv = await cluster.connect();
    cluster.hidden.add(0);
    const error = await assertRejects(() => kv.set("a", value, { timeoutMs: 50 }), PontoonError);
    const words = "1 attempt, last error: http://n1:1 did not respond: the attempt timed out";
    assertEquals(error.message, `Deadline exceeded: ${words}`);
  }
});

Deno.test("an invalid request fails without a retry", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  cluster.api.node.valueSizeBytesMax = 10;
  const error = await assertRejects(() => kv.set("a", "x".repeat(11)), PontoonError);
  assertEquals([error.code, error.outcome, error.status], ["value-too-large", "none", 413]);
  assertEquals(error.retryable, false);
  assertEquals(cluster.seen.length, 1);
});

Deno.test("at most maxInFlight requests are in flight", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ maxInFlight: 4 });
  await Promise.all(Array.from({ length: 40 }, (_, i) => kv.set(`k${i}`, "x")));
  assertEquals(cluster.insideMax, 4);
});

Deno.test("a call that times out in the queue has outcome none", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ maxInFlight: 1 });
  const gate = new Gate();
  cluster.fate = () => gate.pass();
  const first = kv.set("a", "x");
  const error = await assertRejects(() => kv.set("b", "x", { timeoutMs: 50 }), PontoonError);
  assertEquals([error.code, error.outcome], ["deadline", "none"]);
  gate.open();
  await first;
});

Deno.test("a call fails over to another node after attemptTimeoutMs", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ attemptTimeoutMs: 30 });
  const gate = new Gate();
  cluster.fate = ({ node }) => {
    if (node !== 0) return undefined;
    cluster.leader = 1;
    return gate.pass();
  };
  assertEquals((await kv.set("a", "x")).ok, true);
  assertEquals(cluster.seen[0].node, 0);
  gate.open();
});

Deno.test("the caller's signal aborts a call in flight", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const gate = new Gate();
  const controller = new AbortController();
  const arrived = new Promise<void>((resolve) => {
    cluster.fate = () => {
      if (cluster.seen.length === 2) resolve();
      return gate.pass();
    };
  });
  const write = kv.set("a", "x", { signal: controller.signal });
  const read = kv.get("a", { signal: controller.signal });
  await arrived;
  controller.abort(new Error("cancelled"));
  const outcomes = (await Promise.allSettled([write, read])).map((result) =>
    result.status === "rejected" ? [result.reason.code, result.reason.outcome] : []
  );
  assertEquals(outcomes, [["aborted", "unknown"], ["aborted", "none"]]);
  gate.open();
});

Deno.test("receive() and leaders() end without an error when aborted during a request", async () => {
  for (const begin of ["receive", "leaders"] as const) {
    const cluster = new FakeCluster();
    await using kv = await cluster.connect();
    const stop = new AbortController();
    const gate = new Gate();
    cluster.fate = ({ target }) => {
      if (!target.startsWith("/keys")) return undefined;
      setTimeout(() => stop.abort());
      return gate.pass();
    };
    const all = begin === "receive"
      ? kv.queue("mail").receive(stop.signal)
      : kv.leaders("cron", stop.signal);
    assertEquals((await all.next()).done, true);
    gate.open();
  }
});

Deno.test("close() waits for calls in flight and rejects new calls", async () => {
  const cluster = new FakeCluster();
  const kv = await cluster.connect();
  const gate = new Gate();
  cluster.fate = () => gate.pass();
  const write = kv.set("a", "x");
  const closed = kv.close();
  assertEquals((await assertRejects(() => kv.get("a"), PontoonError)).code, "closed");
  gate.open();
  assertEquals((await write).ok, true);
  await closed;
});

Deno.test("a stale read sends the highest applied index that the client has seen", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  await kv.set("a", "x");
  await kv.set("a", "y");
  const { value } = await kv.get("a", { consistency: "stale" });
  assertEquals(value, "y");
  const { headers, target } = cluster.seen.at(-1)!;
  assertEquals(headers.get("pontoon-min-applied"), "2");
  assertEquals(headers.get("pontoon-forward"), null);
  assertEquals(target, "/key/a?consistency=stale");
});

Deno.test("batches and lists also raise the minimum index of stale reads", async () => {
  const cluster = new FakeCluster();
  const lastFloor = () => cluster.seen.at(-1)!.headers.get("pontoon-min-applied");
  await using writer = await cluster.connect();
  await using kv = await cluster.connect();
  await kv.batch([{ op: "put", key: "a", value: "x" }]);
  await kv.get("a", { consistency: "stale" });
  assertEquals(lastFloor(), "1");
  await writer.set("a", "y");
  await kv.getMany(["a"]);
  await kv.get("a", { consistency: "stale" });
  assertEquals(lastFloor(), "2");
  await writer.set("a", "z");
  for await (const _ of kv.list({ prefix: "a" }));
  await kv.get("a", { consistency: "stale" });
  assertEquals(lastFloor(), "3");
});

Deno.test("a hedged stale read uses a second replica if the first is slow", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ hedgeAfterMs: 10 });
  await kv.set("a", "x");
  const gate = new Gate();
  let first: number | undefined;
  cluster.fate = ({ node }) => (first ??= node) === node ? gate.pass() : undefined;
  const { value } = await kv.get("a", { consistency: "stale" });
  assertEquals(value, "x");
  assertEquals(new Set(cluster.seen.slice(1).map(({ node }) => node)).size, 2);
  gate.open();
});

Deno.test("a hedged stale read that every replica rejects honors Retry-After and reports the cause", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ hedgeAfterMs: 10 });
  cluster.fate = () => problemResponse(503, "overloaded", {}, { "retry-after": "1" });
  const error = await assertRejects(
    () => kv.get("a", { consistency: "stale", timeoutMs: 300 }),
    PontoonError,
  );
  assertEquals([error.code, error.outcome], ["deadline", "none"]);
  assertEquals((error.cause as PontoonError).code, "overloaded");
  assertEquals(cluster.seen.length, 2, "each of two replicas gets one request");
  cluster.fate = () => undefined;
  await kv.set("a", "x");
  assertEquals(
    cluster.seen.at(-1)!.headers.get("pontoon-forward"),
    "never",
    "the client still knows the leader",
  );
});

Deno.test("a hedged stale read fails over, and later reads avoid the failed replica", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ hedgeAfterMs: 1000 });
  await kv.set("a", "x");
  let first: number | undefined;
  cluster.fate = ({ node }) => {
    if ((first ??= node) === node) return "before";
    return undefined;
  };
  assertEquals((await kv.get("a", { consistency: "stale" })).value, "x");
  assertEquals((await kv.get("a", { consistency: "stale" })).value, "x");
  const reads = cluster.seen.filter(({ target }) => target.includes("stale"));
  assertEquals(reads.filter(({ node }) => node === first).length, 1);
});

Deno.test("hooks report every attempt and every call", async () => {
  const cluster = new FakeCluster();
  const calls: CallEvent[] = [];
  const attempts: string[] = [];
  await using kv = await cluster.connect({
    hooks: {
      onCall: (event) => calls.push(event),
      onAttempt: ({ attempt, status, code }) =>
        attempts.push(`${attempt} ${status} ${code ?? "-"}`),
    },
  });
  let rejected = 0;
  cluster.fate = () => rejected++ === 0 ? problemResponse(503, "no-leader") : undefined;
  await kv.set("a", "x");
  assertEquals(attempts, ["1 503 no-leader", "2 201 -"]);
  assertEquals(calls.map(({ route, attempts, error }) => [route, attempts, error]), [
    ["/key", 2, undefined],
  ]);
});

Deno.test("connect() fails if no node returns a map or its arguments are invalid", async () => {
  const cluster = new FakeCluster();
  for (let i = 0; i < 3; i++) cluster.down.add(i);
  const error = await assertRejects(() => cluster.connect({ timeoutMs: 50 }), PontoonError);
  assertEquals([error.code, error.outcome], ["connection", "none"]);
  await assertRejects(() => cluster.connect({}, ["http://n1:1/?a=b"]), TypeError, "nothing else");
  await assertRejects(() => cluster.connect({}, []), TypeError);
  await assertRejects(() => cluster.connect({ timeoutMs: 0 }), RangeError);
});

Deno.test("connect() needs only one reachable seed", async () => {
  const cluster = new FakeCluster();
  cluster.down.add(0);
  cluster.leader = 1;
  await using kv = await cluster.connect({}, [cluster.urls[0], cluster.urls[2]]);
  assertEquals(kv.members.map(({ name }) => name), ["n1", "n2", "n3"]);
  assertEquals((await kv.set("a", "x")).ok, true);
});

Deno.test("every request carries the current bearer token and uses the seed's scheme", async () => {
  const seen: string[] = [];
  const cluster = new FakeCluster();
  const fetcher = (input: RequestInfo | URL, init?: RequestInit) => {
    seen.push(`${String(input).slice(0, 8)} ${new Headers(init?.headers).get("authorization")}`);
    return cluster.fetch(String(input).replace("https:", "http:"), init);
  };
  let token = "first";
  await using kv = await cluster.connect({ fetch: fetcher, token: () => token }, ["https://n1:1"]);
  token = "second";
  cluster.leader = 1;
  await kv.set("a", "x");
  assertEquals(seen, [
    "https:// Bearer first",
    "https:// Bearer second",
    "https:// Bearer second",
  ]);
  await assertRejects(
    () => cluster.connect({}, ["https://n1:1", "http://n2:1"]),
    TypeError,
    "mix http and https",
  );
});

Deno.test("admin.view() skips nodes that have no cluster map yet", async () => {
  const cluster = new FakeCluster();
  let starting = false;
  const requested: string[] = [];
  const response: typeof fetch = (input, init) => {
    if (starting) requested.push(String(input));
    // The first two nodes that are queried have no map yet.
    if (!starting || requested.length > 2) return cluster.fetch(input, init);
    return Promise.resolve(Response.json({ ...cluster.map(), epoch: 0, members: [], routing: [] }));
  };
  await using kv = await cluster.connect({ fetch: response });
  starting = true;
  assertEquals((await kv.admin.view()).members.length, 3);
  assertEquals(new Set(requested).size, 3, requested.join());
});

Deno.test("onAttempt reports an attempt that is aborted with any reason", async () => {
  for (const [reason, code] of [[new RangeError("no"), "RangeError"], ["cancelled", "cancelled"]]) {
    const cluster = new FakeCluster();
    const events: unknown[] = [];
    const onAttempt = ({ status, code }) => void events.push([status, code]);
    await using kv = await cluster.connect({ hooks: { onAttempt } });
    const stop = new AbortController();
    cluster.fate = () => new Promise(() => queueMicrotask(() => stop.abort(reason)));
    await assertRejects(() => kv.get("k", { signal: stop.signal }), PontoonError);
    assertEquals(events, [[0, code]]);
  }
});
