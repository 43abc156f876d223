// Tests absolute deadlines, due times and leases while all clocks are corrected, machines sleep, or
// partition time lags (invariants: absolute-deadlines, clock-lag, steady-time).

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { HOUR_MS, MINUTE_MS, withScene } from "./scene.ts";

for (const byMs of [-HOUR_MS, HOUR_MS]) {
  Deno.test(`every node converts Unix times both ways after a correction by ${byMs} ms`, () =>
    withScene({ nodes: 5, partitions: 3 }, async (scene) => {
      // The deadline makes one partition follow a jump forward, so that the times differ.
      await scene.call("SET", "{a}old", 1, "PXAT", scene.wallMs + 2 * HOUR_MS);
      for (const key of ["{b}", "{c}"]) await scene.call("SET", key, 1);
      await scene.moveClocks(byMs);
      const atMs = Math.ceil(scene.wallMs / 1000) * 1000 + 3000;
      const keys = [];
      for (const node of scene.live) {
        const user = await scene.connect(node);
        const [a, b, c, d] = ["{a}", "{b}", "{c}", "{d}"].map((tag) => tag + node.name);
        keys.push(a, b, c, d);
        const replies = await user.pipeline([
          ["SET", a, 1, "PXAT", atMs],
          ["PEXPIRETIME", a],
          ["SET", b, 1, "EXAT", atMs / 1000],
          ["EXPIRETIME", b],
        ]);
        assertEquals(replies, ["OK", atMs, "OK", atMs / 1000]);
        const [, , ttlMs, ...rest] = await user.transaction([
          ["RPUSH", c, 1],
          ["PEXPIREAT", c, atMs],
          ["PTTL", c],
          ["PEXPIRETIME", c],
          ["PEXPIRETIME", a],
          ["PEXPIRETIME", b],
        ]);
        assert(Math.abs(ttlMs - (atMs - scene.wallMs)) < 100, `PTTL is ${ttlMs}`);
        assertEquals(rest, [atMs, atMs, atMs]);
        const script =
          "redis.call('SET', KEYS[1], 1) redis.call('GETEX', KEYS[1], 'PXAT', ARGV[1]) " +
          "return redis.call('PEXPIRETIME', KEYS[1])";
        assertEquals(await user.call("EVAL", script, 1, d, atMs), atMs);
      }
      await scene.assertLife(keys, atMs - scene.wallMs);
    }));
}

Deno.test("a correction backwards changes no running TTL or delay, through restarts", () =>
  withScene({}, async (scene) => {
    const endMs = scene.cluster.scheduler.nowMs + 20_000;
    await scene.call("SET", "absolute", 1, "PXAT", scene.wallMs + 20_000);
    await scene.call("SET", "relative", 1, "PX", 20_000);
    const isDue = await scene.delay(19_500);
    await scene.moveClocks(-HOUR_MS);
    for (const { replica } of scene.cluster.replicas()) replica.wantCheckpoint();
    await scene.run(500);
    await scene.restart(8000);
    assert(!await isDue());
    await scene.assertLife(["absolute", "relative"], endMs - scene.cluster.scheduler.nowMs);
    assert(await isDue());
  }));

Deno.test("a key that a past deadline has deleted is created again without it", () =>
  withScene({}, async (scene) => {
    const deletions = ["'EXPIREAT', KEYS[1], 1", "'SET', KEYS[1], 7, 'PXAT', 1"];
    const creations = ["'INCR', KEYS[1]", "'APPEND', KEYS[1], 1", "'RPUSH', KEYS[1], 1"];
    for (const deletion of deletions) {
      for (const creation of creations) {
        await scene.call("SET", "key", 5);
        const script = `redis.call(${deletion}) return redis.call(${creation})`;
        assertEquals(await scene.call("EVAL", script, 1, "key"), 1, script);
        assertEquals(await scene.call("PTTL", "key"), -1, script);
      }
    }
  }));

Deno.test("clocks that are set back and then return end nothing early", () =>
  withScene({}, async (scene) => {
    const atMs = scene.wallMs + 5000;
    await scene.call("SET", "absolute", 1, "PXAT", atMs);
    await scene.moveClocks(-HOUR_MS);
    await scene.moveClocks(HOUR_MS);
    assertEquals(await scene.call("PEXPIRETIME", "absolute"), atMs);
    await scene.assertLife(["absolute"], atMs - scene.wallMs);
  }));

