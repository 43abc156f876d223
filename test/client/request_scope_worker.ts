// Runs the checks of `request_scope_test.ts` in a worker, whose globals they may change. It posts
// the first failure, or null.

import { assert, assertEquals } from "@std/assert";
import { SeenIndexes } from "../../src/client/calls/seen_indexes.ts";
import { PrefixCache } from "../../src/client/cache/prefix_cache.ts";
import { AgeClock } from "../../src/client/cache/cache_state.ts";
import { CacheRegistry } from "../../src/client/cache/registry.ts";
import { CallBatcher } from "../../src/client/calls/batcher.ts";
import { DeadlineTimer } from "../../src/client/calls/deadline_timer.ts";
import { canStream } from "../../src/client/calls/duplex_post.ts";
import { MapRefresher } from "../../src/client/calls/map_refresher.ts";
import { isOutsideRequest } from "../../src/client/calls/request_scope.ts";
import { ConflictQueue } from "../../src/client/transact/conflict_queue.ts";
import { OpenWatches } from "../../src/client/watches/open_watches.ts";
import { WatchStreams } from "../../src/client/watches/watch_streams.ts";
import { callResponse, clusterMap, ManualTimer, observe, routed } from "./stubs.ts";

let nowMs = 0;
const timers: (() => void)[] = [];
Object.assign(globalThis, {
  WebSocketPair: {},
  setTimeout: (ring: () => void) => timers.push(ring),
});
performance.now = () => nowMs;

/** Sets the clock and fires every pending timer. */
function advanceTo(atMs: number): void {
  nowMs = atMs;
  for (const ring of timers.splice(0)) ring();
}

async function runMicrotasks(): Promise<void> {
  for (let i = 0; i < 100; i++) await undefined;
}

function checkDeadlines(): void {
  const timer = new DeadlineTimer();
  const rung: number[] = [];
  const [, cancelled] = [10, 20, 30].map((atMs) => timer.set(atMs, () => rung.push(atMs)));
  timer.cancel(cancelled);
  assertEquals(timers.length, 3, "each deadline has its own timer");
  advanceTo(10);
  assertEquals(rung, [10]);
  advanceTo(30);
  assertEquals([rung, timers.length], [[10, 30], 0]);
}

function checkWatches(): void {
  const watches = new OpenWatches(1);
  const tryOpen = () => {
    try {
      return watches.open((close) => ({ close }));
    } catch {
      return undefined;
    }
  };
  assert(tryOpen());
  advanceTo(nowMs + 5000);
  assert(!tryOpen(), "a watch whose heartbeat runs stays open");
  timers.length = 0;
  advanceTo(nowMs + 3001);
  const watch = tryOpen();
  assert(watch, "a watch whose request has ended does not count");
  watch.close();
  advanceTo(nowMs);
  assertEquals(timers.length, 0);
}

async function checkNothingIsShared(): Promise<void> {
  const deadlines = new ManualTimer();
  const { pool, routing } = routed();
  const node = pool.at("http://a");
  const sent: string[] = [];
  const fetch = (url: unknown) => {
    sent.push(String(url));
    return new Promise<Response>(() => {});
  };
  const refresher = new MapRefresher({ pool, routing, deadlines, fetch, hooks: {} });
  const streams = new WatchStreams(fetch, deadlines);
  const batcher = new CallBatcher(
    { deadlines, batchTransport: { send: fetch }, onDelay() {} } as never,
    {
      id: "",
    },
  );
  for (let i = 0; i < 2; i++) {
    refresher.refresh();
    streams.events(node, "key=k", undefined, new AbortController().signal).next();
    for (const text of "12") batcher.send({ call: { request: {} }, node } as never, text);
    await runMicrotasks();
    assertEquals(sent.splice(0), ["http://a/cluster", "http://a/watch?key=k", "http://a"]);
  }
  const queue = new ConflictQueue(deadlines);
  const accesses = { reads: new Set(["k"]), writes: ["k"], ranges: [] };
  queue.join(accesses, 0);
  assertEquals([queue.isContended(accesses), canStream()], [false, false]);
}

async function checkRefreshInterval(): Promise<void> {
  let count = 0;
  const fetch = () => {
    count++;
    return Promise.resolve(Response.json(clusterMap()));
  };
  const refresher = new MapRefresher({
    ...routed(),
    seen: new SeenIndexes(routed().routing),
    deadlines: new ManualTimer(),
    fetch,
    hooks: {},
  });
  await refresher.refresh();
  refresher.touch((nowMs += 99) + 5000);
  refresher.touch((nowMs += 1) + 4900);
  assertEquals(count, 1);
  refresher.touch(nowMs + 4901);
  assertEquals(count, 2);
}

async function checkCache(): Promise<void> {
  let polls = 0;
  const call = ({ route }: { route: string }) => {
    if (route === "/keys") return callResponse({ keys: [], cursor: null, applied: {} });
    polls++;
    return callResponse('event: end\nid: 1\ndata: {"applied":{"1":1}}\n\n');
  };
  const { routing } = routed();
  const seen = new SeenIndexes(routing);
  const caller = { routing, seen, call, appliedAt: () => 0, noteAllApplied() {} };
  const deps = { ages: new AgeClock(), deadlines: new ManualTimer(), caller, hooks: {} } as never;
  const cache = await PrefixCache.make(deps, "", {}, () => {});
  const registry = new CacheRegistry();
  registry.all.add(cache);
  const state = () => [cache.list({}, {}) !== undefined, polls];
  nowMs += 1000;
  assertEquals(state(), [true, 1]);
  nowMs += 1;
  assertEquals([state(), state()], [[false, 2], [false, 2]], "a list starts one refresh");
  await runMicrotasks();
  assertEquals(state(), [true, 2]);
  nowMs += 1001;
  const read = observe(registry.get("k", { maxStalenessMs: 1000 }, null!, null!));
  await runMicrotasks();
  assertEquals([read.value?.revision, polls], [0, 3], "a read waits for its refresh");
  await cache.close();
  nowMs += 1001;
  assertEquals(cache.refreshIfDue(), undefined);
}

function checkOutsideRequest(): void {
  assertEquals(isOutsideRequest(), false);
  crypto.getRandomValues = () => {
    throw new Error("Disallowed operation called within global scope");
  };
  assert(isOutsideRequest());
}

const checks = [
  checkDeadlines,
  checkWatches,
  checkNothingIsShared,
  checkRefreshInterval,
  checkCache,
  checkOutsideRequest,
];
let failure: string | null = null;
for (const check of checks) {
  try {
    await check();
  } catch (error) {
    failure ??= `${check.name}: ${(error as Error).stack}`;
  }
}
(self as unknown as Worker).postMessage(failure);
