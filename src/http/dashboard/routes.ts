// Serves the dashboard page (`GET /` from a browser) and `GET /dashboard/events`. The page contains
// no data and needs no token. It fetches data like any other client, under the same access rules.

import type { Principal } from "../../auth/mod.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import type { RouteDeps } from "../context.ts";
import { problem } from "../problem.ts";
import { parseQuery, splitUrl } from "../request_key.ts";
import { DashboardFeed } from "./feed.ts";

const EVENTS_TYPE = "text/event-stream";

/** Reports whether the client accepts HTML, as a browser does and curl by default does not. */
export function wantsPage(request: Request): boolean {
  return /\btext\/html\b/.test(request.headers.get("accept") ?? "");
}

interface Page {
  readonly html: string;
  readonly headers: Record<string, string>;
}

export class DashboardRoutes {
  readonly #options: RouteDeps;
  readonly #feed: DashboardFeed;
  /** The page, by whether it is served at an alias of `/`. */
  readonly #pages = new Map<boolean, Promise<Page>>();

  constructor(options: RouteDeps) {
    this.#options = options;
    this.#feed = new DashboardFeed(options.service, options.clock);
  }

  /** Serves the page. Its script and style are loaded on the first request. */
  async page(request: Request): Promise<Response> {
    const isAlias = splitUrl(request.url).path !== "/";
    if (!this.#pages.has(isAlias)) this.#pages.set(isAlias, this.#build(isAlias));
    const { html, headers } = await this.#pages.get(isAlias)!;
    // A proxy that compresses the page puts `W/` before its tag, or a suffix behind it.
    if (request.headers.get("if-none-match")?.includes(headers.etag.slice(0, -1))) {
      return new Response(null, { status: 304, headers });
    }
    return new Response(html, { headers });
  }

  async #build(isAlias: boolean): Promise<Page> {
    const { pageHtml, PAGE_SCRIPT, PAGE_STYLE } = await import("../../dashboard/html.ts");
    const html = pageHtml(isAlias);
    const hash = (text: string) => this.#options.digest.sha256(utf8Bytes(text)).toBase64();
    return {
      html,
      headers: {
        "content-type": "text/html; charset=utf-8",
        "cache-control": "no-cache",
        "etag": `"${hash(html).slice(0, 22)}"`,
        "vary": "accept",
        // The page displays untrusted keys and values, which must never run as code or load
        // resources.
        "content-security-policy": [
          "default-src 'none'",
          `script-src 'sha256-${hash(PAGE_SCRIPT)}'`,
          `style-src 'sha256-${hash(PAGE_STYLE)}'`,
          "connect-src 'self'",
          "img-src data:",
          "base-uri 'none'",
          "form-action 'none'",
          "frame-ancestors 'none'",
        ].join("; "),
        "x-content-type-options": "nosniff",
        "referrer-policy": "no-referrer",
      },
    };
  }

  /** Handles `GET /dashboard/events`. Throws `RequestError`. */
  events(request: Request, principal: Principal | undefined): Response {
    parseQuery(splitUrl(request.url).query, []);
    const stream = this.#feed.open({
      hidesKeys: principal?.prefixes !== undefined,
      tokenName: principal?.name,
    });
    if (stream === undefined) {
      return problem(
        "overloaded",
        "Cannot open the dashboard stream: too many are open on this node",
      );
    }
    return new Response(stream, {
      headers: {
        "content-type": EVENTS_TYPE,
        // `no-transform` keeps the server from compressing, and therefore buffering, the events.
        "cache-control": "no-store, no-transform",
        "x-accel-buffering": "no",
      },
    });
  }
}
