/// <reference lib="dom" />
// HTTP and server-sent events client for the dashboard. It stores the bearer token per tab and
// contacts only the node that served the page.

import { EventParser, type ServerEvent } from "../../client/watches/sse.ts";

/** Time without progress after which a request fails. It exceeds the node's own timeouts. */
const SILENCE_MS_MAX = 12_000;
/** Slowest upload that is waited for, because `fetch` does not report an upload's progress. */
const UPLOAD_BYTES_PER_MS_MIN = 10;

/** Returns the path under which a proxy serves the node, without a final slash. */
function findPathPrefix(): string {
  const path = location.pathname.replace(/\/+$/, "");
  return "alias" in document.documentElement.dataset ? path.replace(/\/dashboard$/, "") : path;
}

/** Returns the URL of one of the node's paths. */
export function toNodeUrl(path: string): string {
  return location.origin + findPathPrefix() + path;
}

/** One origin can serve several clusters, which must not get each other's token. */
function findTokenSlot(): string {
  return `pontoon-token${findPathPrefix()}`;
}

export function storedToken(): string {
  return sessionStorage.getItem(findTokenSlot()) ?? "";
}

export function storeToken(token: string): void {
  if (token === "") sessionStorage.removeItem(findTokenSlot());
  else sessionStorage.setItem(findTokenSlot(), token);
}

/** An error response with its problem document, or a network failure (status 0). */
export class ApiError extends Error {
  readonly status: number;
  readonly code: string;
  readonly members: Readonly<Record<string, unknown>>;

  constructor(status: number, members: Readonly<Record<string, unknown>>) {
    super(String(members.detail ?? members.title ?? `status ${status}`));
    this.status = status;
    this.code = String(members.code ?? "");
    this.members = members;
  }

  /** Whether a write may have been applied. A proxy's 5xx says nothing about that. */
  get isOutcomeUnknown(): boolean {
    return (this.status === 0 || this.status >= 500) && this.members.outcome !== "none";
  }
}

/** Returns the message of any thrown value. */
export function errorText(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Sends a request with the stored token. Rejects with `ApiError` unless the status is 2xx. */
async function send(path: string, init: RequestInit): Promise<Response> {
  const headers = new Headers(init.headers);
  const token = storedToken();
  // A header cannot carry every character, so the node would never get to reject such a token.
  const [invalid] = /[^!-~]/u.exec(token) ?? [];
  if (invalid !== undefined) {
    const code = invalid.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0");
    const detail = `The token is not valid: no token has the character ${invalid} (U+${code})`;
    throw new ApiError(401, { detail });
  }
  if (token !== "") headers.set("authorization", `Bearer ${token}`);
  let response: Response;
  try {
    response = await fetch(toNodeUrl(path), { ...init, headers, cache: "no-store" });
  } catch (error) {
    if (init.signal?.aborted) throw error;
    throw new ApiError(0, { detail: "Cannot reach the node" });
  }
  if (response.ok) return response;
  let members: Record<string, unknown> = {};
  try {
    members = await response.json();
  } catch {
    // The body is not JSON, so the response probably came from a proxy.
  }
  throw new ApiError(response.status, members);
}

/** Like `send`, but reads the whole response, and gives up on a node that has fallen silent. */
export async function call(
  path: string,
  init: RequestInit & { body?: string } = {},
): Promise<{ headers: Headers; text: string }> {
  const silence = new AbortController();
  const giveUpAfter = (delayMs: number) => setTimeout(() => silence.abort(), delayMs);
  let timer = giveUpAfter(SILENCE_MS_MAX + (init.body?.length ?? 0) / UPLOAD_BYTES_PER_MS_MIN);
  try {
    const signal = AbortSignal.any([silence.signal, ...init.signal ? [init.signal] : []]);
    const { headers, body } = await send(path, { ...init, signal });
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    for (let text = "";;) {
      clearTimeout(timer);
      timer = giveUpAfter(SILENCE_MS_MAX);
      const chunk = await reader?.read();
      if (chunk?.value === undefined) return { headers, text };
      text += chunk.value;
    }
  } catch (error) {
    if (error instanceof ApiError || init.signal?.aborted) throw error;
    throw new ApiError(0, {
      detail: silence.signal.aborted ? "The node does not respond" : "The response was cut off",
    });
  } finally {
    clearTimeout(timer);
  }
}

export async function callJson<T>(path: string, init?: Parameters<typeof call>[1]): Promise<T> {
  return JSON.parse((await call(path, init)).text);
}

/** Posts a JSON body for an admin operation. */
export async function post(path: string, document: unknown): Promise<void> {
  await call(path, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(document),
  });
}

/** Waits until the page is visible or `signal` is aborted. */
export async function waitUntilVisible(signal: AbortSignal): Promise<void> {
  while (document.hidden && !signal.aborted) {
    await new Promise<void>((resolve) => {
      document.addEventListener("visibilitychange", () => resolve(), { once: true, signal });
      signal.addEventListener("abort", () => resolve(), { once: true });
    });
  }
}

/**
 * Yields server-sent events until the stream ends. It uses `fetch` because `EventSource` cannot
 * send a token. Throws `ApiError` if the request fails, and also throws when `signal` is aborted.
 *
 * The stream is open only while the page is visible. Browsers allow six connections per host across
 * all tabs, and a seventh request would block indefinitely.
 */
export async function* events(path: string, signal: AbortSignal): AsyncGenerator<ServerEvent> {
  await waitUntilVisible(signal);
  const response = await send(path, { signal, headers: { accept: "text/event-stream" } });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  const hide = () => document.hidden && reader.cancel().catch(() => {});
  document.addEventListener("visibilitychange", hide, { signal });
  try {
    hide();
    const parser = new EventParser();
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      yield* parser.push(value);
    }
  } finally {
    document.removeEventListener("visibilitychange", hide);
  }
}
