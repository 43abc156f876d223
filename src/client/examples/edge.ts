// Example: an edge server that serves settings from a client-side cache, also while the cluster is
// unreachable. For writes in an outage, see docs/tutorials/till.md.
//
//   deno run --allow-net src/client/examples/edge.ts 8080 http://127.0.0.1:7001
//   curl http://127.0.0.1:8080/theme            served from memory, with an Age header

import { connect } from "../mod.ts";

const [port = "8080", ...nodes] = Deno.args;
await using kv = await connect(nodes.length > 0 ? nodes : "http://127.0.0.1:7001");
await using cache = await kv.cache({ prefix: "settings/" });

const server = Deno.serve({ hostname: "127.0.0.1", port: Number(port) }, async (request) => {
  const { pathname } = new URL(request.url);
  const { value } = await kv.get(`settings${pathname}`, { consistency: "stale" });
  const headers = { "age": String(Math.floor(cache.ageMs / 1000)) };
  return value === null
    ? new Response("no such setting\n", { status: 404, headers })
    : Response.json(value, { headers });
});
await server.finished;
