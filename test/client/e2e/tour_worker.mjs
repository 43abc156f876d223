// A worker whose requests share one client. The path names a step of the tour or an action below.

import { env } from "cloudflare:workers";
import { connect } from "pontoon-client";
import { TOUR } from "tour.mjs";

const kv = await connect(env.PONTOON_URL.split(","), { maxWatches: 16, timeoutMs: 20_000 });

/** Paths of the subrequests. Only a request that runs alone can count them. */
const paths = [];
const send = fetch;
globalThis.fetch = (url, init) => (paths.push(new URL(url).pathname), send(url, init));

/** Reads 40 keys together, in several ways, and returns the subrequests for maps and batches. */
async function readTogether(kv, p) {
  paths.length = 0;
  const keys = Array.from({ length: 40 }, (_, i) => `{${p}}${i}`);
  await Promise.all([
    kv.getMany(keys.slice(0, 20)),
    ...keys.slice(20, 30).map((key) => kv.get(key, { signal: new AbortController().signal })),
    ...keys.slice(30).map(async (key) => await kv.get(await key)),
  ]);
  return paths.filter((path) => path !== "/health/live").join();
}

const ACTIONS = {
  ...TOUR,
  readTogether,
  /** Ends the request while a write and a watch are still in flight. */
  abandon(kv, p) {
    kv.set(`${p}k`, "v", { timeoutMs: 200 }).catch(() => {});
    kv.watch({ prefix: p });
  },
  /** Sends more writes to one partition than the session allows after an unfinished one. */
  async fillWindow(kv, p) {
    for (let round = 0; round < 9; round++) {
      await Promise.all(Array.from({ length: 1000 }, () => kv.set(`${p}k`, "v")));
    }
  },
  openCache: async (kv, p) => void await kv.cache(p, { intervalMs: 50 }),
  readStale: async (kv, p) => (await kv.get(`${p}k`, { consistency: "stale" })).value,
};

export default {
  async fetch(request) {
    const [, name, prefix] = new URL(request.url).pathname.split("/");
    try {
      return new Response(await ACTIONS[name](kv, `${prefix}/`, () => fetch(env.KILL_URL)) ?? "ok");
    } catch (error) {
      return new Response(error.stack, { status: 500 });
    }
  },
};
