// Tests the SDK's rules for choosing a node and for leaving a silent one, in virtual time.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../../src/client/mod.ts";
import { repeat, sleep, withSdkCluster } from "../../drivers/sdk_cluster.ts";
import { createSiteFetch } from "../../world/fetch.ts";

const THREE = { nodes: 3, partitions: 4 };
const REGIONS = { ...THREE, zones: ["us", "eu", "asia"] };
const KEYS = Array.from({ length: 8 }, (_, i) => `k${i}`);
const STALE = { consistency: "stale" };
/** Time after a failover by which calls must have resumed. */
const RESUME_MS = 500;

const isProbe = (path) => path === "/cluster" || path === "/health/live";

/** Runs a program whose requests cross the simulated network, so that a dead machine is silent. */
function withScene(options, program) {
  return withSdkCluster(options, async ({ cluster, connect }) => {
    const { network, nodes, scheduler } = cluster;
    const process = scheduler.running;
    const send = createSiteFetch(network, process, nodes);
    const paths = [];
    const attempts = [];
    const fetch = (url, init) => (paths.push(new URL(url).pathname), send(url, init));
    const hooks = { onAttempt: (attempt) => attempts.push(attempt) };
    await sleep(5000);
    await program({
      ...{ cluster, network, nodes, process, fetch, paths, attempts },
      connect: (more, urls) => connect({ fetch, hooks, ...more }, urls),
      countRetries: () => attempts.filter(({ attempt }) => attempt > 1).length,
      findLeader() {
        const counts = cluster.leaderCounts();
        return nodes.reduce((a, b) => (counts[b.name] ?? 0) > (counts[a.name] ?? 0) ? b : a);
      },
      /** Cuts a node's power, and returns the time at which all partitions have leaders again. */
      async failOver(node) {
        node.powerCut(true);
        const count = () => Object.values(cluster.leaderCounts()).reduce((a, b) => a + b);
        do await sleep(10); while (count() < options.partitions);
        return performance.now();
      },
    });
  });
}

/** Runs a program at `site`, with a voter in each of three regions and the leaders in the US. */
function withRegions(site, program) {
  return withScene(REGIONS, async (scene) => {
    const { geography } = scene.network;
    await using kv = await scene.connect();
    for (let id = 1; id <= REGIONS.partitions; id++) await kv.admin.preferZone(id, "us");
    REGIONS.zones.forEach((zone, i) => geography.place(`n${i}`, zone));
    geography.place(scene.process.name, site);
    geography.setRoundTrip("us", "eu", 70);
    geography.setRoundTrip("us", "asia", 140);
    geography.setRoundTrip("eu", "asia", 200);
    await sleep(5000);
    await program(scene);
  });
}

/** Makes `count` calls in turn, and returns the nodes of their attempts. */
async function listHosts({ attempts }, count, call) {
  attempts.length = 0;
  for (let i = 0; i < count; i++, await sleep(20)) await call(KEYS[i % KEYS.length]);
  const reads = attempts.filter(({ method }) => method === "GET");
  return [...new Set(reads.map(({ url }) => new URL(url).hostname))].sort();
}

/** Returns the time at which a call ends. */
const finish = (call) => call.then(() => performance.now());

function assertResumed(endsMs, failoverMs) {
  for (const [name, endMs] of Object.entries(endsMs)) {
    assert(endMs < failoverMs + RESUME_MS, `${name} resumed after ${endMs - failoverMs} ms`);
  }
}

async function awaitAll(calls) {
  const entries = Object.entries(calls).map(async ([name, call]) => [name, await finish(call)]);
  return Object.fromEntries(await Promise.all(entries));
}

Deno.test("stale reads stay beside the leader although its writes wait for another region", () =>
  withRegions("us", async (scene) => {
    await using kv = await scene.connect();
    const step = async (key) => (await kv.set(key, 1), await kv.get(key, STALE));
    assertEquals(await listHosts(scene, 200, step), ["n0"]);
  }));

