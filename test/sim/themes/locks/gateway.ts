// A simulated reverse proxy in front of the nodes. Like a real one, it can give a request up while a
// node is still working on it, and can send one request to several nodes.

export const GATEWAY_URL = "http://gateway:80";

/** How a gateway gives a request up: with an error page, or by resetting the client's connection. */
export type Cut = 502 | 504 | "reset";

/** A request that awaits its response. */
export interface Exchange {
  readonly path: string;
  readonly body: string;
  /** Fails the request for its client. The nodes see the disconnect after `closeAfterMs`. */
  cut(how: Cut, closeAfterMs?: number): void;
  /** Sends a copy to another node, whose response the client gets instead. */
  repeat(node: string, closeAfterMs?: number): void;
}

export class Gateway {
  /** Time without a response after which the gateway answers 504. */
  timeoutMs = 60_000;
  readonly open = new Set<Exchange>();
  onRequest = (_exchange: Exchange) => {};
  /** Callback that runs when a node's connection closes before its response has ended. */
  onDisconnect = (_exchange: Exchange) => {};

  /** @param pickNode returns the name of the node for the next request */
  constructor(readonly send: typeof fetch, public pickNode: () => string) {}

  cutAll(how: Cut, closeAfterMs = 0): void {
    for (const exchange of [...this.open]) exchange.cut(how, closeAfterMs);
  }

  /** The `fetch` of a client that reaches only the gateway. Responses are buffered. */
  readonly fetch: typeof fetch = (input, init = {}) =>
    new Promise((resolve, reject) => {
      const url = new URL(String(input));
      if (url.hostname !== new URL(GATEWAY_URL).hostname) {
        return reject(new TypeError("client error (Connect): connection refused"));
      }
      if (init.signal?.aborted) return reject(init.signal.reason);
      let upstream: AbortController;
      const end = () => (clearTimeout(timer), this.open.delete(exchange));
      const detach = (closeAfterMs = 0) => {
        const connection = upstream;
        setTimeout(() => (connection.abort(), this.onDisconnect(exchange)), closeAfterMs);
      };
      const forward = async (node: string) => {
        const own = upstream = new AbortController();
        url.hostname = node;
        try {
          const response = await this.send(url, { ...init, signal: own.signal });
          const body = response.body && await response.arrayBuffer();
          if (own === upstream && end()) resolve(new Response(body, response));
        } catch {
          if (own === upstream && end()) resolve(new Response("<html>", { status: 502 }));
        }
      };
      const exchange: Exchange = {
        path: url.pathname,
        body: typeof init.body === "string"
          ? init.body
          : new TextDecoder().decode(init.body as Uint8Array | undefined),
        cut(how, closeAfterMs) {
          if (!end()) return;
          detach(closeAfterMs);
          if (how === "reset") reject(new TypeError("connection reset"));
          else resolve(new Response("<html>", { status: how }));
        },
        repeat: (node, closeAfterMs) => {
          if (!this.open.has(exchange)) return;
          detach(closeAfterMs);
          forward(node);
        },
      };
      const timer = setTimeout(() => exchange.cut(504), this.timeoutMs);
      init.signal?.addEventListener("abort", () => {
        if (end()) (detach(), reject(init.signal!.reason));
      });
      this.open.add(exchange);
      forward(this.pickNode());
      this.onRequest(exchange);
    });
}
