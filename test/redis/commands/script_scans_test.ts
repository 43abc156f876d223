// Tests that the listings of a script reflect its own creations and deletions.

import { assertEquals, assertRejects } from "@std/assert";
import { listKeysInScript } from "../../../src/redis/commands/script_scans.ts";
import { FailureError } from "../../../src/redis/errors.ts";
import { finish } from "../../../src/redis_data/steps.ts";
import { failureOf } from "../../http/fake_node.ts";
import { recordWith, resolve, show } from "./calls.ts";
import { createKeyspace } from "./fake_keyspace.ts";

/** Creates a script that has created and deleted the given keys. */
function createScript(stored, { created = [], deleted = [], database = 0 }) {
  const { node, call } = createKeyspace(stored, { database });
  const txn = {
    slices: { mayYield: true, run: (command) => finish(command()), wait: (read) => read() },
    createdRecords: () => created.map((key) => recordWith("", { key })),
    listDeletedKeys: () => deleted,
    isDeleted: (key) => deleted.includes(key),
  };
  const start = (request) => listKeysInScript(resolve(request, call).call, txn);
  return { node, txn, start, list: async (request) => show(await start(request)) };
}

Deno.test("KEYS omits deleted keys, and lists created ones once", async () => {
  const { list } = createScript("a b c", { created: ["d", "c"], deleted: ["a"] });
  assertEquals([await list("KEYS *"), await list("KEYS [ad]")], [["b", "d", "c"], ["d"]]);
});

Deno.test("SCAN lists created keys on its last page", async () => {
  const { list } = createScript("a b c", { created: ["d"], deleted: ["a"] });
  const [cursor, first] = await list("SCAN 0 COUNT 2");
  assertEquals([first, await list(`SCAN ${cursor}`)], [["b"], ["0", ["c", "d"]]]);
});

Deno.test("only the writes to the selected database change its listings", async () => {
  const [a, b, c, d] = [..."abcd"].map((name) => `redis-select-1/${name}`);
  const writes = { created: [c, d, "e"], deleted: [a, "b"], database: 1 };
  const { list } = createScript(`${a} ${b} b`, writes);
  assertEquals([await list("KEYS *"), await list("DBSIZE")], [["b", "c", "d"], 3]);
});

Deno.test("RANDOMKEY finds a key that the script has kept or created, or else none", async () => {
  for (
    const [stored, writes, expected] of [
      ["a", { created: ["b", "c", "d"] }, "a"],
      ["a b c far", { deleted: ["a", "c", "far"] }, "b"],
      ["a", { deleted: ["a"], created: ["b"] }, "b"],
      ["", { created: ["b"] }, "b"],
      ["a", { deleted: ["a"] }, null],
      ["", {}, null],
    ]
  ) assertEquals(await createScript(stored, writes).list("RANDOMKEY"), expected);
});

Deno.test("a script receives its own mistake, but a failed read aborts it", async () => {
  const { node, list } = createScript("", {});
  assertEquals(await list("SCAN x"), "error: ERR invalid cursor");
  node.nextFailure = failureOf("no-leader");
  await assertRejects(() => list("KEYS *"), FailureError);
  node.nextFault = new TypeError("ERR of the node");
  await assertRejects(() => list("KEYS *"), TypeError, "of the node");
});