Deno.test("reads use the local voter while it keeps up, and return when it has recovered", () =>
  withRegions("eu", async (scene) => {
    let delayMs = 0;
    const fetch = async (url, init) => {
      if (url.includes("//n1")) await sleep(delayMs);
      return await scene.fetch(url, init);
    };
    await using kv = await scene.connect({ fetch });
    const settle = async (options, count) => {
      await listHosts(scene, count, (key) => kv.get(key, options));
      return await listHosts(scene, 10, (key) => kv.get(key, options));
    };
    assertEquals([await settle({}, 5), await settle(STALE, 0)], [["n1"], ["n1"]]);
    scene.network.slow("n0", "n1", 400);
    assertEquals([await settle({}, 20), await settle(STALE, 0)], [["n0"], ["n1"]]);
    scene.network.healAll();
    assertEquals(await settle({}, 40), ["n1"]);
    delayMs = 250;
    assertEquals(await settle(STALE, 10), ["n0"]);
    delayMs = 0;
    assertEquals(await settle(STALE, 40), ["n1"]);
  }));

Deno.test("a slow first response does not exclude the local node", () =>
  withRegions("eu", async (scene) => {
    let isCold = true;
    const fetch = async (url, init) => {
      if (url.includes("//n1") && isCold) await sleep((isCold = false, 120));
      return await scene.fetch(url, init);
    };
    await using kv = await scene.connect({ fetch });
    await listHosts(scene, 30, (key) => kv.get(key, STALE));
    assertEquals(await listHosts(scene, 10, (key) => kv.get(key, STALE)), ["n1"]);
  }));

for (const options of [THREE, { nodes: 5, partitions: 8, gathersLeaders: false }]) {
  Deno.test(`every kind of call resumes after a failover among ${options.nodes} nodes`, () =>
    withScene(options, async ({ connect, failOver, findLeader }) => {
      const leader = findLeader();
      const each = (call) => Promise.all(KEYS.map(call));
      const kinds = {
        get: (kv) => each((key) => kv.get(key)),
        stale: (kv) => each((key) => kv.get(key, STALE)),
        increment: (kv) => each((key) => kv.increment(`count/${key}`)),
        large: (kv) => each((key) => kv.set(`large/${key}`, "x".repeat(70_000))),
        list: (kv) => Array.fromAsync(kv.list({ prefix: "k" })),
        transact: (kv) => kv.transact(async (tx) => tx.set("t", (await tx.get("t") ?? 0) + 1)),
      };
      // Each kind has its own client, which must notice the failure independently.
      const clients = await Promise.all(Object.keys(kinds).map(() => connect()));
      const run = () =>
        Object.fromEntries(
          Object.entries(kinds).map(([name, call], i) => [name, call(clients[i])]),
        );
      await awaitAll(run());
      const failover = failOver(leader);
      const ends = awaitAll({ ...run(), newcomer: connect().then(kinds.get) });
      assertResumed(await ends, await failover);
      const counts = await each((key) => clients[0].get(`count/${key}`));
      assertEquals(counts.map(({ value }) => value), KEYS.map(() => "2"));
    }));
}

Deno.test("calls resume after a failover behind a load balancer that still uses the dead node", () =>
  withScene(THREE, async ({ connect, failOver, fetch, findLeader }) => {
    let turn = 0;
    const balance = (url, init) =>
      url.includes("//balancer")
        ? fetch(url.replace("balancer", `n${turn++ % 3}`), init)
        : Promise.reject(new TypeError("client error (Connect): connection refused"));
    await using kv = await connect({ fetch: balance }, ["http://balancer:80"]);
    const leader = findLeader();
    const failover = failOver(leader);
    turn = Number(leader.name[1]);
    // A poll and a retry may each meet the dead node again.
    assertResumed(await awaitAll({ increment: kv.increment("count") }), await failover + RESUME_MS);
    assertEquals((await kv.get("count")).value, "1");
  }));

