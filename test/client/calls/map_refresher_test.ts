// Checks when the SDK fetches the cluster map, and what it learns from each response or failure.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { SeenIndexes } from "../../../src/client/calls/seen_indexes.ts";
import { MapRefresher } from "../../../src/client/calls/map_refresher.ts";
import { NodePool } from "../../../src/client/calls/node_pool.ts";
import { Routing } from "../../../src/client/calls/routing.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import { clusterMap, ManualTimer, observe, settle, untilAborted } from "../stubs.ts";

type Respond = (host: string, signal: AbortSignal) => Response | Promise<Response>;

function setUp(respond: Respond = () => Response.json(clusterMap()), seeds = ["a"]) {
  const pool = new NodePool(seeds);
  const routing = new Routing(pool);
  const deadlines = new ManualTimer();
  const hosts: string[] = [];
  const events: string[] = [];
  const refresher = new MapRefresher({
    pool,
    routing,
    seen: new SeenIndexes(routing),
    deadlines,
    fetch: async (url, init) => {
      const { host } = new URL(String(url));
      hosts.push(host);
      return await respond(host, init!.signal!);
    },
    hooks: {
      onMap: ({ epoch, members }) => events.push(`epoch ${epoch} has ${members.length}`),
      log: (level, message) => events.push(`${level}: ${message}`),
    },
  });
  return { refresher, pool, routing, deadlines, hosts, events, a: pool.at("http://a") };
}

function refuse(): never {
  throw new TypeError("fetch failed", { cause: new Error("refused") });
}

const problem = (status: number, code: string) =>
  Response.json({ code, detail: "no", outcome: "none", retryable: status === 503 }, { status });

Deno.test("concurrent refreshes share a request, and hooks report only a new map", async () => {
  const { refresher, hosts, events, a } = setUp();
  a.health.noteFailure(0, Infinity);
  await Promise.all([refresher.refresh(), refresher.refresh()]);
  assertEquals([hosts.length, a.clusterId, a.health.isUp(0)], [1, "one", true]);
  await refresher.refresh();
  assertEquals(hosts.length, 2);
  assertEquals(events, ["epoch 1 has 3", "info: cluster map updated"]);
});

Deno.test("a node that returns no map is avoided, and the error says why", async () => {
  const cases: [Respond, string][] = [
    [refuse, "http://a did not respond: refused"],
    [() => new Response("<html>"), "http://a did not respond: "],
    [() => problem(401, "unauthorized"), "unauthorized (401)"],
    [() => Response.json({ members: [] }), "http://a/cluster did not return a cluster map"],
    [() => Response.json({ routing: [1] }), "http://a/cluster did not return a cluster map"],
    [() => Response.json(clusterMap({ routing: [] })), "http://a has no cluster map yet"],
  ];
  for (const [respond, start] of cases) {
    const { refresher, a } = setUp(respond);
    a.clusterId = "one";
    const { message } = await assertRejects(() => refresher.refresh(), Error);
    assert(message.startsWith(start), message);
    assertEquals([a.health.isUp(0), a.clusterId], [false, undefined]);
  }
});

Deno.test("a slow node that loses the race for the map is not marked as failed", async () => {
  const { refresher, deadlines, routing, a } = setUp(
    (host, signal) => host === "a" ? untilAborted(signal) : Response.json(clusterMap()),
    ["a", "b"],
  );
  const refresh = refresher.refresh();
  await deadlines.ringNext();
  await refresh;
  await settle();
  assertEquals([routing.epoch, a.health.isUp(0), deadlines.pending.size], [1, true, 0]);
});

Deno.test("the first load retries only transient errors, and only until its deadline", async () => {
  let count = 0;
  const starting = setUp(() =>
    ++count < 3 ? problem(503, "unavailable") : Response.json(clusterMap())
  );
  starting.deadlines.skipsSleeps = true;
  await starting.refresher.load(Infinity);
  assertEquals(starting.routing.epoch, 1);

  const denied = setUp(() => problem(401, "unauthorized")).refresher;
  await assertRejects(() => denied.load(Infinity), PontoonError, "unauthorized");
  const late = await assertRejects(() => setUp(refuse).refresher.load(0), PontoonError, "http://a");
  assertEquals([late.code, late.outcome, late.retryable], ["connection", "none", true]);
  await setUp(refuse).refresher.load(0, AbortSignal.abort());
});

Deno.test("a hint refreshes the map only for a newer epoch, and not after close()", async () => {
  const cases: [(refresher: MapRefresher) => unknown, number][] = [
    [(refresher) => refresher.hint(1), 0],
    [(refresher) => refresher.hint(2), 1],
    [(refresher) => refresher.hint(), 1],
    [(refresher) => refresher.touch(0), 1],
    [(refresher) => refresher.close().then(() => refresher.hint()), 0],
  ];
  for (const [act, count] of cases) {
    const { refresher, routing, hosts } = setUp();
    routing.adopt(clusterMap());
    await act(refresher);
    assertEquals(hosts.length, count, String(act));
    await refresher.close();
  }
});

Deno.test("where I/O belongs to a request, one turn shares a refresh, and probes are not awaited", async () => {
  using runtime = new FakeRuntime();
  runtime.scopeToRequests();
  const { refresher, hosts } = setUp(
    (host) => host === "proxy" ? Response.json(clusterMap()) : new Promise(() => {}),
    ["proxy"],
  );
  await Promise.all([refresher.refresh(), refresher.refresh()]);
  const closing = observe(refresher.close());
  await flush();
  assertEquals([hosts.join(), closing.isDone], ["proxy,a,b,c", true]);
});
