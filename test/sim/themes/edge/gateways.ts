// What captive portals and gateways do to the requests that pass them.

import type { Gateway } from "../../world/sim_edge.ts";

function respond(status: number, type: string, body: string, more = {}): () => Response {
  return () => new Response(body, { status, headers: { "content-type": type, ...more } });
}

const NO_SNIFF = { "x-content-type-options": "nosniff" };

/** Responses that no node has sent. */
export const FOREIGN_RESPONSES: readonly (() => Response)[] = [
  respond(200, "text/html", "<h1>Please sign in</h1>"),
  respond(200, "application/json", '{"captive":true}'),
  respond(302, "text/html", "", { location: "https://portal.example/" }),
  respond(403, "application/json", '{"code":"forbidden","message":"Forbidden"}'),
  respond(404, "text/plain; charset=utf-8", "404 page not found\n", NO_SNIFF),
  respond(503, "text/plain", "upstream reset", NO_SNIFF),
  respond(504, "application/problem+json", '{"type":"about:blank","status":504}'),
];

/** Acts as nginx does if a node's connection breaks before its response to a write. */
export const resendLikeNginx: Gateway = async (send, { method }) => {
  if (method === "PUT" || method === "DELETE") await (await send()).arrayBuffer();
  return await send();
};
