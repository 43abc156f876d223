// Example: an edge server that serves settings from a client-side cache, and accepts votes while
// the cluster is unreachable.
//
//   deno run --allow-net src/client/examples/edge.ts 8080 http://127.0.0.1:7001
//   curl http://127.0.0.1:8080/theme            served from memory, with an Age header
//   curl -X POST http://127.0.0.1:8080/vote/a   counted once, when the cluster is reachable

import { connect, PontoonError } from "../mod.ts";

const [port = "8080", ...nodes] = Deno.args;
await using kv = await connect(nodes.length > 0 ? nodes : "http://127.0.0.1:7001");
await using cache = await kv.cache({ prefix: "settings/" });

/** Votes that are not stored in the cluster yet. A production server would keep them on disk. */
const outbox = new Map<string, string>();

async function sendVotes(): Promise<void> {
  for (const [id, choice] of outbox) {
    try {
      // The check on the vote's unique key makes resending idempotent.
      await kv.atomic().check({ key: `vote/${id}`, revision: 0 }).set(`vote/${id}`, choice)
        .increment(`votes/${choice}`).commit();
      outbox.delete(id);
    } catch (error) {
      if (!(error instanceof PontoonError)) throw error;
      return; // The next interval retries.
    }
  }
}

const sending = setInterval(sendVotes, 1000);
const server = Deno.serve({ hostname: "127.0.0.1", port: Number(port) }, async (request) => {
  const [, kind, choice] = new URL(request.url).pathname.split("/");
  if (request.method === "POST" && kind === "vote" && choice) {
    outbox.set(crypto.randomUUID(), choice);
    sendVotes();
    return new Response("taken\n", { status: 202 });
  }
  const { value } = await kv.get(`settings/${kind}`, { consistency: "stale" });
  const headers = { "age": String(Math.floor(cache.ageMs / 1000)) };
  return value === null
    ? new Response("no such setting\n", { status: 404, headers })
    : Response.json(value, { headers });
});
await server.finished;
clearInterval(sending);