Deno.test("a write that left its node applies once, or fails with the outcome unknown", () =>
  withScene(THREE, async ({ connect, failOver, fetch, findLeader, network, process }) => {
    const leader = findLeader();
    const denial = { code: "forbidden", outcome: "none", retryable: false };
    const deny = (url, init) =>
      url.includes(leader.name) || isProbe(new URL(url).pathname)
        ? fetch(url, init)
        : Promise.resolve(Response.json(denial, { status: 403 }));
    await using kv = await connect();
    await using denied = await connect({ fetch: deny });
    network.link(process.name, leader.name).backwardBlocked = true;
    const applied = kv.increment("a");
    const failed = assertRejects(() => denied.increment("b"), PontoonError);
    await sleep(100);
    const failover = failOver(leader);
    assertResumed(await awaitAll({ applied, failed }), await failover);
    assertEquals([(await kv.get("a")).value, (await kv.get("b")).value], ["1", "1"]);
    assertEquals((await failed).outcome, "unknown");
  }));

Deno.test("gets leave a follower that has lost its leader but still serves stale reads", () =>
  withScene(THREE, async ({ connect, findLeader, network, nodes }) => {
    await using kv = await connect();
    let longestMs = 0;
    await using _pages = repeat(async () => {
      const startedMs = performance.now();
      await Promise.all([...KEYS, ...KEYS, ...KEYS, ...KEYS].map((key) => kv.get(key)));
      longestMs = Math.max(longestMs, performance.now() - startedMs);
      await sleep(100);
    });
    await using _stale = repeat(() => Promise.all([kv.get("k0", STALE), sleep(50)]));
    await sleep(1000);
    const leader = findLeader();
    const [follower] = nodes.filter((node) => node !== leader);
    network.partition([follower.name], nodes.filter((n) => n !== follower).map((n) => n.name));
    await sleep(4000);
    assert(longestMs < 700, `a page took ${longestMs} ms`);
  }));

Deno.test("waiting calls send no probes, and leave a node that has died", () =>
  withScene(THREE, async ({ connect, countRetries, failOver, findLeader, paths }) => {
    const leader = findLeader();
    const [holder, waiter] = [await connect(), await connect()];
    const lock = await holder.lock("job", { ttlMs: 60_000 });
    const waiting = waiter.lock("job", { ttlMs: 60_000, timeoutMs: 60_000 });
    await using watch = waiter.watch({ key: "k" });
    await watch.ready;
    await sleep(500);
    paths.length = 0;
    await sleep(4000);
    assertEquals([paths.filter(isProbe), countRetries()], [[], 0]);
    const diedMs = performance.now();
    await failOver(leader);
    await Promise.all([lock.release(), holder.set("k", 1)]);
    const ends = await awaitAll({ waiting, event: watch.next() });
    assertResumed(ends, diedMs + 2000);
  }));

Deno.test("a watch leaves a node whose heartbeats have stopped", () =>
  withScene(THREE, async ({ connect, fetch, network, process }) => {
    let host;
    const note = (url, init) => {
      if (url.includes("/watch")) host = new URL(url).hostname;
      return fetch(url, init);
    };
    await using kv = await connect({ fetch: note });
    await using watch = kv.watch({ key: "k" });
    await watch.ready;
    await kv.set("k", 0);
    await watch.next();
    const written = kv.set("k", 1);
    network.link(process.name, host).backwardBlocked = true;
    const heartbeatDueMs = performance.now() + 1000;
    assertResumed(await awaitAll({ event: watch.next() }), heartbeatDueMs + 100);
    await written;
  }));

