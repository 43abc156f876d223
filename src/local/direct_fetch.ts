// A `fetch` that reaches the local node without a proxy. The runtime's `fetch` sends even loopback
// requests to a configured proxy, which cannot reach the node.

import { Agent, request } from "node:http";
import process from "node:process";
import { Readable } from "node:stream";

const PROXY_VARIABLES = ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"];

export interface DirectFetch {
  /** Replacement for `fetch`, for the SDK's requests only. It never resends a request. */
  readonly fetch: typeof fetch;
  close(): void;
}

/** Returns a direct `fetch`, or undefined if no proxy is configured. */
export function bypassProxy(): DirectFetch | undefined {
  if (!PROXY_VARIABLES.some((name) => process.env[name])) return undefined;
  // Only the global agent follows the proxy variables.
  const agent = new Agent({ keepAlive: true });
  const send: typeof fetch = (url, { method, headers, body, signal } = {}) =>
    new Promise((resolve, reject) => {
      const options = { agent, method, signal: signal ?? undefined };
      const sent = request(String(url), { ...options, headers: headers as Record<string, string> });
      sent.on("error", reject).on("response", (response) => {
        const init = { status: response.statusCode, headers: response.headers as HeadersInit };
        resolve(new Response(Readable.toWeb(response) as ReadableStream, init));
      });
      sent.end(body ?? undefined);
    });
  return { fetch: send, close: () => agent.destroy() };
}
