// Tests of the consistent-cut coordinator: validation, retries and errors.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { failure } from "../../../src/node/api/errors.ts";
import { CutCoordinator, type CutCoordinatorDeps } from "../../../src/node/cuts/consistent_cut.ts";
import { CallLog, createStub, OVERLOADED, peek } from "../doubles.ts";

import type { CutProbe } from "../../../src/node/service.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const ALONE = { topology: { map: { members: [] } }, transport: {} };

/** Creates partitions 1 and 2. `between` runs between the two rounds of each attempt. */
function rig(between: (indexes: Map<number, number>, attempt: number) => void = () => {}) {
  const indexes = new Map([[1, 10], [2, 20]]);
  const probes: CutProbe[] = [];
  let nowMs = 0;
  let attempts = 0;
  const deps: CutCoordinatorDeps = {
    clock: {
      monotonicMs: () => nowMs,
      setTimer: (delayMs, callback) => {
        nowMs += delayMs;
        queueMicrotask(callback);
        return { cancel: () => {} };
      },
    },
    random: { float: () => 0.5 },
    nodeId: "a",
    bootNonce: 1,
    ...ALONE,
    service: {},
    router: {
      read: (_kind, partition, read) => {
        if (read.since !== undefined && probes.at(-1)!.since === undefined) {
          between(indexes, ++attempts);
        }
        probes.push(read);
        const appliedIndex = indexes.get(partition)!;
        const isStill = read.since === undefined || read.since === appliedIndex;
        return Promise.resolve({ ok: true, appliedIndex, timeMs: 5, isStill });
      },
    },
  };
  const find = async (changed: Partial<CutCoordinatorDeps> = {}) => {
    const pinnedViews = new CutCoordinator({ ...deps, ...changed });
    const found = await pinnedViews.find([1, 2], false, { forward: "forward", timeoutMs: 2000 });
    return found.ok ? [...found.partitions].map(([, { appliedIndex }]) => appliedIndex) : found;
  };
  return { probes, find };
}

Deno.test("a cut is retried until no partition changes between the two rounds", async () => {
  const { probes, find } = rig((indexes, attempt) => {
    if (attempt < 3) indexes.set(attempt, 30 + attempt);
  });
  assertEquals(await find(), [31, 32]);
  assertEquals(new Set(probes.map(({ id }) => id)).size, 3, "each attempt has a unique ID");
  const holds = probes.filter(({ since, isTurn }) => since === undefined && !isTurn).map((
    { holdMs },
  ) => holdMs);
  assertEquals(holds, [100, 100, 200, 200, 400, 400]);
});

Deno.test("a cut fails and names the partitions that keep changing", async () => {
  const { find } = rig((indexes) => void indexes.set(2, indexes.get(2)! + 1));
  const found = await find();
  assert(!Array.isArray(found));
  assertEquals([found.code, found.outcome], ["unavailable", "none"]);
  assertStringIncludes(found.detail, "in partition 2");
});

Deno.test("a cut fails immediately without a leader", async () => {
  const { find } = rig();
  const lost = failure("no-leader", "none", "no leader");
  assertEquals(await find({ router: { read: () => Promise.resolve(lost) } }), lost);
});

Deno.test("each failed attempt at a snapshot releases the views that it took", async () => {
  const attempts = new Set<string>();
  const released: string[] = [];
  const pinnedViews = new CutCoordinator({
    clock: { monotonicMs: () => 0, setTimer: (_, callback) => void queueMicrotask(callback) },
    random: { float: () => 0.5 },
    nodeId: "a",
    bootNonce: 1,
    ...ALONE,
    service: {
      releaseSnapshot: (name) => released.push(name),
    },
    router: {
      read: (_kind, partition, { id }) => {
        const isStill = attempts.add(id).size > 2 || partition === 1;
        return Promise.resolve({ ok: true, appliedIndex: 1, timeMs: 5, isStill });
      },
    },
  });
  const found = await pinnedViews.find([1, 2], true, { forward: "forward", timeoutMs: 2000 });
  assertEquals([...released, found.id], [...attempts]);
});

const STILL = { ok: true, appliedIndex: 3, isStill: true };

/** Starts a cut whose probes stay open until the test answers them. */
function startCut({ partitions = [1, 2], timeoutMs = 2000, holders }) {
  const [clock, calls] = [new VirtualClock(), new CallLog()];
  const read = createStub((_, partition, { holdMs, waitMs, joins, since }) => {
    return since === undefined ? [partition, holdMs, waitMs, joins] : [partition, "check"];
  });
  const service = calls.spies("releaseSnapshot");
  const random = { float: () => 0.5 };
  const deps = { clock, random, nodeId: "a", bootNonce: 1, service, router: { read }, ...ALONE };
  const keeps = holders !== undefined;
  const cut = new CutCoordinator(deps).find(partitions, keeps, { timeoutMs }, undefined, holders);
  return { clock, calls, read, cut };
}

Deno.test("a cut queues at its first partition, and then joins the others", async () => {
  const { read, cut, calls } = startCut({ holders: 2 });
  assertEquals(read.open(), [[1, 100, 1500, false]]);
  await read.answer(STILL);
  assertEquals(read.open(), [[1, 100, 100, true], [2, 100, 100, true]]);
  await read.answer(STILL, STILL);
  await read.answer(STILL, STILL);
  assertEquals([(await peek(cut)).id, calls.take()], ["a-1-1-x2", []]);
});

Deno.test("the barrier of a node's first cut outlasts rounds as slow as its turn", async () => {
  const { clock, read } = startCut({});
  const roundMs = 45;
  await clock.advance(roundMs);
  await read.answer(STILL);
  assertEquals(read.open().map(([, holdMs]) => holdMs > 4 * roundMs), [true, true]);
});

Deno.test("a cut of no partitions succeeds without a request", async () => {
  assertEquals((await peek(startCut({ partitions: [] }).cut)).partitions, new Map());
});

Deno.test("a failure in either round ends a cut, lowers its barriers and frees its views", async () => {
  for (const isInFirstRound of [true, false]) {
    const { read, cut, calls } = startCut({ holders: 2 });
    await read.answer(STILL);
    await read.answer(STILL, isInFirstRound ? OVERLOADED : STILL);
    if (isInFirstRound) assertEquals(read.open(), [[1, "check"]]);
    else await read.answer(STILL, OVERLOADED);
    assertEquals([await peek(cut), calls.take()], [OVERLOADED, [["releaseSnapshot", "a-1-1-x2!"]]]);
  }
});

Deno.test("a cut doubles its barrier up to a bound, until a pause would reach its deadline", async () => {
  const { clock, read, cut } = startCut({ timeoutMs: 600 });
  for (const holdMs of [100, 200, 400, 400]) {
    await clock.step();
    assertEquals(read.open().map((probe) => probe[1]), [holdMs]);
    await read.answer({ ...STILL, isStill: false });
    await read.answer(STILL);
  }
  assertEquals([(await peek(cut)).code, clock.nowMs], ["unavailable", 450]);
});
