// Scripted scenes of the SDK's locks behind a gateway, through failovers and through outages
// (invariants: only-waiters-are-removed, holder-ends-first).

import { assert, assertEquals, assertRejects } from "@std/assert";
import { repeat, type SdkCluster, sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../../scenarios/checked_cluster.ts";
import { Gateway, GATEWAY_URL } from "./gateway.ts";

const QUIET = { hooks: { log() {} } };

function createScene({ cluster, fetch, connect }: SdkCluster) {
  const { nodes } = cluster;
  const leader = nodes.find(({ api }) => api.leads(1));
  const follower = nodes.find((node) => node !== leader);
  const gateway = new Gateway(fetch, () => follower.name);
  return {
    nodes,
    leader,
    follower,
    gateway,
    connect: (options = {}) => connect({ ...QUIET, ...options }),
    connectBehind: () => connect({ ...QUIET, fetch: gateway.fetch }, [GATEWAY_URL]),
    fetch,
    async post(path, document, headers = {}) {
      const response = await fetch(`http://${leader.name}:80${path}`, {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify(document),
      });
      return await response.json();
    },
  };
}

function test(name, body: (scene: ReturnType<typeof createScene>) => Promise<void>, options = {}) {
  const shape = { nodes: 3, partitions: 1, ...options };
  Deno.test(name, () => withSdkCluster(shape, (context) => body(createScene(context))));
}

/** Lets the first waiter's poll outlive its grant, and returns the number of holders afterwards. */
async function countHolders({ gateway, connect, connectBehind }, interrupt) {
  const [direct, behind] = [await connect(), await connectBehind()];
  const first = await direct.lock("job");
  const holders = [];
  for (const kv of [behind, direct]) {
    kv.lock("job").then((lock) => holders.push(lock), () => {});
    await sleep(50);
  }
  [...gateway.open].forEach(interrupt);
  await sleep(100);
  await first.release();
  await sleep(1000);
  await Promise.all([direct.close(), behind.close()]);
  return holders.filter(({ signal }) => !signal.aborted).length;
}

for (const how of [502, "reset", "repeat"] as const) {
  test(`a node that notices a gateway's ${how} late does not remove the holder`, async (scene) => {
    // The node misses the release, and then finds the disconnect first.
    const { incarnation } = scene.follower.process;
    const holders = await countHolders(scene, (exchange) => {
      incarnation.pause();
      setTimeout(() => incarnation.resume(), 600);
      scene.gateway.pickNode = () => scene.leader.name;
      how === "repeat" ? exchange.repeat(scene.leader.name) : exchange.cut(how);
    });
    assertEquals(holders, 1);
  });
}

const FAILOVERS = {
  crashes: ({ leader }) => leader.crash(),
  hangs({ leader: { process: { incarnation } } }) {
    incarnation.pause();
    setTimeout(() => incarnation.resume(), 6000);
  },
  "restarts with all others"({ nodes }) {
    for (const node of nodes) node.crash();
    setTimeout(() => nodes.forEach((node) => node.start()), 6000);
  },
};

for (const [what, fail] of Object.entries(FAILOVERS)) {
  test(`waiters keep their order when their node ${what}`, async (scene) => {
    const holder = await (await scene.connect()).lock("job", { ttlMs: 60_000 });
    const [tokens, waiters] = [[], []];
    for (let i = 0; i < 4; i++) {
      // The last outage is longer than the TTL, which runs only while there is a leader.
      const waiting = (await scene.connect()).lock("job", { ttlMs: 5000 });
      waiters.push(waiting.then((lock) => (tokens[i] = lock.token, lock.release())));
      await sleep(30);
    }
    const entries = await Array.fromAsync((await scene.connect()).list({ prefix: "{lock/job}/" }));
    fail(scene);
    await sleep(9000);
    await holder.release();
    await Promise.all(waiters);
    assertEquals(tokens, entries.slice(1).map(({ createRevision }) => createRevision));
  });
}

for (const [timeoutMs, overtakesMax] of [[2000, 2], [700, 3]]) {
  test(`a waiter behind a proxy with a timeout of ${timeoutMs} ms gets its turn`, async (scene) => {
    scene.gateway.timeoutMs = timeoutMs;
    const [direct, behind] = [await scene.connect(), await scene.connectBehind()];
    let turns = 0;
    const compete = async () => {
      await using _lock = await direct.lock("job");
      turns++;
      await sleep(1500);
    };
    await using _first = repeat(compete);
    await using _second = repeat(compete);
    await sleep(100);
    await using _lock = await behind.lock("job", { timeoutMs: 20_000 });
    assert(turns <= overtakesMax, `${turns} others came first`);
  });
}

test("a request that a gateway repeats keeps its place when the first copy is closed", async (scene) => {
  const { token } = await scene.post("/lock", { name: "job" });
  const waiting = scene.gateway.fetch(`${GATEWAY_URL}/lock`, {
    method: "POST",
    headers: { "content-type": "application/json", "idempotency-key": "once" },
    body: JSON.stringify({ name: "job", wait: 5 }),
  });
  await sleep(100);
  for (const exchange of scene.gateway.open) exchange.repeat(scene.leader.name, 100);
  await sleep(300);
  await scene.post("/lock/release", { name: "job", token });
  assertEquals((await waiting).status, 200);
});

test("a head whose renewals always come too late lets others take the lock", async (scene) => {
  const fetch = async (url, init) => {
    const response = await scene.fetch(url, init);
    await sleep(920);
    return response;
  };
  const stop = new AbortController();
  const slow = (await scene.connect({ fetch })).lock("job", { ttlMs: 1000, signal: stop.signal });
  await sleep(100);
  await using _lock = await (await scene.connect()).lock("job", { timeoutMs: 5000 });
  stop.abort();
  await assertRejects(() => slow);
});

test("a waiter whose process dies leaves the queue at once", async (scene) => {
  const kv = await scene.connect();
  await using _held = await kv.lock("job");
  const stop = new AbortController();
  const dying = (await scene.connectBehind()).lock("job", { signal: stop.signal });
  await sleep(100);
  scene.gateway.pickNode = () => "nowhere";
  scene.gateway.cutAll("reset");
  await sleep(50);
  assertEquals(await kv.count({ prefix: "{lock/job}/" }), 1);
  stop.abort();
  await assertRejects(() => dying);
});

test("a lock that was waited for is kept for many TTLs", async ({ connect }) => {
  const first = await (await connect()).lock("job");
  const waiting = (await connect()).lock("job", { ttlMs: 500 });
  await sleep(2500);
  await first.release();
  await using lock = await waiting;
  await sleep(3000);
  assertEquals(lock.signal.aborted, false);
});

test("a holder without a network gives up before the next holder starts", async (scene) => {
  for (const releases of [false, true]) {
    scene.gateway.pickNode = () => scene.leader.name;
    const first = await (await scene.connectBehind()).elect("cron", "a", { ttlMs: 1000 });
    const second = (await scene.connect()).elect("cron", "b");
    await sleep(500);
    scene.gateway.pickNode = () => "nowhere";
    await sleep(400);
    if (releases) first.release();
    await using _next = await second;
    assert(first.signal.aborted);
  }
});

test("a lock lasts for as long as its response says, however slow its write", async (scene) => {
  const { token } = await scene.post("/lock", { name: "renewed", ttl: 2 });
  for (const node of scene.nodes) node.slowSyncs(400, 1000);
  const check = async (path, document) => {
    const { ttlMs } = await scene.post(path, document);
    await sleep(ttlMs - 20);
    assertEquals((await scene.post("/lock", { name: document.name })).code, "locked");
  };
  await Promise.all([
    check("/lock", { name: "taken", ttl: 2 }),
    check("/lock/renew", { name: "renewed", token }),
  ]);
});

test("a replayed renewal succeeds only while the lock is held", async ({ post }) => {
  const { token } = await post("/lock", { name: "job", ttl: 1 });
  const renew = () => post("/lock/renew", { name: "job", token }, { "idempotency-key": "once" });
  await renew();
  await sleep(700);
  await sleep((await renew()).ttlMs - 20);
  assertEquals((await post("/lock/holder", { name: "job" })).token, token);
  await post("/lock", { name: "job", wait: 1 });
  assertEquals((await renew()).code, "no-lease");
});

test("lock(), elect() and leaders() wait through an outage, unless they have a limit", async (scene) => {
  const warnings = [];
  const log = (level, message) => level === "warn" && warnings.push(message);
  const kv = await scene.connect({ timeoutMs: 1000, hooks: { log } });
  for (const node of scene.nodes) node.crash();
  const options = { ttlMs: 1000 };
  const waiting = Promise.all([kv.lock("job", options), kv.elect("cron", "me", options)]);
  const observer = kv.leaders("cron");
  const observed = observer.next();
  await assertRejects(() => kv.lock("other", { timeoutMs: 2000 }), Error, "Deadline");
  await Promise.all([1100, 1200, 2300, 3500, 5000].map(async (afterMs) => {
    const signal = AbortSignal.timeout(afterMs);
    assertEquals((await assertRejects(() => kv.lock("other", { signal }))).code, "aborted");
  }));
  for (const node of scene.nodes) node.start();
  const held = await waiting;
  await sleep(2000);
  assertEquals(held.map(({ signal }) => signal.aborted), [false, false]);
  assertEquals(((await observed).value ?? (await observer.next()).value).value, "me");
  assertEquals(warnings.filter((message) => message.includes('"job"')).length, 1);
  await kv.close();
});