for (const nodes of [1, 3]) {
  Deno.test(`deadlines and due times pass while ${nodes} machines sleep, but a lease does not`, () =>
    withScene({ nodes }, async (scene) => {
      const atMs = scene.wallMs + HOUR_MS + 8000;
      await scene.call("SET", "passed", 1, "PXAT", scene.wallMs + MINUTE_MS);
      await scene.call("SET", "ahead", 1, "PXAT", atMs);
      const isDue = await scene.delay(MINUTE_MS);
      await scene.cluster.settle();
      await scene.moveClocks(HOUR_MS / 2);
      assertEquals([await scene.call("GET", "passed"), await isDue()], [null, true]);
      assert(await scene.tryLock(60));
      await scene.moveClocks(HOUR_MS / 2);
      assert(!await scene.tryLock(60));
      await scene.assertLife(["ahead"], atMs - scene.wallMs);
    }));
}

Deno.test("a jump forward shortens no relative TTL in a partition without absolute deadlines", () =>
  withScene({}, async (scene) => {
    await scene.call("SET", "relative", 1, "PX", 3000);
    await scene.moveClocks(HOUR_MS);
    await scene.call("SET", "absolute", 1, "PXAT", scene.wallMs + 2400);
    await scene.assertLife(["relative", "absolute"], 2390);
  }));

for (const nodes of [1, 5]) {
  Deno.test(`a jump forward on ${nodes} nodes keeps relative TTLs that are mixed with deadlines`, () =>
    withScene({ nodes }, async (scene) => {
      const readQueueOffsetsMs = async () => {
        const offsetsMs = [];
        for (const node of scene.live) {
          offsetsMs.push(await scene.readQueueTimeMs(node) - scene.wallMs);
        }
        return offsetsMs;
      };
      const atMs = scene.wallMs + HOUR_MS + 6000;
      await scene.call("SET", "passed", 1, "PXAT", scene.wallMs + MINUTE_MS);
      await scene.call("SET", "ahead", 1, "PXAT", atMs);
      await scene.call("SET", "lock", 1, "NX", "PX", 3000);
      await scene.call("INCR", "ahead");
      await scene.call("RENAME", "passed", "renamed");
      await scene.moveClocks(HOUR_MS);
      assertEquals(await scene.call("GET", "renamed"), null);
      assertEquals(await scene.call("PEXPIRETIME", "ahead"), atMs);
      for (const offsetMs of await readQueueOffsetsMs()) assertAlmostEquals(offsetMs, 0, 100);
      await scene.assertLife(["lock"], atMs - 3000 - scene.wallMs);
      assertEquals(await scene.call("PEXPIRETIME", "ahead"), atMs);
      for (const offsetMs of await readQueueOffsetsMs()) assertAlmostEquals(offsetMs, 0, 100);
      await scene.assertLife(["ahead"], atMs - scene.wallMs);
    }));
}

for (const ttlMs of [0, HOUR_MS]) {
  Deno.test(`a restart after a jump keeps a delay, with a new TTL of ${ttlMs} ms in a mixed partition`, () =>
    withScene({}, async (scene) => {
      await scene.call("SET", "old", 1, "EX", 60);
      const isDue = await scene.delay(HOUR_MS + 8000);
      const dueMs = scene.wallMs + HOUR_MS + 8000;
      await scene.moveClocks(HOUR_MS);
      if (ttlMs > 0) await scene.call("SET", "new", 1, "PX", ttlMs);
      await scene.restart(1000);
      await scene.run(dueMs - 150 - scene.wallMs);
      assert(!await isDue());
      await scene.run(300);
      assert(await isDue());
    }));
}

Deno.test("a deadline that was set after a jump forward survives the next leader's step", () =>
  withScene({}, async (scene) => {
    await scene.moveClocks(HOUR_MS);
    const atMs = scene.wallMs + 6000;
    await scene.call("SET", "absolute", 1, "PXAT", atMs);
    await scene.restart(1000);
    await scene.assertLife(["absolute"], atMs - scene.wallMs);
  }));

Deno.test("TIME follows the majority's clocks on a node whose clock is wrong", () =>
  withScene({ offsetsMs: [HOUR_MS] }, async (scene) => {
    const [seconds] = await scene.call("TIME");
    assert(Math.abs(seconds * 1000 - scene.wallMs) < 1100);
  }));

/** Restarts the cluster with two nodes, of which the first has the wrong clock. */
function restartTwo(scene, downMs) {
  return scene.restart(downMs, scene.cluster.nodes.slice(0, 2));
}

