// Checks what a client does when its address leads to another cluster.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { PontoonError } from "../../src/client/mod.ts";
import { until } from "../../scripts/support/wait.ts";
import { FakeCluster, problemResponse } from "./fake_cluster.ts";

const BALANCER = "http://balancer:1";
const ADVICE = /http:\/\/balancer:1 now leads to another cluster .*: connect again$/;

function createRestored(): FakeCluster {
  const restored = new FakeCluster();
  const map = restored.map();
  restored.map = () => ({ ...map, clusterId: "restored" });
  restored.entrances.set(BALANCER, 0);
  return restored;
}

function collectWarnings() {
  const warnings = [];
  return { warnings, hooks: { log: (level, text) => level === "warn" && warnings.push(text) } };
}

const LOSSES = {
  "all nodes": (lost) => [0, 1, 2].forEach((node) => lost.down.add(node)),
  "the majority": (lost) => {
    const map = lost.map();
    lost.map = () => ({ ...map, cutOff: true });
    lost.fate = () => problemResponse(503, "no-leader");
  },
};

for (const [name, lose] of Object.entries(LOSSES)) {
  Deno.test(`after the loss of ${name}, errors name the cluster behind the balancer`, async () => {
    const [lost, restored] = [new FakeCluster(), createRestored()];
    lost.entrances.set(BALANCER, 0);
    let behind = lost;
    const fetch = (url, init) => (url.startsWith(BALANCER) ? behind : lost).fetch(url, init);
    const { warnings, hooks } = collectWarnings();
    await using kv = await lost.connect({ fetch, hooks }, [BALANCER]);
    await kv.set("k", 1);
    lose(lost);
    behind = restored;
    const options = { timeoutMs: 300 };
    await until("a warning", 20_000, async () => {
      await kv.get("k", options).catch(() => {});
      return warnings.length > 0;
    });
    for (const call of [() => kv.get("k", options), () => kv.set("k", 2, options)]) {
      const { message, code } = await assertRejects(call, PontoonError);
      assertMatch(message, ADVICE);
      assertEquals(code, "deadline");
    }
    const watch = kv.watch({ key: "k" }, { reconnectTimeoutMs: 100 });
    assertMatch((await assertRejects(() => watch.ready, PontoonError)).message, ADVICE);
    assertEquals(warnings.map((text) => ADVICE.test(text)), [true]);
  });
}

Deno.test("calls succeed at a new cluster that has the members' addresses", async () => {
  let cluster = new FakeCluster();
  const { warnings, hooks } = collectWarnings();
  const fetch = (url, init) => cluster.fetch(url, init);
  await using kv = await cluster.connect({ fetch, hooks }, cluster.urls.slice(0, 1));
  cluster = createRestored();
  await until("a warning", 20_000, async () => {
    let isFirst = true;
    cluster.fate = () => isFirst ? (isFirst = false, "before") : undefined;
    await kv.set("k", 1, { timeoutMs: 20_000 });
    return warnings.length > 0;
  });
  assertEquals([(await kv.get("k")).value, warnings.length], [1, 1]);
});

Deno.test("a foreign cluster at an advertised address behind a tunnel causes no warning", async () => {
  const [own, foreign] = [new FakeCluster(), createRestored()];
  own.entrances.set(BALANCER, 0);
  const fetch = (url, init) => (url.startsWith(BALANCER) ? own : foreign).fetch(url, init);
  const { warnings, hooks } = collectWarnings();
  await using kv = await own.connect({ fetch, hooks }, [BALANCER]);
  await until("the members are probed", 20_000, () => foreign.mapRequests === 3);
  await kv.set("k", 1);
  assertEquals(warnings, []);
});
