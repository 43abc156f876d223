// Tests the read, execute, write loop of one connection on a scripted socket.

import { assertEquals } from "@std/assert";
import {
  REDIS_READ_SIZE_BYTES_MAX,
  REDIS_REPLY_PIECE_SIZE_BYTES,
  REDIS_REPLY_SIZE_BYTES_MAX,
} from "../../src/base/limits.ts";
import { ClientConnection } from "../../src/redis/connection/connection.ts";
import { REPLY_TOO_LARGE } from "../../src/redis_data/budget.ts";
import { OK, PushReply } from "../../src/redis_data/resp/reply.ts";
import { runTurns } from "../support/virtual_clock.ts";
import { openContext } from "./pipeline/pipeline_driver.ts";
import { FakeSocket, sizedReply, until } from "./doubles.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";
import { ConnectionSet } from "../../src/redis/connection/connection_set.ts";

async function connect(handlers = {}) {
  const { context, clock } = await openContext(handlers);
  const socket = new FakeSocket();
  const connection = new ClientConnection(context, socket, {
    id: 1,
    set: new ConnectionSet(clock, new MemoryLedger()),
  });
  void connection.run();
  await runTurns();
  return { context, clock, socket, connection };
}

const PUSH = new PushReply([1]);
const PUSHED = "*1\r\n:1\r\n";

Deno.test("the bytes of both directions and the time of the last request are recorded", async () => {
  const { socket, context, clock, connection } = await connect();
  clock.nowMs = 7;
  await socket.receive("PING\r\n");
  clock.nowMs = 9;
  await socket.receive("PI");
  const { readBytes, writtenBytes } = context.stats.counts;
  assertEquals([readBytes, writtenBytes, connection.client.lastUsedMs], [8, 7, 7]);
});

Deno.test("a push during a command is written with the command's reply", async () => {
  const done = Promise.withResolvers();
  const { socket, connection } = await connect({ wait: { steps: () => done.promise } });
  await socket.receive("wait\r\n");
  connection.push(PUSH);
  await runTurns();
  done.resolve(OK);
  await runTurns();
  assertEquals(socket.written, [`${PUSHED}+OK\r\n`]);
});

Deno.test("writes never overlap, and a client counts as stalled while one is in progress", async () => {
  const { socket, clock, connection } = await connect();
  const gate = Promise.withResolvers();
  socket.gate = gate.promise;
  clock.nowMs = 5;
  for (let i = 0; i < 2; i++) {
    connection.push(PUSH);
    await runTurns();
  }
  assertEquals([socket.written, connection.stalledMs(8)], [[PUSHED], 3]);
  gate.resolve();
  await runTurns();
  assertEquals([socket.written, connection.stalledMs(8)], [[PUSHED, PUSHED], 0]);
});

Deno.test("a failed write closes the connection", async () => {
  const { socket, connection } = await connect();
  socket.write = () => Promise.reject(new Error("reset"));
  connection.push(PUSH);
  await until(() => socket.isClosed);
});

Deno.test("a large reply is written a piece per turn, and an oversized one becomes an error", async () => {
  const { socket, clock } = await connect({
    sized: { steps: ({ words }) => sizedReply(Number(words[1])) },
  });
  await socket.receive(`sized ${REDIS_REPLY_PIECE_SIZE_BYTES + 1}\r\n`);
  await socket.receive(`sized ${REDIS_REPLY_SIZE_BYTES_MAX + 1}\r\n`);
  assertEquals(
    [socket.written, clock.deferCount],
    [[
      REDIS_REPLY_PIECE_SIZE_BYTES,
      "x",
      `-${REPLY_TOO_LARGE.text}\r\n`,
    ], 1],
  );
});

Deno.test("an incomplete request can stall only beyond the size of one read", async () => {
  const { socket, connection } = await connect();
  const wordOverheadBytes = 32;
  await socket.receive(
    `*1\r\n$${2 * REDIS_READ_SIZE_BYTES_MAX}\r\n${
      "x".repeat(REDIS_READ_SIZE_BYTES_MAX - wordOverheadBytes)
    }`,
  );
  assertEquals(connection.stalledMs(3), 0);
  await socket.receive("x");
  assertEquals(connection.stalledMs(3), 3);
  socket.close();
  await runTurns();
  assertEquals(connection.stalledMs(3), 0);
});

Deno.test("requests that arrive during a blocking command are counted and executed after it", async () => {
  const { socket, connection, context } = await connect();
  await socket.receive("PING\r\nBLPOP k 0\r\n");
  await socket.receive("PING\r\n");
  assertEquals(socket.written, ["+PONG\r\n"]);
  connection.client.endWait(1);
  await runTurns();
  for (let i = 0; i < 2; i++) await socket.receive("PING\r\n");
  assertEquals(
    [socket.written.slice(1), context.stats.counts.readBytes],
    [[
      ":1\r\n",
      ...Array(3).fill("+PONG\r\n"),
    ], 35],
  );
});

Deno.test("at shutdown, a last read has 20 ms, and a request that it returns is answered", async () => {
  for (const [request, written] of [["", []], ["wait\r\n", ["+OK\r\n"]]]) {
    const done = Promise.withResolvers();
    const { socket, clock, connection } = await connect({ wait: { steps: () => done.promise } });
    const finished = connection.finish();
    await clock.advance(19);
    await socket.receive(request);
    await clock.advance(1);
    assertEquals(socket.isClosed, request === "");
    done.resolve(OK);
    await finished;
    assertEquals([socket.written, socket.isClosed], [written, true]);
  }
});
