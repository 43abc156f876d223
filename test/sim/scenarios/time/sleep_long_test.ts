// Tests that sleep and downtime count toward TTLs, and that steps do not (invariant: sleep-counts).

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { HOUR_MS, MINUTE_MS, withScene } from "./scene.ts";

/** Asserts a remaining TTL, which each sleep may have left 2 s too long. */
async function assertDeadline(scene, key, endMs, sleepCount = 1) {
  const lateMs = await scene.call("PTTL", key) - (endMs - scene.wallMs);
  assert(lateMs > -100 && lateMs < 100 + 2000 * sleepCount, `${key} is ${lateMs} ms late`);
}

for (const nodes of [1, 5]) {
  Deno.test(`the first request after ${nodes} machines wake finds that their sleep has passed`, () =>
    withScene({ nodes }, async (scene) => {
      const requests = [
        [["GET", "code"], null],
        [["HGET", "hash", "f"], null],
        [["EVAL", "return redis.call('GET', KEYS[1])", 1, "code"], null],
        [["INCR", "code"], 1],
        [["SET", "code", 1, "NX", "EX", 900], "OK"],
      ];
      assert(await scene.tryLock(300));
      for (const node of scene.live) {
        const user = await scene.connect(node);
        for (const [words, expected] of requests) {
          await user.pipeline([["SET", "code", 7, "EX", 900], ["HSET", "hash", "f", 1]]);
          await user.call("EXPIRE", "hash", 900);
          scene.suspend(8 * HOUR_MS);
          assertEquals(await user.call(...words), expected, `${words} at ${node.name}`);
          await scene.run(500);
        }
        assertAlmostEquals(await user.call("TTL", "code"), 900, 1);
      }
      assert(!await scene.tryLock(300), "the sleep has ended a lease");
    }));
}

Deno.test("a delay that starts on waking does not lose the sleep", () =>
  withScene({}, async (scene) => {
    scene.suspend(HOUR_MS);
    const isDue = await scene.delay(3000);
    await scene.run(2700);
    assert(!await isDue());
    await scene.run(400);
    assert(await isDue());
  }));

for (const stepMs of [-HOUR_MS, HOUR_MS]) {
  Deno.test(`sleep and downtime count once after a step of ${stepMs} ms`, () =>
    withScene({}, async (scene) => {
      await scene.moveClocks(stepMs);
      await scene.run(7000);
      const endMs = scene.wallMs + 8 * HOUR_MS;
      await scene.call("SET", "relative", 1, "PX", 8 * HOUR_MS);
      await scene.call("SET", "absolute", 1, "PXAT", endMs);
      for (const isDown of [false, true, true]) {
        if (isDown) scene.live.forEach((node) => node.crash());
        scene.suspend(HOUR_MS);
        if (isDown) await scene.start(scene.cluster.nodes);
        for (const key of ["relative", "absolute"]) await assertDeadline(scene, key, endMs);
      }
    }));
}

Deno.test("a step that comes with a sleep does not count", () =>
  withScene({}, async (scene) => {
    const endMs = scene.wallMs + 2 * MINUTE_MS;
    await scene.call("SET", "lock", 1, "EX", 120);
    scene.suspend(MINUTE_MS);
    await scene.moveClocks(HOUR_MS);
    await assertDeadline(scene, "lock", endMs + HOUR_MS);
  }));

Deno.test("a leader that alone claims a sleep ends nothing early, and writes again", () =>
  withScene({}, async (scene) => {
    const endMs = scene.wallMs + 5000;
    await scene.call("SET", "lock", 1, "PX", 5000);
    scene.leader.suspend(HOUR_MS);
    assertEquals(await scene.call("SET", "lock", 2, "NX"), null);
    await scene.assertLife(["lock"], endMs - scene.wallMs);
  }));

Deno.test("an only replica that wakes without its peers takes writes, which keep their TTLs", () =>
  withScene({}, async (scene) => {
    const { cluster } = scene;
    await cluster.post(scene.leader, "/cluster/replicas", { copies: 1, force: true });
    await scene.run(4000);
    await cluster.waitForMoves(30_000);
    const { leader } = scene;
    const others = cluster.nodes.filter((node) => node !== leader).map(({ name }) => name);
    cluster.network.partition([leader.name], others);
    scene.suspend(HOUR_MS);
    await scene.run(3000);
    const endMs = scene.wallMs + MINUTE_MS;
    assertEquals(await (await scene.connect(leader)).call("SET", "new", 1, "EX", 60), "OK");
    cluster.network.healAll();
    await scene.run(8000);
    await assertDeadline(scene, "new", endMs, 0);
  }));

Deno.test("nodes without the permission take a sleep for a step", () =>
  withScene({}, async (scene) => {
    scene.live.forEach(({ process }) => process.clock.sleptMs = undefined);
    await scene.call("SET", "relative", 1, "EX", 60);
    await scene.call("SET", "absolute", 1, "PXAT", scene.wallMs + MINUTE_MS);
    scene.suspend(HOUR_MS);
    await scene.call("SET", "new", 1, "EX", 60);
    await scene.run(600);
    assertEquals(await scene.call("MGET", "relative", "absolute", "new"), ["1", null, "1"]);
  }));

for (const wrongMs of [0, 8000]) {
  Deno.test(`a step back that a restart reverses after ${wrongMs} ms ends nothing early`, () =>
    withScene({}, async (scene) => {
      const endMs = scene.wallMs + MINUTE_MS;
      await scene.call("SET", "lock", 1, "EX", 60);
      await scene.moveClocks(-HOUR_MS);
      await scene.run(wrongMs);
      scene.live.forEach((node) => node.crash());
      await scene.moveClocks(HOUR_MS);
      await scene.start(scene.cluster.nodes);
      await assertDeadline(scene, "lock", endMs, 0);
    }));
}

Deno.test("while a sleep cannot be logged, only the reads that depend on the time fail", () =>
  withScene({}, async (scene) => {
    const { cluster, leader } = scene;
    await scene.call("SET", "code", 1, "EX", 60);
    for (const node of scene.live) node.slowSyncs(20_000, 20_000);
    scene.suspend(HOUR_MS);
    assertEquals(await scene.call("GET", "first"), "1");
    const responses = [
      await cluster.fetch(leader, "/key/first"),
      await cluster.fetch(leader, "/key/code"),
      await cluster.post(leader, "/queue/time", { name: "q" }),
    ];
    assertEquals(responses.map(({ status }) => status), [200, 503, 503]);
  }));
