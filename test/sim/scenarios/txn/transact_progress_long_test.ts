// Tests that `kv.transact` finishes under contention, through its queue, snapshots and reservations.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { RESERVATION_LEASE_MS } from "../../../../src/base/limits.ts";
import { PontoonError } from "../../../../src/client/mod.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";
import { range } from "../../../support/arrays.ts";

const SHAPE = { nodes: 3, partitions: 4 };
const sum = (values) => values.reduce((a, b) => a + Number(b ?? 0), 0);
const addOne = async (tx, key) => tx.set(key, `${Number(await tx.get(key) ?? 0) + 1}`);

async function measure(work) {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Returns a `fetch` that counts the requests that pin and that reserve. */
function counting(fetch) {
  const counts = { pins: 0, reservations: 0 };
  const counted = (url, init) => {
    if (init.method === "POST" && url.includes("/keys/moment")) counts.pins++;
    if (`${init.body}`.includes('"reserve"')) counts.reservations++;
    return fetch(url, init);
  };
  return { counts, fetch: counted };
}

/** Moves one unit between neighbouring keys, without end. */
function transfers(kv, keys) {
  let i = 0;
  const next = () => keys[i++ % keys.length];
  return repeat(() => kv.atomic().increment(next(), -1).increment(next(), 1).commit());
}

Deno.test("a client's calls on one hot key commit in arrival order, with one rerun each", () =>
  withSdkCluster({ nodes: 1, partitions: 1 }, async ({ connect }) => {
    const kv = await connect();
    const order = [];
    let runs = 0;
    await Promise.all(
      range(16).map(async (loop) => {
        for (let i = 0; i < 4; i++) {
          await kv.transact((tx) => (runs++, addOne(tx, "hot")));
          order.push(loop);
        }
      }),
    );
    assertEquals(order.slice(16), order.slice(0, -16));
    assertEquals([(await kv.get("hot")).value, runs <= 2 * 64], ["64", true]);
  }));

Deno.test("a callback that hangs in its turn holds up the queue only briefly", () =>
  withSdkCluster({ nodes: 1, partitions: 1 }, async ({ connect }) => {
    const kv = await connect();
    let runs = 0;
    await kv.transact(async (tx) => {
      await addOne(tx, "k");
      if (runs++ === 0) await kv.increment("k");
      else if (runs === 2) await kv.transact((inner) => addOne(inner, "k"));
    });
    assertEquals((await kv.get("k")).value, "3");
  }));

for (const prefix of ["account/", "{bank}"]) {
  Deno.test(`an audit of ${prefix} beside a writer runs once on a snapshot, and never reserves`, () =>
    withSdkCluster(SHAPE, async ({ cluster, connect, fetch }) => {
      const { counts, fetch: counted } = counting(fetch);
      const [kv, writer] = [await connect({ fetch: counted }), await connect()];
      const keys = range(12).map((i) => prefix + i);
      await writer.transact((tx) => keys.forEach((key) => tx.set(key, "0", { ttlMs: 600_000 })));
      {
        await using _writer = transfers(writer, keys);
        const audits = [
          [2, async (tx) => (await tx.list(prefix), await sleep(50), await tx.listEntries(prefix))],
          [3, async (tx) => {
            const entries = [];
            for (const key of keys) entries.push(await sleep(20).then(() => tx.getEntry(key)));
            return entries;
          }],
        ];
        for (const [runsMax, audit] of audits) {
          // There are more of them than snapshots fit on a node.
          await Promise.all(
            range(20).map(async () => {
              let runs = 0;
              const entries = await kv.transact((tx) => (runs++, audit(tx)));
              assertEquals([entries.length, sum(entries.map(({ value }) => value))], [12, 0]);
              assert(runs <= runsMax && entries.every(({ ttlMs }) => ttlMs > 0), `${runs} runs`);
            }),
          );
        }
      }
      await sleep(100);
      const pinned = cluster.nodes.flatMap(({ process }) =>
        process.running.node.hosting.pinnedViews.pinned
      );
      assertEquals([counts, pinned], [{ pins: 40, reservations: 0 }, []]);
    }));
}

Deno.test("a rerun fetches its few keys at once, and needs no snapshot", () =>
  withSdkCluster({ nodes: 1, partitions: 2 }, async ({ connect, fetch }) => {
    const { counts, fetch: counted } = counting(fetch);
    const kv = await connect({ fetch: counted });
    const seen = await kv.transact(async (tx) => {
      const a = await tx.get("a");
      await kv.atomic().increment("a").increment("b").commit();
      return [a, await tx.get("b")];
    });
    assertEquals([seen, counts.pins], [["1", "1"], 0]);
  }));

Deno.test("a run whose snapshot is lost starts again", () =>
  withSdkCluster({ nodes: 1, partitions: 2 }, async ({ cluster, connect }) => {
    const kv = await connect();
    const { pinnedViews } = cluster.nodes[0].process.running.node.hosting;
    let runs = 0;
    await kv.transact(async (tx) => {
      await tx.list("p/");
      await kv.set(`p/${++runs}`, 1);
      if (runs === 2) pinnedViews.release(pinnedViews.pinned[0]);
      await tx.get("x");
    });
    assertEquals(runs, 3);
  }));

Deno.test("a slow transaction gets its turn beside steady writers of its keys and ranges", () =>
  withSdkCluster(SHAPE, async ({ connect }) => {
    const [kv, writer] = [await connect(), await connect()];
    const keys = range(36).map((i) => `account/${i}`);
    let [added, increments] = [0, 0];
    const callbacks = [
      async (tx) => (await addOne(tx, "hot"), await sleep(50)),
      async (tx) => tx.set("total", sum((await tx.list("account/")).map(({ value }) => value))),
      async (tx) => {
        const values = [];
        for (const key of keys) values.push(await tx.get(key));
        tx.set("total", sum(values));
      },
    ];
    {
      await using _transfers = transfers(writer, keys);
      await using _inserts = repeat(() => writer.set(`account/new/${added++ % 20}`, "0"));
      await using _hot = repeat(() => writer.increment("hot").then(() => increments++));
      for (const callback of callbacks) {
        let runs = 0;
        await kv.transact((tx) => (runs++, callback(tx)));
        assert(runs <= 4, `${runs} runs of ${callback}`);
        assertEquals((await kv.get("total")).value ?? 0, 0);
      }
    }
    assertEquals((await kv.get("hot")).value, `${increments + 1}`);
  }));

Deno.test("a callback's reads renew its reservation, even if they need no request", () =>
  withSdkCluster({ nodes: 1, partitions: 1 }, async ({ connect }) => {
    const [kv, writer] = [await connect(), await connect()];
    await using _hot = repeat(() => writer.increment("hot").then(() => sleep(200)));
    let runs = 0;
    await kv.transact(async (tx) => {
      runs++;
      await addOne(tx, "hot");
      for (const i of [0, 1, 2, 0, 1, 2]) {
        await sleep(RESERVATION_LEASE_MS / 2).then(() => tx.get(`x${i}`));
      }
    });
    assertEquals(runs, 3);
  }));

Deno.test("a reservation ends with its run, and lapses if its callback stalls", () =>
  withSdkCluster(SHAPE, async ({ connect }) => {
    // A holder's requests must not wait for the permit of a write that waits for the holder.
    const [kv, other] = [await connect({ maxInFlight: 1 }), await connect()];
    const write = () => measure(() => other.increment("k"));
    const inThirdRun = (act) => {
      let runs = 0;
      return kv.transact(async (tx) => {
        await addOne(tx, "k");
        if (++runs < 3) await write();
        else await act();
      });
    };
    let waiting;
    assert(await measure(() => inThirdRun(() => (waiting = kv.increment("k"), sleep(20)))) < 200);
    assertEquals((await waiting).value, 4n);
    assert(await write() < 100);
    await assertRejects(() => inThirdRun(() => Promise.reject(new Error("no"))), Error, "no");
    assert(await write() < 100);
    let waitedMs;
    await inThirdRun(async () => waitedMs ??= await write());
    assert(waitedMs > 500 && waitedMs < RESERVATION_LEASE_MS + 200, `${waitedMs} ms`);
  }));

Deno.test("contradictory fields about snapshots and reservations are rejected", () =>
  withSdkCluster({ nodes: 1, partitions: 2 }, async ({ connect }) => {
    const kv = await connect();
    const [get, remove] = [[{ op: "get", key: "k" }], [{ op: "delete", key: "k" }]];
    const reserve = [{ key: "k" }];
    const documents = [
      { snapshot: "s", then: remove },
      { snapshot: "s", then: get, if: [{ key: "k", exists: true }] },
      { snapshot: "s!", then: get },
      { snapshot: "s" },
      { reserve, then: remove },
      { reserve, reservation: "1-1" },
      { reserve: [{}] },
      { reserve: [{ start: "b", end: "a" }] },
      { reserve: range(33).map((i) => ({ start: `${i}`, end: `${i}z` })) },
      { reserve: range(5200).map((i) => ({ key: `${i}` })) },
      { reservation: "x", then: get },
      { release: true, then: get },
    ];
    for (const document of documents) {
      const error = await assertRejects(() => kv.txn(document), PontoonError);
      assertEquals(error.status, 400, JSON.stringify(document).slice(0, 80));
    }
    const gone = await assertRejects(() => kv.txn({ snapshot: "s", then: get }), PontoonError);
    assertEquals(gone.code, "history-gone");
    assert((await kv.txn({ reservation: "7-1-999", release: true, then: remove })).succeeded);
    assert((await kv.txn({ reserve: range(5000).map((i) => ({ key: `${i}` })) })).reservation);
  }));

Deno.test("a transaction that gets neither a snapshot nor a reservation runs optimistically", () =>
  withSdkCluster({ nodes: 1, partitions: 2 }, async ({ connect, fetch }) => {
    const denial = () =>
      Response.json({ code: "forbidden", retryable: false, outcome: "none" }, { status: 403 });
    const kv = await connect({
      fetch: async (url, init) =>
        /moment|"reserve"/.test(url + init.body) ? denial() : await fetch(url, init),
    });
    for (const hasGuard of [false, true]) {
      let runs = 0;
      await kv.transact(async (tx) => {
        if (hasGuard) tx.guard({ guard: { key: "g", exists: false } });
        await tx.list("p/");
        if (++runs < 4) await kv.increment("p/1");
        await tx.get("x");
      });
      assertEquals(runs, 4);
    }
  }));
