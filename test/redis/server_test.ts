// Tests how the server accepts, sweeps and stops its connections.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { REVOCATION_POLL_MS } from "../../src/auth/mod.ts";
import { REDIS_STALLED_MS_MAX, REDIS_SWEEP_INTERVAL_MS } from "../../src/base/limits.ts";
import { OPEN_ACCESS } from "./open_access.ts";
import { runTurns } from "../support/virtual_clock.ts";
import { openContext } from "./pipeline/pipeline_driver.ts";
import { createPrincipal, FakeSocket, sizedReply, spy, until } from "./doubles.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";

async function openServer(handlers = {}, options = {}) {
  const listeners = [];
  const listen = (address, accept) => {
    listeners.push({ address, accept, close: spy() });
    return Promise.resolve(listeners.at(-1));
  };
  const opened = await openContext(handlers, { network: { listen }, ...options });
  const connect = async (request = "", gate?: Promise<unknown>) => {
    const socket = Object.assign(new FakeSocket(), { gate });
    listeners[0].accept(socket);
    await socket.receive(request);
    return socket;
  };
  return { ...opened, listeners, connect };
}

const NEVER = new Promise(() => {});

Deno.test("a client that disconnects loses its subscriptions and its tracking", async () => {
  const { connect, context } = await openServer();
  const socket = await connect("CLIENT TRACKING on\r\nGET k\r\nSUBSCRIBE c\r\n");
  const observe = () => [
    [...context.clients()].length,
    context.tracking.keyCount,
    context.channels.ownNames("channel"),
  ];
  await until(() => context.channels.hasSubscriber("c"));
  assertEquals(observe(), [1, 1, ["c"]]);
  socket.close();
  await runTurns();
  assertEquals([observe(), context.stats.counts.connections], [[0, 0, []], 1]);
});

Deno.test("an internal error closes its connection and is logged", async () => {
  const { connect, logged } = await openServer({ bug: { respond: () => assert(false, "a bug") } });
  assertEquals([(await connect("bug\r\n")).isClosed, logged.length], [true, 1]);
  assertMatch(logged[0], /^error: Redis connection failed .*a bug/);
});

Deno.test("the sweeps close a connection once it has stalled for the limit", async () => {
  const { connect, clock } = await openServer();
  const [stalled, idle] = [await connect("PING\r\n", NEVER), await connect()];
  for (let ms = 0; ms < REDIS_STALLED_MS_MAX; ms += REDIS_SWEEP_INTERVAL_MS) {
    assertEquals(stalled.isClosed, false);
    await clock.advance(REDIS_SWEEP_INTERVAL_MS);
  }
  assertEquals([stalled.isClosed, idle.isClosed], [true, false]);
});

Deno.test("replies that could not wait for memory cost the slowest clients their connections", async () => {
  const sized = { respond: () => Array(8).fill(sizedReply(2 ** 20)) };
  const ledger = new MemoryLedger(2 ** 26);
  const { connect, clock } = await openServer({ sized }, { ledger });
  const sockets = [];
  for (let i = 0; i < 12; i++, clock.nowMs += 100) sockets.push(await connect("sized\r\n", NEVER));
  assertEquals([sockets[0].isClosed, sockets.at(-1).isClosed], [true, false]);
  assertEquals(ledger.read().responses < ledger.maxBytes, true);
});

Deno.test("revocations are polled again and again", async () => {
  const access = { ...OPEN_ACCESS, requiresAuth: () => true, find: () => createPrincipal() };
  const { connect, clock } = await openServer({}, { access });
  const socket = await connect("AUTH t\r\nSUBSCRIBE c\r\n");
  await clock.advance(REVOCATION_POLL_MS);
  access.find = () => undefined;
  assertEquals(socket.isClosed, false);
  await clock.advance(REVOCATION_POLL_MS);
  assertEquals(socket.isClosed, true);
});

Deno.test("stopping closes the listeners, refuses clients, and leaves no timer behind", async () => {
  const access = { ...OPEN_ACCESS, requiresAuth: () => true };
  const { server, connect, context, clock, listeners, node } = await openServer({}, { access });
  void context.topology.refresh();
  await server.stop(100);
  await clock.advance(1000);
  assertEquals(
    [listeners.map(({ close }) => close.calls.length), clock.timerCount, node.followers.size],
    [[1, 1], 0, 0],
  );
  assertEquals([(await connect()).isClosed, context.isStopping], [true, true]);
});

Deno.test("a connection that does not finish is closed after the grace period", async () => {
  const { server, connect, context, clock } = await openServer();
  const socket = await connect("PING\r\n", NEVER);
  const stopped = server.stop(100);
  await clock.advance(99);
  assertEquals([socket.isClosed, context.isStopping], [false, false]);
  await clock.advance(1);
  await stopped;
  assertEquals([socket.isClosed, context.isStopping], [true, true]);
});
