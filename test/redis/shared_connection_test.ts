// Tests how a connection that several tasks share waits for them after a commit.

import { assert, assertEquals } from "@std/assert";
import { ClientConnection } from "../../src/redis/connection/connection.ts";
import { OK } from "../../src/redis_data/resp/reply.ts";
import { runTurns, VirtualClock } from "../support/virtual_clock.ts";
import { FakeSocket } from "./doubles.ts";
import { openContext } from "./pipeline/pipeline_driver.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";
import { ConnectionSet } from "../../src/redis/connection/connection_set.ts";

async function connect() {
  const clock = new VirtualClock({ runsDeferred: true });
  let end;
  const steps = ({ client }) => (client.line.noteCommit(), new Promise((done) => end = done));
  const { context } = await openContext({ commit: { steps } }, { clock });
  const socket = new FakeSocket();
  const connection = new ClientConnection(context, socket, {
    id: 1,
    set: new ConnectionSet(context.clock, new MemoryLedger()),
  });
  void connection.run();
  /** Sends requests, of which one commits in 8 ms, and sends `during` meanwhile. */
  const commit = async (requests: string, during = "") => {
    await socket.receive(requests);
    if (during !== "") await socket.receive(during);
    await clock.advance(8);
    end(OK);
    await runTurns();
  };
  return { clock, socket, connection, commit };
}

Deno.test("requests that arrive during a commit run with the one that its reply causes", async () => {
  const { socket, commit } = await connect();
  await commit("commit\r\n", "ECHO a\r\n");
  assertEquals(socket.written, ["+OK\r\n"]);
  await socket.receive("ECHO b\r\n");
  assertEquals(socket.written, ["+OK\r\n", "$1\r\na\r\n$1\r\nb\r\n"]);
});

Deno.test("a single task never waits, even after a longer pipeline", async () => {
  const { socket, commit } = await connect();
  await commit("PING\r\nPING\r\ncommit\r\n");
  await socket.receive("ECHO a\r\n");
  assertEquals(socket.written.at(-1), "$1\r\na\r\n");
});

Deno.test("the wait ends after half of the commit's duration", async () => {
  const { socket, clock, commit } = await connect();
  await commit("commit\r\n", "ECHO a\r\n");
  await clock.advance(3);
  assertEquals(socket.written.length, 1);
  await clock.advance(1);
  await runTurns(5);
  assertEquals(socket.written, ["+OK\r\n", "$1\r\na\r\n"]);
});

Deno.test("a client whose replies cause no requests rarely waits", async () => {
  const { socket, clock, commit } = await connect();
  let waitCount = 0;
  for (let i = 0; i < 100; i++) {
    await commit("commit\r\n", "PING\r\n");
    if (socket.written.at(-1) === "+PONG\r\n") continue;
    waitCount++;
    await clock.advance(4);
    await runTurns(5);
  }
  assert(waitCount < 10, `${waitCount} waits`);
});

Deno.test("a shutdown during the wait answers the waiting requests, and closes", async () => {
  const { socket, clock, connection, commit } = await connect();
  await commit("commit\r\n", "ECHO a\r\n");
  void connection.finish();
  await clock.advance(4);
  await runTurns(5);
  assertEquals([socket.written.at(-1), socket.isClosed], ["$1\r\na\r\n", true]);
});

Deno.test("a shutdown during a wait that brings no request closes the connection", async () => {
  const { socket, clock, connection, commit } = await connect();
  await commit("commit\r\n", "commit\r\n");
  await commit("PING\r\n");
  void connection.finish();
  for (let i = 0; i < 10; i++) await clock.advance(10).then(() => runTurns(5));
  assertEquals([socket.written.at(-1), socket.isClosed], ["+OK\r\n+PONG\r\n", true]);
});

Deno.test("a protocol error that was read ahead follows the replies before it", async () => {
  const { socket, commit } = await connect();
  await commit("commit\r\n", "ECHO a\r\n*x\r\n");
  const error = "-ERR Protocol error: invalid multibulk length\r\n";
  assertEquals([socket.written.join(""), socket.isClosed], [`+OK\r\n$1\r\na\r\n${error}`, true]);
});
