// Tests of when the cluster's feature level rises, and of what is reported while it cannot.

import { assertEquals } from "@std/assert";
import { FeatureLevelManager } from "../../../src/node/cluster/feature_level_manager.ts";
import { createFieldLog, createVirtualTime } from "../job_harness.ts";

/** Creates member a, which supports level 5, in a cluster at level 3. */
function createManager(versions: Record<string, number>, raiseAfterMs = 1000) {
  const { scheduler, clock } = createVirtualTime();
  const { log, listEvents } = createFieldLog();
  const map = { level: 3, members: ["c", "b", "a"].map((name) => ({ nodeId: name, name })) };
  const replica = { isLeader: true };
  const proposed: string[] = [];
  const propose = ({ level, members }: { level: number; members: string[] }) => {
    proposed.push(`${level} of ${members.join("")} at ${scheduler.nowMs}`);
    return new Promise((resolve) => clock.setTimer(700, () => resolve({ ok: true, epoch: 1 })));
  };
  const metaProposals = { propose };
  const manager = new FeatureLevelManager({
    clock,
    log,
    raiseAfterMs,
    nodeId: "a",
    newest: 5,
    topology: { map },
    hosting: { meta: () => ({ replica }) },
    transport: { versionOf: (nodeId: string) => versions[nodeId] },
    metaProposals,
  } as never);
  const tickUntil = async (endMs: number) => {
    while (scheduler.nowMs < endMs) {
      manager.tick();
      await scheduler.runFor(250);
    }
    return proposed.splice(0);
  };
  return { manager, metaProposals, scheduler, map, replica, listEvents, tickUntil };
}

Deno.test("the common level is proposed a delay after the last upgrade, one proposal at a time", async () => {
  const versions = { b: 3, c: 5 };
  const { manager, map, listEvents, tickUntil } = createManager(versions);
  assertEquals(await tickUntil(2250), []);
  versions.b = 4;
  assertEquals([await tickUntil(2750), manager.view().raisesInMs], [[], 750]);
  assertEquals(await tickUntil(4750), ["4 of cba at 3500", "4 of cba at 4500"]);
  assertEquals(listEvents(), ["cluster.level_raised"]);
  map.level = 4;
  assertEquals(await tickUntil(7000), []);
  assertEquals(manager.view(), { level: 4, newest: 5, heldBackBy: [{ name: "b", level: 4 }] });
});

Deno.test("only the meta group's leader raises the level, and only if the delay is finite", async () => {
  const follower = createManager({ b: 5, c: 5 });
  follower.replica.isLeader = false;
  assertEquals([await follower.tickUntil(2000), follower.manager.view().raisesInMs], [[], 0]);
  const { manager, scheduler, tickUntil } = createManager({ b: 5, c: 5 }, Infinity);
  assertEquals(await tickUntil(2000), []);
  assertEquals(manager.view(), { level: 3, newest: 5, heldBackBy: [] });
  assertEquals((await scheduler.settle(manager.raise(1000))).ok, true);
  assertEquals(await tickUntil(0), ["5 of cba at 2000"]);
});

Deno.test("a requested raise names the members that hold the level back", async () => {
  const rows = [
    [{ c: 4 }, "b, which is unreachable; c, which supports only level 4"],
    [{ b: 3, c: 5 }, "b, which supports only level 3"],
  ] as const;
  for (const [versions, names] of rows) {
    const { manager, map, scheduler } = createManager(versions);
    const response = await scheduler.settle(manager.raise(1000));
    assertEquals(response.ok || response.detail, `the feature level is held back by ${names}`);
    map.level = 5;
    assertEquals(manager.view().heldBackBy, []);
  }
});

Deno.test("the upgrade of a member that has left does not delay the raise", async () => {
  const versions = { b: 3, c: 5 };
  const { map, tickUntil } = createManager(versions);
  await tickUntil(2000);
  versions.b = 4;
  await tickUntil(2250);
  map.members.splice(1, 1);
  assertEquals(await tickUntil(2750), ["5 of ca at 2500"]);
});

Deno.test("a member that is unreachable for a while keeps the time of its upgrade", async () => {
  const versions = { b: 5, c: 5 };
  const { manager, tickUntil } = createManager(versions);
  await tickUntil(250);
  delete versions.b;
  assertEquals(await tickUntil(2000), []);
  assertEquals(manager.view(), { level: 3, newest: 5, heldBackBy: [{ name: "b" }] });
  versions.b = 5;
  assertEquals(await tickUntil(2250), ["5 of cba at 2000"]);
});

Deno.test("a requested raise goes as far as all members allow, or confirms the newest level", async () => {
  for (const [level, b] of [[3, 4], [5, 5]]) {
    const { manager, map, scheduler, tickUntil } = createManager({ b, c: 5 });
    map.level = level;
    assertEquals((await scheduler.settle(manager.raise(1000))).ok, true);
    assertEquals(await tickUntil(0), [`${b} of cba at 0`]);
  }
});

Deno.test("a rejected raise is not logged, and the first level needs no proposal", async () => {
  const { manager, metaProposals, listEvents } = createManager({ b: 5, c: 5 });
  metaProposals.propose = () => ({ ok: false, detail: "a member has joined" });
  assertEquals([(await manager.raise(1000)).code, listEvents()], ["conflict", []]);
  const topology = { epoch: 7, map: { level: 1, members: [{ nodeId: "a" }] } };
  const first = new FeatureLevelManager({ nodeId: "a", newest: 1, topology, metaProposals });
  assertEquals(await first.raise(1000), { ok: true, epoch: 7 });
});
