// Tests how the commands of a crowd of Redis connections share a node's memory.

import { assert, assertEquals } from "@std/assert";
import { MiB } from "../../../src/base/limits/units.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { ConnectionSet } from "../../../src/redis/connection/connection_set.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createSet() {
  const ledger = new MemoryLedger(128 * MiB);
  ledger.connections.setLimit(0);
  return new ConnectionSet(new VirtualClock(), ledger);
}

function connectAll(set: ConnectionSet): number {
  let count = 0;
  while (!set.isFull) set.add(count++, {});
  return count;
}

function blockAll(set: ConnectionSet): number {
  let count = 0;
  for (; set.mayBlock; count++) set.countBlocked(1);
  return count;
}

Deno.test("a crowd's large reads start in turns, which other reads do not wait for", async () => {
  const { readSemaphores } = createSet();
  const turns = Array.from({ length: 5000 }, () => readSemaphores.take("GET", 1, MiB));
  assert(turns.at(-1).started !== undefined);
  for (const other of [["HGET", 1, MiB], ["GET", 2, MiB], ["GET", 1, MiB / 8], ["GET", 1, 10]]) {
    assertEquals(readSemaphores.take(...other)?.started, undefined);
  }
  for (const { started, end } of turns) end(await started);
  assertEquals(readSemaphores.take("GET", 1, MiB).started, undefined);
});

Deno.test("some commands may block when connections are at their limit, but not all", () => {
  const set = createSet();
  const count = connectAll(set);
  const blockedCount = blockAll(set);
  assert(blockedCount >= 100 && blockedCount < count);
  set.countBlocked(-1);
  assert(set.mayBlock);
});

Deno.test("later connections cannot take the memory that blocked commands hold", () => {
  const [idle, blocked] = [createSet(), createSet()];
  blockAll(blocked);
  const count = connectAll(blocked);
  assert(count > 0 && count < connectAll(idle) / 2);
});
