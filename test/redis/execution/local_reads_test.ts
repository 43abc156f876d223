// Tests when a READONLY connection reads from the local replicas.

import { assertEquals } from "@std/assert";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { LocalReads } from "../../../src/redis/execution/local_reads.ts";
import { FakeNode } from "../../http/fake_node.ts";
import { asyncSpy, createClient } from "../doubles.ts";

function createLocalReads(overrides = {}) {
  const { client } = createClient();
  const context = { service: new FakeNode(), awaitLeaderState: asyncSpy(true), ...overrides };
  return { client, context, reads: new LocalReads(context, client) };
}

Deno.test("only reads that neither block nor follow MULTI or WATCH are local", () => {
  for (
    const [name, state, expected] of [
      ["get", {}, true],
      ["set", {}, false],
      ["xread", {}, false],
      ["get", { isReadOnly: false }, false],
      ["get", { transaction: {} }, false],
      ["get", { watched: new Map([["k", {}]]) }, false],
    ]
  ) {
    const { client, reads } = createLocalReads();
    Object.assign(client, { isReadOnly: true }, state);
    assertEquals(reads.accepts(COMMAND_TABLE.named(name)), expected, name);
  }
});

Deno.test("local reads first wait for the partitions that a command may have changed", async () => {
  for (
    const [line, partitions] of [
      ["get k", []],
      ["ping", []],
      ["eval_ro x 1 k", []],
      ["set far v", [8]],
      ["flushall", [7, 8]],
      ["eval x 1 k", [7, 8]],
    ]
  ) {
    const { client, context, reads } = createLocalReads();
    const words = line.split(" ");
    reads.noteWrites(COMMAND_TABLE.named(words[0]), words);
    await reads.switchTo(false);
    assertEquals([client.readsLocally, context.awaitLeaderState.calls], [false, []]);
    for (let i = 0; i < 2; i++) await reads.switchTo(true);
    assertEquals(
      [client.readsLocally, context.awaitLeaderState.calls.flat()],
      [true, partitions],
      line,
    );
  }
});

Deno.test("reads stay with the leaders while a local replica is late", async () => {
  const { client, reads } = createLocalReads({ awaitLeaderState: asyncSpy(false, true) });
  reads.noteWrites(COMMAND_TABLE.named("del"), ["del", "k"]);
  for (const expected of [false, true]) {
    await reads.switchTo(true);
    assertEquals(client.readsLocally, expected);
  }
});

Deno.test("a write before the first cluster map changes no partition", async () => {
  const { context, reads } = createLocalReads();
  context.service.partitions = [];
  reads.noteWrites(COMMAND_TABLE.named("del"), ["del", "k"]);
  await reads.switchTo(true);
  assertEquals(context.awaitLeaderState.calls, []);
});
