// Implements `HttpClient` on Deno's `fetch`.

import { type HttpClient, type HttpPool, NotSentError } from "../ports.ts";

/**
 * Time after which an idle connection is closed. A NAT router may forget it after half a minute.
 */
const IDLE_MS_MAX = 25_000;
const CONNECT_FAILED = /client error \(Connect\)/;

/** Returns the messages of an error and its causes. */
function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause === undefined ? error.message : `${error.message}: ${describe(error.cause)}`;
}

export class DenoHttpClient implements HttpClient {
  readonly #findCa: () => string | undefined;

  /** `findCa` returns the certificates that a new pool trusts beside the public roots. */
  constructor(findCa: () => string | undefined = () => undefined) {
    this.#findCa = findCa;
  }

  openPool(isMultiplexed: boolean): HttpPool {
    const ca = this.#findCa();
    const client = Deno.createHttpClient({
      caCerts: ca === undefined ? [] : [ca],
      http2: isMultiplexed,
      // A shared connection counts as idle while a request waits on it.
      poolIdleTimeout: isMultiplexed ? false : IDLE_MS_MAX,
    });
    return {
      async send(url, { method, headers, body, signal }) {
        const isRead = method === "GET" || method === "HEAD";
        // When a kept-alive connection breaks, Deno silently resends any body but a Blob.
        const blob = isRead ? undefined : new Blob(body === undefined ? [] : [body]);
        try {
          return await fetch(url, {
            method,
            headers,
            body: blob,
            signal,
            client,
            redirect: "manual",
          });
        } catch (cause) {
          if (signal.aborted) throw signal.reason;
          // The message starts with the URL, which has a caller's key.
          const message = describe(cause).replace(/^.*\(https?:\S*\): /, "");
          const isUnsent = !isRead && CONNECT_FAILED.test(message);
          throw new (isUnsent ? NotSentError : Error)(message, { cause });
        }
      },
      close: () => client.close(),
    };
  }
}
