// Tests that the SDK refuses a node by its release, and never by its cluster's level.

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { PontoonError } from "../../src/client/mod.ts";
import { FakeCluster } from "./fake_cluster.ts";

Deno.test("connect() names the release of a node that is too old, and the way on", async () => {
  const cluster = Object.assign(new FakeCluster(), { version: "0.8.0" });
  const error = await assertRejects(() => cluster.connect({ timeoutMs: 60_000 }), PontoonError);
  assertStringIncludes(error.message, "runs Pontoon 0.8.0, and this client needs 0.9.0 or later");
  assertEquals([error.outcome, error.retryable, cluster.seen], ["none", false, []]);
});

Deno.test("the SDK works with 0.9.0 and later, whatever the level", async () => {
  for (const version of ["0.9.0", "0.10.0", "1.0.0"]) {
    const cluster = Object.assign(new FakeCluster(), { version });
    const map = { ...cluster.map(), featureLevel: { level: 1 } };
    cluster.map = () => map;
    await using kv = await cluster.connect();
    assertEquals((await kv.get("absent")).revision, 0);
  }
});
