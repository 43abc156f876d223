// Tests of when the cluster's feature level rises, and of what is reported while it cannot.

import { assertEquals } from "@std/assert";
import { FeatureLevelManager } from "../../../../src/node/cluster/membership/feature_level_manager.ts";
import { createFieldLog, createVirtualTime } from "../../job_harness.ts";

/** The version of a dead member that has been replaced. */
const REPLACED = 0;

/** Creates member a, which supports level 32, in a cluster at level 30. */
function createManager(versions: Record<string, number>, raiseAfterMs = 1000) {
  const { scheduler, clock } = createVirtualTime();
  const { log, listEvents } = createFieldLog();
  const map = {
    level: 30,
    members: ["c", "b", "a"].map((name) => ({ nodeId: name, name })),
    partitions: [],
  };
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
    newest: 32,
    topology: { map },
    memberHealth: { isReplaced: (nodeId: string) => versions[nodeId] === REPLACED },
    hosting: { meta: () => ({ replica }) },
    transport: { versionOf: (nodeId: string) => versions[nodeId] || undefined },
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

Deno.test("only the meta group's leader raises the level, and only if the delay is finite", async () => {
  const follower = createManager({ b: 32, c: 32 });
  follower.replica.isLeader = false;
  assertEquals([await follower.tickUntil(2000), follower.manager.view().raisesInMs], [[], 0]);
  const { manager, scheduler, tickUntil } = createManager({ b: 32, c: 32 }, Infinity);
  assertEquals(await tickUntil(2000), []);
  assertEquals(manager.view(), { level: 30, newest: 32, heldBackBy: [] });
  assertEquals((await scheduler.settle(manager.raise(1000))).ok, true);
  assertEquals(await tickUntil(0), ["32 of cba at 2000"]);
});

Deno.test("a requested raise names the members that hold the level back", async () => {
  const rows = [
    [{ c: 31 }, "b, which is unreachable; c, which supports only level 31"],
    [{ b: 30, c: 32 }, "b, which supports only level 30"],
  ] as const;
  for (const [versions, names] of rows) {
    const { manager, map, scheduler } = createManager(versions);
    const response = await scheduler.settle(manager.raise(1000));
    assertEquals(response.ok || response.detail, `the feature level is held back by ${names}`);
    map.level = 32;
    assertEquals(manager.view().heldBackBy, []);
  }
});

Deno.test("a requested raise goes as far as all members allow, or confirms the newest level", async () => {
  for (const [level, b] of [[30, 31], [32, 32]]) {
    const { manager, map, scheduler, tickUntil } = createManager({ b, c: 32 });
    map.level = level;
    assertEquals((await scheduler.settle(manager.raise(1000))).ok, true);
    assertEquals(await tickUntil(0), [`${b} of cba at 0`]);
  }
});

Deno.test("an unreachable member holds the level back until it has been replaced", async () => {
  const versions = { b: 32 };
  const { manager, tickUntil } = createManager(versions);
  assertEquals([await tickUntil(2000), manager.view().heldBackBy], [[], [{ name: "c" }]]);
  versions.c = REPLACED;
  assertEquals([await tickUntil(2500), manager.view().heldBackBy], [["32 of cba at 2000"], []]);
});

Deno.test("a cluster below the serving floor rises to it at once, without an unreachable member", async () => {
  const { manager, map, tickUntil } = createManager({ b: 32 }, 3_600_000);
  map.level = 15;
  assertEquals([manager.view().raisesInMs, await tickUntil(500)], [0, ["30 of cba at 0"]]);
});

Deno.test("with an infinite delay, only a request raises a cluster to the serving floor", async () => {
  const { manager, map, scheduler, tickUntil } = createManager({ b: 32 }, Infinity);
  map.level = 15;
  assertEquals(await tickUntil(2000), []);
  assertEquals((await scheduler.settle(manager.raise(1000))).ok, true);
  assertEquals(await tickUntil(0), ["30 of cba at 2000"]);
});
