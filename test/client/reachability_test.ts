// Checks clients that can reach only some addresses, because of a tunnel or failed members.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../src/client/mod.ts";
import { FakeCluster, problemResponse } from "./fake_cluster.ts";

const TUNNEL = "http://localhost:9";

Deno.test("a client works through one proxy address if the members' addresses are unreachable", async () => {
  const cluster = new FakeCluster();
  cluster.entrances.set(TUNNEL, 1);
  for (const node of [0, 1, 2]) cluster.hidden.add(node);
  await using kv = await cluster.connect({ attemptTimeoutMs: 60_000, timeoutMs: 60_000 }, [TUNNEL]);
  const written = await kv.set("a", "x");
  assert(written.ok);
  assertEquals((await kv.get("a")).value, "x");
  assertEquals((await kv.get("a", { consistency: "stale" })).value, "x");
  const results = await kv.batch([{ op: "put", key: "b", value: 1 }, { op: "get", key: "a" }]);
  assertEquals(results.map(({ op }) => op), ["put", "get"]);
  const keys: unknown[] = [];
  for await (const { key } of kv.list()) keys.push(key);
  assertEquals(keys, ["a", "b"]);
  await using watch = kv.watch({ key: "a" });
  await watch.ready;
  assert(cluster.seen.every(({ node }) => node === 1));
});

Deno.test("a client contacts members directly once a probe has reached them", async () => {
  const cluster = new FakeCluster();
  cluster.entrances.set(TUNNEL, 1);
  await using kv = await cluster.connect({}, [TUNNEL]);
  do await kv.get("a"); while (cluster.seen.at(-1)?.node !== cluster.leader);
});

Deno.test("an admin operation fails over from a node that is down", async () => {
  for (const gone of [0, 1, 2]) {
    const cluster = new FakeCluster();
    cluster.fate = () => Response.json({});
    await using kv = await cluster.connect({}, cluster.urls);
    cluster.down.add(gone);
    for (let i = 0; i < 7; i++) await kv.admin.drain("n2");
    assertEquals(cluster.seen.length, 7);
  }
});

Deno.test("a write that reached no node has outcome none, and the error names an address", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ timeoutMs: 200 });
  for (const node of [0, 1, 2]) cluster.down.add(node);
  const error = await assertRejects(() => kv.set("a", "x"), PontoonError, "did not respond");
  assertEquals([error.code, error.outcome], ["deadline", "none"]);
  assert(
    /http:\/\/n[123]:1 did not respond: connection refused/.test(error.message),
    error.message,
  );
});

Deno.test("a node's no-leader error arrives before the client's deadline", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ timeoutMs: 500 });
  cluster.fate = ({ headers }) =>
    new Promise((resolve) => {
      const waitMs = Number(headers.get("pontoon-timeout-ms"));
      setTimeout(() => resolve(problemResponse(503, "no-leader")), waitMs);
    });
  const error = await assertRejects(() => kv.set("a", "x"), PontoonError, "no-leader (503)");
  assertEquals([error.code, error.outcome], ["deadline", "none"]);
});

Deno.test("the result type of an unconditional write excludes Conflict", async () => {
  await using kv = await new FakeCluster().connect();
  // This compiles only if neither result is a union.
  const { created } = await kv.set("a", "x", { ttlMs: 1000 });
  const { deleted } = await kv.delete("a");
  assertEquals([created, deleted], [true, true]);
  const conditional = await kv.set("a", "x", { ifRevision: 7 });
  assertEquals(conditional.ok ? undefined : conditional.revision, 0);
});
