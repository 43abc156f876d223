// Tests the memory that waiting requests and unsent replies retain, and that the budget counts it.

import { assert, assertEquals } from "@std/assert";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";
import { runTurns } from "../support/virtual_clock.ts";
import { encodeRequest } from "./client.ts";
import { TestRedisServer } from "./harness.ts";
import { MemoryNetwork } from "./memory_network.ts";

const VALUE_BYTES = 600_000;
const READ_COUNT = 40;

function measureLiveBytes(): number {
  setFlagsFromString("--expose-gc");
  runInNewContext("gc(); gc()");
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

for (const read of [["GET", "s"], ["HGETALL", "h"]]) {
  Deno.test(`a stalled pipeline does not retain the replies that were read: ${read[0]}`, async () => {
    await using test = await TestRedisServer.open();
    // Each character takes one byte, so that only the last eight replies remain unread.
    const parts = Array.from(
      { length: VALUE_BYTES / 1000 },
      () => crypto.getRandomValues(new Uint8Array(750)).toBase64(),
    );
    await (await test.client()).pipeline([
      ["SET", "s", parts.join("")],
      ["HSET", "h", ...[...parts.entries()].flat()],
    ]);
    const beforeBytes = measureLiveBytes();
    const connection = await test.network.dial("127.0.0.1:1");
    await connection.write(new TextEncoder().encode(encodeRequest(read).repeat(READ_COUNT + 8)));
    const room = new Uint8Array(VALUE_BYTES);
    for (let left = READ_COUNT * VALUE_BYTES; left > 0;) left -= (await connection.read(room))!;
    const resume = MemoryNetwork.stall(connection);
    const heldBytes = measureLiveBytes() - beforeBytes;
    connection.close();
    resume();
    assert(heldBytes < READ_COUNT * VALUE_BYTES / 2, `${heldBytes} bytes are retained`);
  });
}

for (const readCount of [1, 2, 3]) {
  Deno.test(`a stalled pipeline's unread replies count after ${readCount} were read`, async () => {
    const fieldCount = 20_000;
    const ledger = new MemoryLedger(2 ** 28);
    await using test = await TestRedisServer.open({ ledger });
    const fields = Array.from({ length: fieldCount }, (_, i) => [1e5 + i, `${i}`.padEnd(20)]);
    const client = await test.client();
    await client.call("HSET", "h", ...fields.flat());
    const replyBytes = fieldCount * "$6\r\n100000\r\n$20\r\n01234567890123456789\r\n".length;
    const connection = await test.network.dial("127.0.0.1:1");
    await connection.write(new TextEncoder().encode(encodeRequest(["HGETALL", "h"]).repeat(8)));
    const room = new Uint8Array(replyBytes);
    for (let left = readCount * replyBytes; left > 0;) left -= (await connection.read(room))!;
    const resume = MemoryNetwork.stall(connection);
    // These commands queue behind the pipeline's, which has then built all that it may.
    for (let i = 0; i < 10; i++) await client.call("HSET", "h", 1e5, `${i}`.padEnd(20));
    const [countedBytes, stalledBytes] = [ledger.read().responses, measureLiveBytes()];
    connection.close();
    resume();
    await test.server.stop(1000);
    const heldBytes = stalledBytes - measureLiveBytes();
    assert(countedBytes > heldBytes / 2, `${countedBytes} of ${heldBytes} bytes are counted`);
  });
}

Deno.test("a pipeline does not retain the reply of a command that was blocked", async () => {
  const [readerCount, entryBytes] = [8, 1_500_000];
  await using test = await TestRedisServer.open();
  const writer = await test.client();
  const scanning = Promise.withResolvers<void>();
  const { service } = test.door;
  const scan = service.scanPage.bind(service);
  service.scanPage = (...args) => scanning.promise.then(() => scan(...args));
  const requests = encodeRequest(["XREAD", "BLOCK", "0", "STREAMS", "x", "0"]) +
    encodeRequest(["SCAN", "0"]);
  const readers = Array.from({ length: readerCount }, async () => {
    const connection = await test.network.dial("127.0.0.1:1");
    await connection.write(new TextEncoder().encode(requests));
    const room = new Uint8Array(65_536);
    for (let left = entryBytes; left > 0;) left -= (await connection.read(room))!;
  });
  while (!`${await writer.call("INFO", "clients")}`.includes(`blocked_clients:${readerCount}`)) {
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  await writer.call("XADD", "x", "*", "field", "v".repeat(entryBytes));
  await Promise.all(readers);
  const waitingBytes = measureLiveBytes();
  scanning.resolve();
  await test.server.stop(1000);
  const heldBytes = waitingBytes - measureLiveBytes();
  assert(heldBytes < readerCount * entryBytes / 2, `${heldBytes} bytes are retained`);
});

Deno.test("a crowd's small reads take little memory while their leader is slow", async () => {
  const count = 2000;
  const ledger = new MemoryLedger(2 ** 27);
  ledger.connections.setLimit(2 ** 25);
  await using test = await TestRedisServer.open({ ledger, measureValue: () => 1 });
  const clients = await Promise.all(Array.from({ length: count }, () => test.client()));
  const bystander = await test.client();
  await bystander.call("HSET", "h", "field", "value");
  const reading = Promise.withResolvers<void>();
  const { service } = test.door;
  const read = service.readMany.bind(service);
  service.readMany = (...args) => reading.promise.then(() => read(...args));
  const beforeBytes = measureLiveBytes();
  const replies = clients.map((client) => client.call("HGET", "h", "field"));
  for (let i = 0; i < 50; i++) await bystander.call("PING").then(() => runTurns());
  const heldBytes = measureLiveBytes() - beforeBytes;
  reading.resolve();
  assertEquals(new Set(await Promise.all(replies)), new Set(["value"]));
  assert(heldBytes < count * 4096, `${heldBytes} bytes are held`);
});
