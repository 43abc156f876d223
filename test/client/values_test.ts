// Checks how values are stored, and which are rejected before anything is sent.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { runInNewContext } from "node:vm";
import { FakeCluster } from "./fake_cluster.ts";

const BYTES = Uint8Array.of(1, 2, 3, 255);

Deno.test("every binary type is stored as bytes by set(), batch() and atomic()", async () => {
  await using kv = await new FakeCluster().connect();
  const padded = Uint8Array.of(9, 9, ...BYTES, 9).buffer;
  const shared = new SharedArrayBuffer(4);
  new Uint8Array(shared).set(BYTES);
  const values = [
    BYTES.buffer,
    shared,
    new DataView(padded, 2, 4),
    new Blob([BYTES]),
    new File([BYTES], "a.json", { type: "application/json" }),
    runInNewContext("Uint8Array.of(1, 2, 3, 255)"),
    runInNewContext("Uint8Array.of(1, 2, 3, 255).buffer"),
  ];
  for (const value of values) {
    await kv.set("a", value);
    await kv.batch([{ op: "put", key: "b", value }]);
    await kv.atomic().delete("a0").set("c", value).commit();
    for (const key of ["a", "b", "c"]) {
      assertEquals((await kv.get(key)).value, BYTES);
      await kv.delete(key);
    }
  }
});

Deno.test("bytes of another realm can be a key and a prefix", async () => {
  await using kv = await new FakeCluster().connect();
  const key = runInNewContext("Uint8Array.of(97)");
  await kv.set(key, 1);
  assertEquals([(await kv.get("a")).value, await kv.count(key)], [1, 1]);
});

class Secretive {
  #amount = 1;
  get amount() {
    return this.#amount;
  }
}

Deno.test("with strict, a value whose content JSON would lose is rejected at any depth", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ strict: true });
  const lossy = [
    ...[new Map([[1, 2]]), new Set([1]), new WeakMap(), runInNewContext("new Map([[1, 2]])")],
    ...[Promise.resolve(1), /a/, Object.assign(new Error("a"), { code: 1 }), new Secretive()],
    ...[new Headers({ a: "b" }), new URLSearchParams("a=b"), new Response(), [1].values()],
    ...[
      [Float32Array.of(1)],
      NaN,
      Infinity,
      [() => {}],
      [Symbol()],
      { a: BYTES },
      [BYTES.buffer],
      [new Blob()],
    ],
  ];
  for (const value of lossy.flatMap((value) => [value, { a: [value] }])) {
    await assertRejects(() => kv.set("a", value), TypeError, "would lose");
    await assertRejects(() => kv.batch([{ op: "put", key: "a", value }]), TypeError, "would lose");
    await assertRejects(() => kv.txn({ then: [{ op: "put", key: "a", json: value }] }), TypeError);
    await assertRejects(() => kv.queue("q").send(value), TypeError, "would lose");
    assertThrows(() => kv.atomic().set("a", value), TypeError, "would lose");
  }
  await assertRejects(() => kv.set("a", { b: [0, new Set()] }), TypeError, 'Set at "b.1"');
  assertEquals(cluster.seen, []);
});

Deno.test("dates, undefined members, instances and toJSON keep their JSON form", async () => {
  await using kv = await new FakeCluster().connect();
  class Point {
    x = 1;
  }
  const value = {
    date: new Date(0),
    gone: undefined,
    list: [undefined],
    point: new Point(),
    bare: Object.create(null),
    foreign: runInNewContext("({ a: {} })"),
    custom: Object.assign(new Map(), { toJSON: () => 1 }),
  };
  await kv.set("a", value);
  assertEquals((await kv.get("a")).value, JSON.parse(JSON.stringify(value)));
});

/** The ways to store a value, each of which returns what a read then gives. */
const WRITES = [
  async (kv, value) => (await kv.set("a", value), (await kv.get("a")).value),
  async (
    kv,
    value,
  ) => (await kv.batch([{ op: "put", key: "b", value }]), (await kv.get("b")).value),
  async (kv, value) => (await kv.atomic().set("c", value).commit(), (await kv.get("c")).value),
  async (kv, json) =>
    (await kv.txn({ then: [{ op: "put", key: "d", json }, { op: "get", key: "d" }] }))
      .results[1].entry.value,
  async (kv, value) => (await kv.transact((tx) => tx.set("e", value)), (await kv.get("e")).value),
  async (kv, value) => {
    const queue = kv.queue(crypto.randomUUID());
    await queue.send(value);
    return (await queue.tryReceive()).value;
  },
];

Deno.test("without strict, members and typed arrays are stored as JSON.stringify gives them", async () => {
  await using kv = await new FakeCluster().connect();
  const members = { id: BYTES, at: new Date(0), none: null, empty: {} };
  const typed = [Float32Array.of(0.5, 1.5), Int16Array.of(-1), new Float64Array()];
  for (const value of [members, { gone: undefined }, ...typed]) {
    for (const write of WRITES) {
      assertEquals(await write(kv, value), JSON.parse(JSON.stringify(value)), String(write));
    }
  }
});

Deno.test("a value of which JSON would lose a part is rejected before anything is sent", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const error = Object.assign(new Error("refused"), { code: "E1" });
  for (const part of [new Map([[1, 2]]), Promise.resolve(1), error, new Secretive(), Infinity]) {
    for (const write of WRITES) {
      await assertRejects(() => write(kv, part), TypeError, "would lose");
      await assertRejects(() => write(kv, { a: [part] }), TypeError, "would lose");
    }
  }
  assertEquals(cluster.seen, []);
});
