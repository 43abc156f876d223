// Tests which moves count as stalled, against scripted reports of the partition's leader.

import { assert, assertEquals } from "@std/assert";
import { MoveWatchdog } from "../../../../src/node/cluster/placement/move_watchdog.ts";
import { drainMicrotasks } from "../../../sim/world/clock.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import {
  A,
  changeMap,
  createLevelLog,
  createMap,
  createMove,
  createTopology,
  D,
  E,
} from "../../fake_members.ts";

const DEAD_AFTER_S = 60;
const HOUR_S = 3600;

function createPartitions(beganEpoch) {
  const move = beganEpoch && createMove("d", "c", { beganEpoch });
  return createMap([{ voters: "abc", learners: "d" }, { voters: "abc", move }]);
}

/** Watches a move of partition 1 to node d. `report` returns the leader's report at each second. */
function createWatchdog(report) {
  const clock = new VirtualClock();
  const topology = createTopology(createPartitions(4));
  const fetchReports = () => Promise.resolve(new Map([[A, report(clock.nowMs / 1000)]]));
  const { log } = createLevelLog();
  const deadAfterMs = 1000 * DEAD_AFTER_S;
  const watchdog = new MoveWatchdog({ clock, log, topology, deadAfterMs, fetchReports });
  /** Returns the seconds until the move is cancelled, or undefined if that takes over an hour. */
  const measure = async () => {
    for (let seconds = 0; seconds < HOUR_S; seconds += 5, clock.nowMs += 5000) {
      if (watchdog.check().length > 0) return seconds;
      await drainMicrotasks();
    }
  };
  const startMove = (epoch) =>
    changeMap(topology, { partitions: createPartitions(epoch).partitions });
  return { watchdog, clock, measure, startMove };
}

const lagging = (lag, ...sends) => ({ replicas: [{ partition: 1, behind: { [D]: lag } }], sends });
const sending = (sentBytes, to = D) => ({ partition: 1, to, sentBytes });

Deno.test("a move is left alone while it progresses, however slowly, or waits for others", async () => {
  const reports = {
    "a slow snapshot": (s) => lagging(100 + s, sending(s)),
    "a slow catch-up": (s) => lagging(2 * HOUR_S - s),
    "another transfer": (s) => lagging(100, sending(s, E)),
    "no leader": () => ({ replicas: [{ partition: 1 }], sends: [] }),
  };
  for (const [name, report] of Object.entries(reports)) {
    assertEquals(await createWatchdog(report).measure(), undefined, name);
  }
});

Deno.test("a move is cancelled if it stands still, keeps restarting or loses ground", async () => {
  const reports = {
    "nothing is sent": () => lagging(100),
    "a transfer restarts": (s) => lagging(100, s % 20 < 10 ? sending(s % 20) : sending(s, E)),
    "the writes are faster": (s) => lagging(100 + s),
  };
  for (const [name, report] of Object.entries(reports)) {
    const seconds = await createWatchdog(report).measure();
    assert(seconds >= DEAD_AFTER_S && seconds < 2 * DEAD_AFTER_S, `${name}: ${seconds}`);
  }
});

Deno.test("a move that waits for its group, or whose cancellation does, is reported", async () => {
  const leaderless = createWatchdog(() => ({ replicas: [], sends: [] }));
  await leaderless.measure();
  const hanging = { partition: 1, to: [D], isCancelled: false };
  assertEquals(leaderless.watchdog.listStalledMoves(), [hanging]);
  leaderless.startMove(undefined);
  leaderless.watchdog.check();
  assertEquals(leaderless.watchdog.listStalledMoves(), []);

  const { watchdog, clock, measure } = createWatchdog(() => lagging(100));
  await measure();
  assertEquals(watchdog.listStalledMoves(), [{ ...hanging, isCancelled: true }]);
  clock.nowMs += 1000 * HOUR_S;
  watchdog.check();
  await drainMicrotasks();
  assertEquals(watchdog.listStalledMoves(), [hanging]);
});

Deno.test("a move that has caught up copies nothing, and is reported although writes arrive", async () => {
  const { watchdog, clock, measure } = createWatchdog((s) => lagging(s % 15 === 10 ? 1 : 0));
  for (; clock.nowMs <= 5000; clock.nowMs += 5000) watchdog.check();
  await drainMicrotasks();
  assertEquals(watchdog.listIdleMoves(), [1]);
  assertEquals(await measure(), undefined);
  assertEquals(watchdog.listStalledMoves(), [{ partition: 1, to: [D], isCancelled: false }]);

  const copying = createWatchdog((s) => lagging(2 * HOUR_S - s));
  await copying.measure();
  assertEquals(copying.watchdog.listIdleMoves(), []);
});

Deno.test("a node is avoided for a while after a stall, and gets more time until a move succeeds", async () => {
  const { watchdog, clock, measure, startMove } = createWatchdog(() => lagging(100));
  const first = await measure();
  assertEquals(watchdog.listStalledNodes(), new Set([D]));
  clock.nowMs += 1000 * HOUR_S;
  assertEquals(watchdog.listStalledNodes(), new Set());
  startMove(10);
  assertEquals(await measure(), first + DEAD_AFTER_S);
  startMove(11);
  watchdog.check();
  startMove(12);
  assertEquals(await measure(), first);
});
