// Baseline for replicated writes over HTTP. The gap between it and Pontoon is the cost of Raft,
// conditions, validation and headers.
//
//   deno run -A no_consensus_baseline.ts PORT DIR FOLLOWER_PORT FOLLOWER_PORT

import { Hono } from "hono";
import { BaselineLog } from "./baseline_log.ts";

const [port, dir, ...followerPorts] = Deno.args;
const log = await BaselineLog.open(dir, followerPorts);
const values = new Map<string, Uint8Array>();
const app = new Hono();
app.put("/key/:key", async (context) => {
  const value = new Uint8Array(await context.req.arrayBuffer());
  await log.commit(value);
  values.set(context.req.param("key"), value);
  return context.json({ ok: true }, 201);
});
app.get("/key/:key", (context) => {
  const value = values.get(context.req.param("key"));
  return value === undefined ? context.notFound() : context.body(value.slice().buffer);
});
Deno.serve({ hostname: "127.0.0.1", port: Number(port), onListen: () => {} }, app.fetch);
