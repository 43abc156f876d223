// A tour of the SDK's features that runs in any runtime. Each step takes a client, a key prefix of
// its own and a function that kills a node, and throws if a result is wrong.

function same(actual, expected) {
  const [a, b] = [actual, expected].map((value) => JSON.stringify(value));
  if (a !== b) throw new Error(`expected ${b}, got ${a}`);
}

const times = (count, run) => Promise.all(Array.from({ length: count }, (_, i) => run(i)));
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

export const TOUR = {
  async values(kv, p) {
    for (let i = 1; i <= 20; i++) same(Number((await kv.increment(`${p}n`)).value), i);
    await times(200, (i) => kv.set(`${p}m${i}`, { i, text: "é€".repeat(500) }));
    const entries = await kv.getMany(Array.from({ length: 200 }, (_, i) => `${p}m${i}`));
    same(entries.map(({ value }) => value.i), entries.map((_, i) => i));
    await kv.set(`${p}blob`, new Blob(["ab"]));
    same([...(await kv.get(`${p}blob`)).value], [97, 98]);
    // A range deletion is a write without a body.
    same((await kv.clear(p)).deletedCount, 202);
  },

  /** Large values are not batched, so their keys are in the request line. */
  async largeValues(kv, p) {
    const keys = ["a//b/../c", "100%+ ?#;\\", "x/ttl"].map((key) => p + key).sort();
    for (const key of keys) {
      await kv.set(key, new Uint8Array(100_000).fill(200));
      same((await kv.get(key)).value?.[99_999], 200);
    }
    const stored = [];
    for await (const { key } of kv.list(p, { keysOnly: true })) stored.push(key);
    same(stored, keys);
  },

  async transactions(kv, p) {
    await kv.set(`${p}from`, "5");
    const move = () =>
      kv.atomic().increment(`${p}from`, -1, { min: 0 }).increment(`${p}to`).commit();
    same((await times(8, move)).filter(({ ok }) => ok).length, 5);
    same((await kv.getMany([`${p}from`, `${p}to`])).map(({ value }) => value), ["0", "5"]);
  },

  async locks(kv, p) {
    let holders = 0;
    await times(6, async () => {
      const lock = await kv.lock(p.replace("/", ""), { timeoutMs: 60_000 });
      same(++holders, 1);
      await sleep(30);
      holders--;
      await lock.release();
    });
  },

  /** These calls combine the caller's signal with one of their own. */
  async signals(kv, p) {
    const signal = AbortSignal.timeout(60_000);
    const name = p.replace("/", "");
    const leadership = await kv.elect(name, "me", { signal });
    same((await kv.leader(name)).value, "me");
    const stop = new AbortController();
    const rival = kv.elect(name, "you", { signal: stop.signal }).then(() => "won", () => "stopped");
    await sleep(100);
    stop.abort();
    same(await rival, "stopped");
    await leadership.release();
    const messages = kv.queue(name).receive({ signal });
    const received = messages.next();
    await sleep(100);
    await kv.queue(name).send("job");
    await (await received).value.done();
    await messages.return();
    for await (const entry of kv.list(p, { signal })) same(entry, undefined);
  },

  async watches(kv, p) {
    const signal = AbortSignal.timeout(30_000);
    const watches = Array.from({ length: 4 }, () => kv.watch({ prefix: p }, { signal }));
    await Promise.all(watches.map(({ ready }) => ready));
    await kv.set(`${p}k`, "v");
    for (const watch of watches) {
      same((await watch.next()).value?.value, "v");
      await watch.return();
    }
  },

  async cache(kv, p) {
    await kv.set(`${p}k`, "v");
    const cache = await kv.cache(p);
    same([cache.size, (await kv.get(`${p}k`, { consistency: "stale" })).value], [1, "v"]);
    await cache.close();
  },

  async killedNode(kv, p, killNode) {
    const options = { timeoutMs: 60_000 };
    await times(8, async (worker) => {
      for (let i = 0; i < 15; i++) {
        if (worker === 0 && i === 3) await killNode();
        await kv.increment(`${p}${worker}`, 1, options);
      }
      same((await kv.get(`${p}${worker}`, options)).value, "15");
    });
  },
};
