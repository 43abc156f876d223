// Tests how long cursors last, and how a node shares its memory for them.

import { assert, assertEquals, assertThrows } from "@std/assert";
import * as limits from "../../src/base/limits.ts";
import { Cursors } from "../../src/redis/cursors.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { replies } from "./client.ts";
import { numbered } from "./doubles.ts";
import { TestRedisServer } from "./harness.ts";

/** A position with a long key, so that few cursors fill a node. */
const POSITION = { partition: 1, after: "k".repeat(4000) };
const CAPACITY = Math.ceil(limits.REDIS_CURSORS_SIZE_BYTES_MAX / POSITION.after.length);

function createCursors() {
  const cursors = new Cursors(new SeededRandom(1));
  const connect = (id: number, name = "app", parent = undefined) => {
    const call = { client: { id, principal: { name } }, parent };
    const step = (from = "0") => cursors.advance(call, from, POSITION);
    const works = (cursor: string) => {
      try {
        return cursors.find(call, cursor, "keys").after === POSITION.after;
      } catch {
        return false;
      }
    };
    const abandon = (count: number) => Array.from({ length: count }, () => step());
    return { call, step, works, abandon };
  };
  return { cursors, connect };
}

Deno.test("a paused scan survives any number of pages on its own connection", () => {
  const { step, works } = createCursors().connect(1);
  const retried = step();
  const paused = step(retried);
  for (let i = 0, cursor = "0"; i < 3 * CAPACITY; i++) cursor = step(cursor);
  assertEquals([works(paused), works(retried)], [true, true]);
});

Deno.test("a script that runs again finds its first cursor, however far it came", () => {
  const { connect } = createCursors();
  const first = connect(1).step();
  const script = connect(1, "app", {});
  for (let i = 0, cursor = first; i < 3 * CAPACITY; i++) cursor = script.step(cursor);
  assert(script.works(first));
});

Deno.test("a connection that abandons scans loses only its own oldest cursors", () => {
  const { connect } = createCursors();
  const [quiet, busy] = [connect(1), connect(2)];
  const few = quiet.abandon(100);
  const kept = busy.abandon(3 * CAPACITY).map(busy.works);
  assertEquals([few.every(quiet.works), kept[0], kept.at(-1)], [true, false, true]);
  assert(kept.filter(Boolean).length < CAPACITY);
});

Deno.test("a token that keeps reconnecting loses only its own oldest cursors", () => {
  const { connect } = createCursors();
  const quiet = connect(1, "quiet");
  const few = quiet.abandon(100);
  const many = Array.from({ length: 3 * CAPACITY }, (_, i) => connect(2 + i).step());
  const kept = many.map(connect(0).works);
  assertEquals([few.every(quiet.works), kept[0], kept.at(-1)], [true, false, true]);
  assert(kept.filter(Boolean).length < CAPACITY);
  assertEquals(few.some(connect(0).works), false, "a token cannot use another's cursor");
});

Deno.test("a cursor fits in 31 bits, and is valid only for its kind of scan", () => {
  const { cursors, connect } = createCursors();
  const { call, abandon } = connect(1);
  const issued = abandon(100);
  assert(issued.every((cursor) => Number(cursor) > 0 && Number(cursor) < 2 ** 31));
  assertThrows(() => cursors.find(call, issued[0], "members"), Error, "ERR invalid cursor");
});

Deno.test("a scan with an unknown cursor fails instead of starting again", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call("SADD", "s", ...numbered(40, "m".repeat(500)));
  const requests = ["SCAN 12345", "SSCAN s 12345", `SSCAN s ${2 ** 52 + 5}`];
  assertEquals(await replies(client, ...requests), Array(3).fill("ERR invalid cursor"));
});

Deno.test("a small collection is paged with COUNT, also while it becomes a large one", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const members = [...numbered(30, "m"), ...numbered(30, "é"), "", "zz"];
  await client.call("SADD", "s", ...members);
  const [, whole] = await client.call("SSCAN", "s", 0);
  const [cursor, first] = await client.call("SSCAN", "s", 0, "COUNT", 20);
  const [next, second] = await client.call("SSCAN", "s", cursor, "COUNT", 20);
  await client.call("SADD", "s", ...numbered(40, "a".repeat(500)));
  const [end, rest] = await client.call("SSCAN", "s", next, "COUNT", 100);
  assertEquals([whole.length, first.length, second.length, end], [members.length, 20, 20, "0"]);
  assertEquals([...first, ...second, ...rest].sort(), whole.sort());
});