Deno.test("a message that was delayed during a lag is not due when the third clock returns", () =>
  withScene({ offsetsMs: [-20_000] }, async (scene) => {
    await restartTwo(scene, MINUTE_MS);
    const isDue = await scene.delay(5000);
    await scene.start([scene.cluster.nodes[2]]);
    await scene.run(2000);
    assert(!await isDue());
    await scene.run(3000);
    assert(await isDue());
  }));

Deno.test("a deadline that was set by the slower of two clocks is exact once a third is known", () =>
  withScene({ offsetsMs: [-20_000] }, async (scene) => {
    await restartTwo(scene, MINUTE_MS);
    const atMs = scene.wallMs + 5000;
    await scene.call("SET", "absolute", 1, "PXAT", atMs);
    await scene.start([scene.cluster.nodes[2]]);
    await scene.assertLife(["absolute"], atMs - scene.wallMs);
  }));

for (const offsetMs of [-5000, 5000]) {
  Deno.test(`restarts beside a clock that is off by ${offsetMs} ms do not add up a lag`, () =>
    withScene({ offsetsMs: [offsetMs] }, async (scene) => {
      const endMs = scene.wallMs + 4 * MINUTE_MS;
      await scene.call("SET", "relative", 1, "PX", 4 * MINUTE_MS);
      for (let round = 0; round < 4; round++) {
        await restartTwo(scene, 40_000);
        await scene.call("SET", `session${round}`, 1, "EX", 86_400);
        if (round % 2 === 1) await restartTwo(scene, 15_000);
        await scene.start([scene.cluster.nodes[2]]);
      }
      await scene.call("SET", "absolute", 1, "PXAT", scene.wallMs + 1000);
      await scene.assertLife(["absolute"], 990);
      await scene.assertLife(["relative"], endMs - scene.wallMs, Math.max(0, -offsetMs) + 400);
    }));
}

Deno.test("a slow clock that turns fast during a lag ends no TTL early", () =>
  withScene({ offsetsMs: [-5000] }, async (scene) => {
    await restartTwo(scene, 40_000);
    const endMs = scene.wallMs + 45_000;
    await scene.call("SET", "relative", 1, "PX", 45_000);
    scene.cluster.nodes[0].jumpWall(5000);
    await restartTwo(scene, 40_000);
    await scene.assertLife(["relative"], endMs - scene.wallMs, 5400);
  }));

for (const [ttl, termMs, lateMsMax] of [[40, 18_000, 2 * 5000], [6, 1500, 6000]]) {
  Deno.test(`an idle lock of ${ttl} s ends although its leader changes every ${termMs} ms`, () =>
    withScene({}, async (scene) => {
      const { cluster } = scene;
      const endMs = scene.wallMs + ttl * 1000;
      assert(await scene.tryLock(ttl));
      const isHeld = () => scene.leader.process.running.node.hosting.data(1).data.store.hasLeases;
      for (let changeMs = scene.wallMs + termMs; isHeld(); await scene.run(50)) {
        assert(scene.wallMs < endMs + lateMsMax, "the lock is overdue");
        if (scene.wallMs < changeMs) continue;
        const to = scene.live.find((node) => node !== scene.leader).name;
        await cluster.post(scene.leader, "/cluster/transfer", { partition: 1, to });
        await cluster.until("a leader", 5000, () => scene.leader !== undefined);
        changeMs += termMs;
      }
      assert(scene.wallMs >= endMs, "the lock has ended early");
    }));
}

Deno.test("deadlines are exact once an only replica has made up for its drift while cut off", () =>
  withScene({}, async (scene) => {
    const { cluster } = scene;
    await cluster.post(scene.leader, "/cluster/replicas", { copies: 1, force: true });
    await scene.run(4000);
    await cluster.waitForMoves(30_000);
    const { leader } = scene;
    await scene.call("SET", "running", 1, "PXAT", scene.wallMs + HOUR_MS);
    const endMs = scene.wallMs + 35_000;
    await scene.call("SET", "relative", 1, "PX", 35_000);
    const others = cluster.nodes.filter((node) => node !== leader).map(({ name }) => name);
    cluster.network.partition([leader.name], others);
    leader.setRate(1.1);
    await scene.run(20_000);
    leader.setRate(1);
    cluster.network.healAll();
    while (scene.wallMs < endMs - 3000) {
      await scene.run(200);
      await scene.call("SET", "busy", 1);
    }
    await scene.call("SET", "absolute", 1, "PXAT", endMs);
    await scene.assertLife(["relative", "absolute"], endMs - scene.wallMs);
  }));