Deno.test("no call is repeated for a pause of the client, the leader or its disk", () =>
  withScene(THREE, async (scene) => {
    const { cluster, connect, countRetries, findLeader, paths, process } = scene;
    await using kv = await connect();
    const pause = (incarnation, durationMs) => {
      cluster.scheduler.schedule(durationMs, () => incarnation.resume());
      incarnation.pause();
    };
    const faults = [
      [() => pause(process, 1500), [{}, STALE]],
      [() => pause(findLeader().process.incarnation, 450), [{}]],
      [() => findLeader().slowSyncs(700, 100), [{}, STALE]],
    ];
    for (const [inject, reads] of faults) {
      const calls = [kv.set("k", 1), ...reads.map((options) => kv.get("k", options))];
      inject();
      await Promise.all(calls);
      assertEquals(countRetries(), 0, `${inject}`);
      await sleep(3000);
    }
    paths.length = 0;
    await sleep(60_000);
    assertEquals(paths, []);
  }));

Deno.test("while a node reports overload, calls neither probe nor leave", () =>
  withScene(THREE, async ({ connect, countRetries, fetch, paths }) => {
    let delayMs = 0;
    const overloaded = async (url, init) => {
      if (url.includes("//n1")) await sleep(delayMs);
      const response = await fetch(url, init);
      if (!url.endsWith("/calls")) return response;
      const text = await response.text();
      return new Response(text.replaceAll('"answers":', '"overloaded":true,"answers":'));
    };
    await using kv = await connect({ fetch: overloaded });
    const readPage = () => Promise.all([...KEYS, ...KEYS, ...KEYS, ...KEYS].map((k) => kv.get(k)));
    for (let i = 0; i < 10; i++, await sleep(20)) await readPage();
    [delayMs, paths.length] = [1500, 0];
    const startedMs = performance.now();
    await readPage();
    assert(performance.now() - startedMs >= delayMs);
    assertEquals([paths.filter(isProbe), countRetries()], [[], 0]);
  }));

Deno.test("reads leave a node that keeps pausing only at its first pause", () =>
  withScene(THREE, async ({ attempts, connect, countRetries, fetch }) => {
    const host = "http://n1";
    let delayMs = 0;
    const pausing = async (url, init) => {
      if (url.startsWith(host)) await sleep(delayMs);
      return await fetch(url, init);
    };
    await using kv = await connect({ fetch: pausing });
    const readPage = () => Promise.all([...KEYS, ...KEYS, ...KEYS, ...KEYS].map((k) => kv.get(k)));
    const retries = [];
    for (let pause = 0; pause < 2; pause++) {
      attempts.length = 0;
      while (!attempts.some(({ url }) => url.startsWith(host))) await sleep(50).then(readPage);
      [delayMs, attempts.length] = [900, 0];
      await readPage();
      assert(attempts.some(({ url }) => url.startsWith(host)));
      retries.push(countRetries());
      delayMs = 0;
    }
    assert(retries[0] > 0 && retries[1] === 0, `${retries}`);
  }));

Deno.test("maps and probes leave a narrow link to the calls, also after it was cut", () =>
  withScene({ nodes: 3, partitions: 8 }, async ({ connect, network: { geography }, process }) => {
    geography.place(process.name, "shop");
    geography.setRoundTrip("home", "shop", 40);
    const { down, up } = geography.limit("shop", 256_000 / 8);
    await using stack = new AsyncDisposableStack();
    let count = 0;
    for (let i = 0; i < 3; i++, await sleep(1000)) {
      const kv = stack.use(await connect());
      const step = (key) => kv.set(key, 1).then(() => count++).then(() => sleep(200));
      for (const key of KEYS.slice(0, 4)) stack.use(repeat(() => step(key)));
    }
    // An empty link would carry 490 calls in these 10 s.
    const assertServed = async () => {
      count = 0;
      await sleep(10_000);
      assert(count > 200, `${count} calls were served`);
    };
    await assertServed();
    for (const isCut of [true, false]) {
      for (const direction of [down, up]) direction.setCut(isCut);
      await sleep(4000);
    }
    await assertServed();
  }));
