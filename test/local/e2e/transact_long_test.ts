// Tests `kv.transact` against a real node with several partitions.

import { randomBytes } from "node:crypto";
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { connect, GuardError, PontoonError, type Transaction } from "../../../src/client/mod.ts";
import { openLocal } from "../../../src/local/mod.ts";

const options = { timeoutMs: 60_000 };

Deno.test("interactive transactions are serializable", async (t) => {
  await using kv = await openLocal({ partitions: 4 });

  for (const shop of ["{shop}", "shop/"]) {
    await t.step(`concurrent buyers get exactly two tickets in ${shop}`, async () => {
      const sold = await Promise.all([0, 1, 2, 3, 4, 5].map((i) =>
        kv.transact(async (tx) => {
          if ((await tx.list(`${shop}ada/`)).length >= 2) return false;
          tx.set(`${shop}ada/${i}`, i);
          return true;
        }, options)
      ));
      assertEquals([sold.filter(Boolean).length, await kv.count(`${shop}ada/`)], [2, 2]);
    });
  }

  await t.step("a transaction inside another does not wait for its caller", async () => {
    const inners = {
      audit: async (tx, account, id) => tx.set(`audit/${id}`, await tx.get(account)),
      sequence: async (tx, account) => {
        const [last = 0] = await Promise.all([tx.get("sequence"), tx.get(account)]);
        tx.set("sequence", last + 1);
      },
    };
    // Each turn that ran out would cost a second, and together they would exceed the timeout.
    const patience = { timeoutMs: 25_000 };
    for (const [account, inner] of Object.entries(inners)) {
      const key = `account/${account}`;
      await kv.set(key, 30);
      await Promise.all(Array.from({ length: 30 }, (_, id) =>
        kv.transact(async (tx) => {
          const balance = await tx.get(key);
          await kv.transact((nested) => inner(nested, key, id), patience);
          tx.set(key, balance - 1);
        }, patience)));
      assertEquals((await kv.get(key)).value, 0);
    }
  });

  await t.step("a read-only transaction has a unique revision by default", async () => {
    const read = async () => (await kv.txn({ then: [{ op: "get", key: "a" }] })).revision;
    assert(await read() < await read());
  });

  await t.step("a phantom ends the run even if the callback catches the error", async () => {
    let runs = 0;
    const seen = await kv.transact(async (tx) => {
      const before = await tx.list("p/");
      if (runs++ === 0) await kv.set("p/1", 1);
      return [before.length, (await tx.list("p/").catch(() => [])).length];
    }, options);
    assertEquals([seen, runs], [[1, 1], 2]);
  });

  await t.step("a limited list includes own writes in both directions", async () => {
    for (const i of [1, 2, 3, 4]) await kv.set(`l/${i}`, i);
    let ended!: Transaction;
    const lists = await kv.transact((tx) => {
      ended = tx;
      tx.delete("l/1");
      tx.set("l/5", 5);
      return Promise.all([false, true].map((reverse) => tx.list("l/", { limit: 2, reverse })));
    }, options);
    assertEquals(lists.map((list) => list.map(({ value }) => value)), [[2, 3], [5, 4]]);
    assertThrows(() => ended.set("l/6", 6), TypeError);
  });

  await t.step("5,000 keys can be read, and a later change is noticed", async () => {
    let runs = 0;
    const seen = await kv.transact(async (tx) => {
      const [first] = await Promise.all(Array.from({ length: 4999 }, (_, i) => tx.get(`w/${i}`)));
      if (runs++ === 0) await kv.atomic().set("w/0", 1).set("w/last", 1).commit();
      return [first, await tx.get("w/last")];
    }, options);
    assertEquals([seen, runs], [[1, 1], 2]);
  });

  await t.step("an idempotency key returns the first result, and rejects other data", async () => {
    const queue = kv.queue("mail");
    const send = (idempotencyKey: string) =>
      kv.transact((tx) => tx.enqueue(queue, "hi"), { ...options, idempotencyKey });
    assertEquals(await send("done/1"), await send("done/1"));
    await assertRejects(() => send("l/2"), PontoonError, "other data");
    assertEquals(await queue.size(), 1);
  });

  await t.step("a released lock fails its guard", async () => {
    const lock = await kv.lock("job");
    const count = () =>
      kv.transact((tx) => (tx.guard(lock), tx.increment("{lock/job}count")), options);
    await count();
    await lock.release();
    await assertRejects(count, GuardError);
    assertEquals((await kv.get("{lock/job}count")).value, "1");
  });

  await t.step("a lock or an empty lease guards writes in every partition", async () => {
    for (const held of [await kv.lock("wide"), await kv.lease("{cart}")]) {
      const keys = Array.from({ length: 16 }, (_, i) => `g/${i}`);
      const write = (value: number) =>
        kv.transact(async (tx) => {
          tx.guard(held);
          await tx.list("g/");
          for (const key of keys) tx.set(key, value);
        }, options);
      await write(1);
      await held.release();
      await assertRejects(() => write(2), GuardError);
      assertEquals(await kv.transact((tx) => tx.get("g/0"), options), 1);
    }
  });

  await t.step("reads and lists append nothing to any log", async () => {
    const indexes = async () => {
      const gets = Array.from({ length: 64 }, (_, i) => ({ op: "get", key: `g/${i}` } as const));
      const found = await Promise.all(gets.map((get) => kv.txn({ then: [get], unlogged: true })));
      return found.map(({ revision }) => revision);
    };
    await using kv = await openLocal({ partitions: 4 });
    for (const key of ["g/0", "g/1", "{t}a"]) await kv.set(key, 1);
    const before = await indexes();
    await kv.transact(
      async (
        tx,
      ) => [await tx.list("{t}"), await tx.get("{t}"), await tx.list("g/"), await tx.get("x")],
      options,
    );
    assertEquals(await indexes(), before);
  });

  await t.step("the guard of POST /lock fences a cross-partition transaction", async () => {
    const post = async (path: string, body: object) => {
      const headers = { "content-type": "application/json" };
      return await (await fetch(kv.url + path, {
        method: "POST",
        headers,
        body: JSON.stringify(body),
      })).json();
    };
    const { guard, token } = await post("/lock", { name: "http", ttl: 600 });
    const then = Array.from({ length: 16 }, (_, i) => ({ op: "increment", key: `h/${i}` }));
    assertEquals((await post("/txn", { if: [guard], then })).succeeded, true);
    await post("/lock/release", { name: "http", token });
    assertEquals((await post("/txn", { if: [guard], then })).succeeded, false);
    assertEquals((await kv.get("h/0")).value, "1");
  });

  await t.step("guards and the idempotency key do not count as reads", async () => {
    await using lease = await kv.lease("{many}", { ttlMs: 600_000 });
    const read = (length: number) =>
      kv.transact(async (tx) => {
        tx.guard(lease);
        await Promise.all(Array.from({ length }, (_, i) => tx.get(`m/${i}`)));
        return length;
      }, { ...options, idempotencyKey: `done/many-${length}` });
    assertEquals(await read(5000), 5000);
    await assertRejects(() => read(5001), RangeError, "at most 5000 keys");
  });

  await t.step("a large read set is not revalidated for keys that have not changed", async () => {
    let compared = 0;
    await using counted = await connect(kv.url, {
      fetch(url, init) {
        if (typeof init?.body === "string") compared += init.body.split("revision").length - 1;
        return fetch(url, init);
      },
    });
    await kv.set("s/gone", 1);
    let runs = 0;
    const seen = await counted.transact(async (tx) => {
      const first = await tx.get("s/first");
      for (let i = 0; i < 150 && runs === 0; i++) {
        await kv.set(`noise/${i % 16}`, i);
        await tx.get(`s/${i}`);
      }
      if (runs++ === 0) await kv.atomic().set("s/first", 1).delete("s/gone").commit();
      return [first, await tx.get("s/gone")];
    }, options);
    assertEquals([seen, runs], [[1, undefined], 2]);
    // Validating before every read would send over 11,000 comparisons.
    assert(compared > 0 && compared < 2000, `${compared} comparisons`);
  });

  await t.step("concurrent gets may exceed the size of one response", async () => {
    const keys = Array.from({ length: 200 }, (_, i) => `{big}${i}`);
    for (const key of keys.slice(0, 13)) await kv.set(key, randomBytes(1 << 20), options);
    const values = await kv.transact((tx) => Promise.all(keys.map((key) => tx.get(key))), options);
    assertEquals(values.filter(Boolean).length, 13);
  });

  await t.step("concurrent gets may exceed the collections that one response renders", async () => {
    const items = Array.from({ length: 9000 }, (_, i) => `${i}`);
    const keys = Array.from({ length: 24 }, (_, i) => `{lists}${i}`);
    const contentType = "application/x-redis-list+json";
    for (const key of keys) {
      await kv.addItems(key, items, { ...options, contentType, ifRevision: 0 });
    }
    const lists = await kv.transact((tx) => Promise.all(keys.map((key) => tx.get(key))), options);
    assertEquals(lists.map(({ length }) => length), keys.map(() => items.length));
  });

  await t.step("an inverted range is rejected", async () => {
    const document = { if: [{ start: "b", end: "a", others: false }] } as const;
    assertEquals((await assertRejects(() => kv.txn(document), PontoonError)).status, 400);
  });
});
