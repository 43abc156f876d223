// Example: a Cloudflare Worker that counts page views and limits each visitor's request rate. All
// requests share one client, and so its cluster map and its session.
//
//   npm install pontoon-client.tgz
//   npx wrangler dev worker.mjs --var PONTOON_URL:http://127.0.0.1:7001
//   curl http://127.0.0.1:8787/about

import { env } from "cloudflare:workers";
import { connect, PontoonError } from "pontoon-client";

// At the top level, `connect` sends nothing. The first call fetches the cluster map.
const kv = await connect(env.PONTOON_URL.split(","), { token: env.PONTOON_TOKEN });

async function countView(request) {
  const visitor = request.headers.get("cf-connecting-ip") ?? "local";
  const { allowed, retryAfterMs } = await kv.rateLimit(visitor, { limit: 100, windowMs: 60_000 });
  if (!allowed) {
    const headers = { "retry-after": String(Math.ceil(retryAfterMs / 1000)) };
    return new Response("too many requests\n", { status: 429, headers });
  }
  const views = await kv.counter(`views${new URL(request.url).pathname}`).add();
  return new Response(`${views}\n`);
}

export default {
  async fetch(request) {
    try {
      return await countView(request);
    } catch (error) {
      if (!(error instanceof PontoonError)) throw error;
      return new Response(`${error.message}\n`, { status: error.outcome === "none" ? 503 : 504 });
    }
  },
};
