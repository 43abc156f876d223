// Helpers for the browser tests of the key browser: direct access to a node, and a faulty proxy.

import type { Page } from "playwright-core";

/** Reads and writes keys beside the page. */
export class Keys {
  readonly #http: string;

  constructor(http: string) {
    this.#http = http;
  }

  /** Returns the new revision. */
  async put(key: string, body: BodyInit, type = "text/plain", query = ""): Promise<number> {
    const init = { method: "PUT", body, headers: { "content-type": type } };
    return (await (await this.fetch(key, query, init)).json()).revision;
  }

  async delete(key: string): Promise<void> {
    await (await this.fetch(key, "", { method: "DELETE" })).text();
  }

  /** Returns the value with its byte order mark, or undefined if the key does not exist. */
  async read(key: string): Promise<string | undefined> {
    const response = await this.fetch(key, "?raw");
    const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(await response.bytes());
    return response.ok ? text : undefined;
  }

  async record(key: string) {
    return await (await this.fetch(key)).json();
  }

  fetch(key: string, query = "", init?: RequestInit): Promise<Response> {
    return fetch(`http://${this.#http}/key/${encodeURIComponent(key)}${query}`, init);
  }
}

export const row = (page: Page, key: string) =>
  page.locator(".key-list li button", { hasText: key });

type Forward = () => Promise<Response>;

/** Serves a node under a path prefix. `intercept` can delay, change or replace each response. */
export class PrefixProxy implements Disposable {
  readonly url: string;
  intercept = (_request: Request, forward: Forward): Promise<Response> => forward();
  readonly #closed = new AbortController();

  constructor(http: string, prefix: string) {
    const { signal } = this.#closed;
    const { addr } = Deno.serve({
      hostname: "127.0.0.1",
      port: 0,
      signal,
      onListen() {},
      onError: () => new Response(null, { status: 502 }),
    }, async (request) => {
      const { method, headers } = request;
      const { pathname, search } = new URL(request.url);
      if (!pathname.startsWith(prefix)) return new Response(null, { status: 404 });
      const target = `http://${http}${pathname.slice(prefix.length) || "/"}${search}`;
      const body = request.body && await request.bytes();
      return await this.intercept(request, async () => {
        const received = await fetch(target, { method, headers, body });
        return new Response(received.body, received);
      });
    });
    this.url = `http://127.0.0.1:${addr.port}${prefix}`;
  }

  /** Replaces the response to the next write with a 502. The node gets the write if `isApplied`. */
  loseNextResponse({ isApplied = true } = {}): void {
    let isDue = true;
    this.intercept = async ({ method }, forward) => {
      if (!isDue || method === "GET" || method === "HEAD") return await forward();
      isDue = false;
      if (isApplied) await (await forward()).text();
      return new Response(null, { status: 502 });
    };
  }

  [Symbol.dispose](): void {
    this.#closed.abort();
  }
}