for (const byMs of [-HOUR_MS, HOUR_MS]) {
  Deno.test(`streams use Unix times after a step of ${byMs} ms, and a metric shows the offset`, () =>
    withScene({ nodes: 5, partitions: 3 }, async (scene) => {
      const oldMs = parseInt(await scene.call("XADD", "old", "*", "f", 1));
      await scene.moveClocks(byMs);
      const nextMs = parseInt(await scene.call("XADD", "old", "*", "f", 1));
      assertAlmostEquals(nextMs, Math.max(oldMs, scene.wallMs), 100);
      for (const node of scene.live) {
        const user = await scene.connect(node);
        const adds = ["{a}", "{b}", "{c}"].map((tag) => ["XADD", tag + node.name, "*", "f", 1]);
        const ids = [...await user.pipeline(adds), ...await user.transaction(adds)];
        for (const id of ids) assertAlmostEquals(parseInt(id), scene.wallMs, 100);
        const [key, claimedMs] = [adds[0][1], scene.wallMs - MINUTE_MS];
        await user.call("XGROUP", "CREATE", key, "g", 0);
        await user.call("XCLAIM", key, "g", "c", 0, ids[0], "TIME", claimedMs, "FORCE");
        const [[, , idleMs]] = await user.call("XPENDING", key, "g", "-", "+", 1);
        assertAlmostEquals(idleMs, MINUTE_MS, 100);
        assert((await user.call("XINFO", "STREAM", key, "FULL")).flat(9).includes(claimedMs));
      }
      const [{ wallOffsetMs }] = scene.leader.api.stats().partitions;
      assertAlmostEquals(wallOffsetMs, -byMs, 100);
    }));

  Deno.test(`the first stream ID after a sleep and a step of ${byMs} ms includes the sleep`, () =>
    withScene({ nodes: 5 }, async (scene) => {
      await scene.moveClocks(byMs);
      for (const node of scene.live) {
        const user = await scene.connect(node);
        await user.call("XADD", "events", "*", "f", 1);
        await scene.run(500);
        scene.suspend(HOUR_MS);
        const id = await user.call("XADD", "events", "*", "f", 1);
        assertAlmostEquals(parseInt(id), scene.wallMs, 100);
      }
    }));
}

Deno.test("a copy or a rename keeps the kind of its key's expiry, at every node", () =>
  withScene({ nodes: 5, partitions: 3 }, async (scene) => {
    await scene.moveClocks(-MINUTE_MS);
    const atMs = scene.wallMs + 2 * HOUR_MS;
    const copies = { PEXPIREAT: [], PEXPIRE: [] };
    for (const node of scene.live) {
      const user = await scene.connect(node);
      for (const [command, ms] of [["PEXPIREAT", atMs], ["PEXPIRE", 2 * HOUR_MS]]) {
        const [a, near, b, c] = ["{a}", "{a}2", "{b}", "{c}"].map((tag) =>
          tag + command + node.name
        );
        await user.call("SET", a, 1);
        await user.call(command, a, ms);
        for (const key of [near, b]) await user.call("COPY", a, key);
        await user.call("RENAME", a, c);
        copies[command].push(near, b, c);
      }
    }
    await scene.moveClocks(MINUTE_MS + HOUR_MS);
    for (const key of copies.PEXPIREAT) {
      assertAlmostEquals(await scene.call("PEXPIRETIME", key), atMs + MINUTE_MS, 100, key);
    }
    for (const key of copies.PEXPIRE) {
      assertAlmostEquals(await scene.call("TTL", key), 7200, 10, key);
    }
  }));

Deno.test("a follower's stream ID follows a step that no entry shows yet", () =>
  withScene({}, async (scene) => {
    const users = new Map();
    for (const node of scene.live) users.set(node, await scene.connect(node));
    for (const user of users.values()) await user.call("XADD", "events", "*", "f", 1);
    await scene.run(500);
    const followers = scene.live.filter((node) => node !== scene.leader);
    scene.leader.powerCut(true);
    await scene.moveClocks(HOUR_MS);
    await scene.run(3000);
    const follower = followers.find(({ api }) => !api.leads(1));
    const id = await users.get(follower).call("XADD", "events", "*", "f", 1);
    assertAlmostEquals(parseInt(id), scene.wallMs, 500);
  }));

Deno.test("a new leader that makes up a step gives no stream ID from the future", () =>
  withScene({}, async (scene) => {
    await scene.moveClocks(HOUR_MS);
    const user = await scene.connect(scene.live.find((node) => node !== scene.leader));
    await scene.run(11_000);
    scene.leader.crash();
    const id = await user.call("XADD", "events", "*", "f", 1);
    assertAlmostEquals(parseInt(id), scene.wallMs, 5000);
  }));
