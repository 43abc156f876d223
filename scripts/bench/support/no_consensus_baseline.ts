// Baseline for replicated writes over HTTP to one leader. The gap between it and Pontoon is the cost
// of Raft, conditions, validation and headers.
//
//   deno run -A no_consensus_baseline.ts PORT DIR PEER_PORT EARLIER_PEER_PORT…

import { Buffer } from "node:buffer";
import { Hono } from "hono";
import { BaselineNode } from "./baseline_node.ts";

const [port, ...rest] = Deno.args;
const node = await BaselineNode.start(rest);
const values = new Map<string, Uint8Array>();
const app = new Hono();
app.put("/key/:key", async (context) => {
  const value = new Uint8Array(await context.req.arrayBuffer());
  await node.commit(Buffer.from(value.buffer).toString("latin1"));
  values.set(context.req.param("key"), value);
  return context.json({ ok: true }, 201);
});
app.get("/key/:key", (context) => {
  const value = values.get(context.req.param("key"));
  return value === undefined ? context.notFound() : context.body(value.slice().buffer);
});
Deno.serve({ hostname: "127.0.0.1", port: Number(port), onListen: () => {} }, app.fetch);
