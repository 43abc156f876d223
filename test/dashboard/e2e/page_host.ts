// Helpers for the dashboard's browser tests, including a fake server that streams synthetic views.

import { assertEquals } from "@std/assert";
import type { Page } from "playwright-core";
import { pageHtml } from "../../../src/dashboard/html.ts";
import type { DashboardView } from "../../../src/dashboard/view.ts";
import { until } from "../../../scripts/support/wait.ts";
import { withWindow } from "../../support/browser.ts";

/** Timeout for conditions, long enough for a heavily loaded machine. */
export const TIMEOUT_MS = 90_000;

/** Opens `url` and runs `body`. Fails on page errors, CSP violations and cross-origin requests. */
export function withPage(
  url: string,
  body: (page: Page) => Promise<void>,
  viewport = { width: 1280, height: 900 },
): Promise<void> {
  return withWindow({ viewport }, async (page) => {
    page.setDefaultTimeout(TIMEOUT_MS);
    const problems: string[] = [];
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => {
      // Check only CSP violations, because deliberately killed nodes also cause console errors.
      if (/Content Security Policy/.test(message.text())) problems.push(message.text());
    });
    page.on("request", (request) => {
      const { origin } = new URL(request.url());
      const isOwn = origin === new URL(url).origin || request.url().startsWith("data:");
      if (!isOwn) problems.push(`cross-origin request to ${request.url()}`);
    });
    await page.goto(url);
    await body(page);
    assertEquals(problems, []);
  });
}

/** Waits until the banner is healthy. Ignores disk warnings, which parallel tests can cause. */
export async function waitUntilHealthy(page: Page): Promise<void> {
  await until("the dashboard is healthy", TIMEOUT_MS, async () =>
    await page.evaluate(`(() => {
      const banner = document.querySelector(".health");
      const findings = [...(banner?.querySelectorAll(".sentence, .more b") ?? [])];
      return findings.length > 0 && (banner.matches(".well") ||
        findings.every(({ textContent }) => /^The disks? of | leads? nothing/.test(textContent)));
    })()`) as boolean);
}

/** Waits until the map shows a leader other than `not` for the partition, and returns its name. */
export function shownLeader(page: Page, partition: number, not = ""): Promise<string> {
  return until(`partition ${partition} is shown with another leader`, TIMEOUT_MS, async () => {
    const name = await page.evaluate(`(() => {
        const at = [...document.querySelectorAll(".map thead th")].findIndex((cell) =>
          cell.textContent === "${partition}");
        const rows = [...document.querySelectorAll(".map tbody tr")];
        const row = rows.find((one) => one.cells[at]?.querySelector(".cell.leader"));
        return row?.cells[0].textContent ?? "";
      })()`) as string;
    return name !== "" && name !== not ? name : undefined;
  });
}

/** Serves the dashboard with synthetic views. */
export class FakeDashboard implements AsyncDisposable {
  readonly url: string;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  readonly #streams = new Set<ReadableStreamDefaultController<Uint8Array>>();
  /** POST requests received from the page. */
  readonly posts: { path: string; type: string | null; body: unknown }[] = [];
  #view: DashboardView;
  #refuses = false;
  /** Timer that resends the view every second, as a real node does. */
  readonly #timer = setInterval(() => this.show(this.#view), 1000);

  constructor(view: DashboardView) {
    this.#view = view;
    this.#server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen: () => {} },
      (request) => this.#respond(request),
    );
    this.url = `http://127.0.0.1:${this.#server.addr.port}/`;
  }

  /** Number of open streams. */
  get streams(): number {
    return this.#streams.size;
  }

  show(view: DashboardView): void {
    this.#view = view;
    for (const stream of this.#streams) this.#send(stream);
  }

  /**
   * If `refuses` is true, closes all streams and rejects new ones. Otherwise accepts them again.
   */
  refuse(refuses: boolean): void {
    this.#refuses = refuses;
    if (!refuses) return;
    for (const stream of this.#streams) stream.close();
    this.#streams.clear();
  }

  #send(stream: ReadableStreamDefaultController<Uint8Array>): void {
    const data = JSON.stringify({ whole: true, ...this.#view });
    stream.enqueue(new TextEncoder().encode(`event: view\ndata: ${data}\n\n`));
  }

  async #respond(request: Request): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (request.method === "POST") {
      const type = request.headers.get("content-type");
      this.posts.push({ path: pathname, type, body: await request.json() });
      return Response.json({ epoch: 13 });
    }
    if (pathname !== "/dashboard/events") {
      return new Response(pageHtml(), { headers: { "content-type": "text/html" } });
    }
    if (this.#refuses) return new Response(null, { status: 503 });
    let controller: ReadableStreamDefaultController<Uint8Array>;
    const stream = new ReadableStream<Uint8Array>({
      start: (one) => {
        controller = one;
        this.#streams.add(one);
        this.#send(one);
      },
      cancel: () => void this.#streams.delete(controller),
    });
    const headers = {
      "content-type": "text/event-stream",
      "cache-control": "no-store, no-transform",
    };
    return new Response(stream, { headers });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    for (const stream of this.#streams) stream.close();
    await this.#server.shutdown();
  }
}
