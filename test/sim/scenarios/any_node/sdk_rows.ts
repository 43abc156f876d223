// The SDK's rows of the table in `clients_test.ts`.

import { assert, assertEquals } from "@std/assert";
import { connect, type Kv } from "../../../../src/client/mod.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { type Row, type Scene, until } from "./scene.ts";

const STALE = { consistency: "stale" } as const;

/** Returns a row with a client of its own, which has measured every node. */
function sdkRow(name: string, start: (kv: Kv, scene: Scene) => ReturnType<Row["start"]>): Row {
  return {
    name: `SDK ${name}`,
    async start(scene) {
      const kv = await connect(scene.urls, { fetch, fetchMayResend: false });
      // A node that has not been measured counts as the nearest.
      for (const _ of scene.urls) await kv.count({ prefix: "none/" });
      await sleep(200);
      return await start(kv, scene);
    },
  };
}

export const SDK_ROWS: readonly Row[] = [
  sdkRow("write and read", (kv) =>
    Promise.resolve(async () => {
      await kv.set("call", 1);
      assertEquals((await kv.get("call")).value, 1);
    })),
  sdkRow("transaction", (kv) =>
    Promise.resolve(async () => {
      const atomic = kv.atomic();
      for (const key of "abcdef") atomic.set(`txn/${key}`, 1);
      assert((await atomic.commit()).ok);
      assertEquals(await kv.count({ prefix: "txn/" }), 6);
    })),
  sdkRow("bounded stale read", (kv, { other }) =>
    Promise.resolve(async () => {
      const read = () => kv.get("bounded", { ...STALE, maxStalenessMs: 500 });
      const detected = sleep(4000);
      await other.set("bounded", 1);
      await until(async () => (await read()).value === 1);
      await detected;
      await read();
      // The client remembers the node, so no later read waits for it.
      for (const endMs = performance.now() + 2500; performance.now() < endMs; await sleep(100)) {
        const startMs = performance.now();
        await read();
        assert(performance.now() - startMs < 500, "a later read has waited");
      }
    })),
  sdkRow("stale list", (kv) =>
    Promise.resolve(async () => {
      await kv.set("list/a", 1);
      assertEquals((await Array.fromAsync(kv.list({ prefix: "list/" }, STALE))).length, 1);
    })),
  sdkRow("watch", async (kv, { other }) => {
    const watch = kv.watch({ prefix: "watch/" });
    await watch.ready;
    return async () => {
      await other.set("watch/a", 1);
      assertEquals((await watch.next()).value.key, "watch/a");
    };
  }),
  sdkRow("new watch", async (kv, { other }) => {
    const after = (await kv.changes({ prefix: "late/" })).cursor;
    return async () => {
      await other.set("late/a", 1);
      assertEquals((await kv.watch({ prefix: "late/" }, { after }).next()).value.key, "late/a");
    };
  }),
  ...["cache/", "{cache}/"].map((prefix) =>
    sdkRow(`cache of ${prefix}`, async (kv, { other }) => {
      const cache = await kv.cache({ prefix });
      return async () => {
        await other.set(`${prefix}a`, 1);
        await until(() => cache.size === 1);
      };
    })
  ),
  sdkRow("lock waiter", async (kv, { other }) => {
    const held = await other.lock("awaited");
    const waiting = kv.lock("awaited");
    return async () => {
      await held.release();
      assert((await waiting).token > held.token);
    };
  }),
  sdkRow("lock holder", async (kv, { other }) => {
    const held = await kv.lock("held", { ttlMs: 9000 });
    return async () => {
      await sleep(9000);
      assert(!held.signal.aborted, "the lock was lost");
      assertEquals(await other.tryLock("held"), undefined);
    };
  }),
  sdkRow("queue", (kv, { other }) => {
    const received = kv.queue("jobs").receive().next();
    return Promise.resolve(async () => {
      await other.queue("jobs").send("job");
      assertEquals((await received).value!.value, "job");
    });
  }),
];
