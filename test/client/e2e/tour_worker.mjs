// A worker whose requests share one client. The path names a step of the tour or an action below.

import { env } from "cloudflare:workers";
import { connect } from "pontoon-client";
import { TOUR } from "tour.mjs";

const kv = await connect(env.PONTOON_URL.split(","), { maxWatches: 16, timeoutMs: 20_000 });

const ACTIONS = {
  ...TOUR,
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
