// Tests the admission of HTTP connections on real sockets, with a pool that has room for none but
// the few of each host.

import { assert, assertEquals } from "@std/assert";
import { ResponseBudget } from "../../src/node/api/response_budget.ts";
import { SocketPool } from "../../src/http/socket_pool.ts";
import { ConnectionBudget } from "../../src/node/connection_budget.ts";
import { DenoClock, DenoHttpServer } from "../../src/platform/deno/mod.ts";
import type { HttpHandler } from "../../src/platform/ports.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

async function listen(handler: HttpHandler) {
  const budget = new ConnectionBudget(0);
  budget.limitOpenBytes(0);
  budget.socketBytes = budget.openBytesMax;
  const clock = new DenoClock();
  const pool = new SocketPool({ setTimer: (ms, fire) => clock.setTimer(ms / 40, fire) }, budget);
  const server = await new DenoHttpServer().listen("127.0.0.1:0", handler, (s) => pool.admit(s));
  const connections: Deno.Conn[] = [];
  return {
    budget,
    async send(): Promise<Deno.Conn> {
      const connection = await Deno.connect({ port: Number(server.address.split(":")[1]) });
      connections.push(connection);
      await connection.write(new TextEncoder().encode("GET / HTTP/1.1\r\nhost: a\r\n\r\n"));
      return connection;
    },
    async [Symbol.asyncDispose]() {
      for (const connection of connections) connection[Symbol.dispose]();
      await server.shutdown(1000);
    },
  };
}

async function until(isMet: () => boolean): Promise<void> {
  while (!isMet()) await new Promise((resolve) => setTimeout(resolve, 1));
}

async function readStatus(connection: Deno.Conn): Promise<string> {
  const head = new Uint8Array(12);
  await connection.read(head);
  return new TextDecoder().decode(head).slice(-3);
}

Deno.test("connections beyond the memory wait unread, and replace only idle ones", async () => {
  const released = Promise.withResolvers<void>();
  let startedCount = 0;
  await using server = await listen(() => {
    startedCount++;
    return released.promise.then(() => new Response("ok"));
  });
  server.budget.socketBytes -= 1024 * 1024;
  const connections = await Promise.all(Array.from({ length: 80 }, server.send));
  await until(() => server.budget.isCrowded);
  await new Promise((resolve) => setTimeout(resolve, 300));
  assert(startedCount < connections.length, "all requests were read");
  released.resolve();
  for (const connection of connections) assertEquals(await readStatus(connection), "200");
});

Deno.test("a stream is cancelled if its connection has closed before the response", async () => {
  const response = Promise.withResolvers<Response>();
  let isCancelled = false;
  await using server = await listen((_request, _address, delivery) => {
    setTimeout(() => delivery!.disconnect!());
    return response.promise;
  });
  await readStatus(await server.send());
  await until(() => server.budget.socketBytes === server.budget.openBytesMax);
  response.resolve(new Response(new ReadableStream({ cancel: () => void (isCancelled = true) })));
  await until(() => isCancelled);
});

Deno.test("disconnecting a client that does not read ends its response", async () => {
  const ended = Promise.withResolvers<void>();
  await using server = await listen((_request, _address, delivery) => {
    delivery!.completed.then(ended.resolve, () => ended.resolve());
    setTimeout(() => delivery!.disconnect!(), 100);
    return new Response(new ReadableStream({ pull: (out) => out.enqueue(new Uint8Array(1e6)) }));
  });
  await server.send();
  await ended.promise;
  await until(() => server.budget.socketBytes === server.budget.openBytesMax);
});

Deno.test("requests that last leave connections for their host, also after the limit falls", () => {
  const budget = new ConnectionBudget(0);
  const responses = new ResponseBudget(new DenoClock(), budget);
  const pool = new SocketPool({ setTimer: () => ({ cancel() {} }) }, budget);
  const last = () => new Promise<void>(() => {});
  const connect = () => {
    pool.admit({ host: "a", startedCount: 1, inFlightCount: 1, serve: last, close() {} });
    assert(!budget.isCrowded, "the connection waits");
  };
  budget.limitOpenBytes(100 * 1024 * 1024);
  do connect(); while (responses.runLasting(last) !== undefined);
  budget.limitOpenBytes(0);
  connect();
});

/** Returns a pool that has just filled up with connections of one host. */
function fillPool(startedCount = 1) {
  const [clock, budget] = [new VirtualClock(), new ConnectionBudget(0)];
  budget.limitOpenBytes(64 * 1024 * 1024);
  const pool = new SocketPool(clock, budget);
  const connect = () => {
    const socket = {
      host: "a",
      state: "waiting",
      startedCount,
      inFlightCount: 0,
      serve: () => new Promise<void>(() => socket.state = "served"),
      close: () => void (socket.state = "closed"),
    };
    pool.admit(socket);
    return socket;
  };
  const sockets = [connect()];
  while (!budget.isCrowded) sockets.push(connect());
  return { clock, budget, connect, sockets };
}

Deno.test("a connection stays open for as long as Node.js would reuse it", async () => {
  const { clock, sockets } = fillPool();
  await clock.advance(5000);
  assert(sockets.every(({ state }) => state !== "closed"));
});

Deno.test("new connections replace the least recently used ones at once", async () => {
  const { clock, budget, connect, sockets } = fillPool();
  await clock.advance(20_000);
  const regular = sockets.find(({ state }) => state === "served")!;
  regular.startedCount++;
  await clock.advance(20_000);
  assertEquals(connect().state, "served");
  budget.limitOpenBytes(0);
  assertEquals([connect().state, regular.state], ["served", "served"]);
});

Deno.test("silent connections use up their time for a first request while they wait", async () => {
  const { clock, connect, sockets } = fillPool(0);
  const last = Array.from({ length: 3 * sockets.length }, connect).at(-1)!;
  await clock.advance(60_000);
  assertEquals(last.state, "served");
});
