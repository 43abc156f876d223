// Tests when a READONLY connection reads from the local replicas.

import { assertEquals } from "@std/assert";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { LocalReads } from "../../../src/redis/pipeline/local_reads.ts";
import { FakeNode } from "../../http/fake_node.ts";
import { createClient } from "../doubles.ts";

function find(line: string) {
  return COMMAND_TABLE.find(line.split(" "));
}

/** Creates the reads of a node whose replicas are at `applied`, and have been written at 5. */
function createLocalReads() {
  const { client } = createClient();
  const context = {
    service: new FakeNode(),
    applied: 4,
    dispatcher: {
      acknowledged: new Map([[7, 5], [8, 5]]),
      hasApplied: (_partition, index) => context.applied >= index,
    },
  };
  const reads = new LocalReads(context, client);
  const listLocal = () => ["k", "far"].filter((key) => reads.isCaughtUp(find(`get ${key}`)));
  return { client, context, reads, listLocal };
}

Deno.test("only reads that neither block nor follow MULTI or WATCH are local", () => {
  for (
    const [line, state, expected] of [
      ["get k", {}, true],
      ["set k v", {}, false],
      ["xread streams k 0", {}, false],
      ["get k", { isReadOnly: false }, false],
      ["get k", { transaction: {} }, false],
      ["get k", { watched: new Map([["k", {}]]) }, false],
    ]
  ) {
    const { client, reads } = createLocalReads();
    Object.assign(client, { isReadOnly: true }, state);
    assertEquals(reads.admit(find(line)), expected, line);
  }
});

Deno.test("a read is not local while its replica lacks a write of the connection", () => {
  for (
    const [line, local] of [
      ["get k", ["k", "far"]],
      ["ping", ["k", "far"]],
      ["eval_ro x 1 k", ["k", "far"]],
      ["set far v", ["k"]],
      ["flushall", []],
      ["eval x 1 k", []],
    ]
  ) {
    const { context, reads, listLocal } = createLocalReads();
    reads.admit(find(line));
    reads.noteWrites();
    assertEquals(listLocal(), local, line);
    assertEquals(reads.isCaughtUp(find("eval_ro x 1 k")), local.length === 2, line);
    context.applied = 5;
    // Later writes of other connections do not count.
    context.dispatcher.acknowledged.set(8, 6);
    reads.noteWrites();
    assertEquals(listLocal(), ["k", "far"], line);
  }
});

Deno.test("a queued write counts with the index that it has after its transaction", () => {
  const { client, context, reads, listLocal } = createLocalReads();
  context.applied = 5;
  client.transaction = {};
  reads.admit(find("del k"));
  reads.noteWrites();
  client.transaction = undefined;
  context.dispatcher.acknowledged.set(7, 6);
  reads.noteWrites();
  assertEquals(listLocal(), ["far"]);
});
