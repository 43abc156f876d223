// Counts the watches of each client connection, and rejects the one that would take its last HTTP/2
// stream. A node and an edge proxy both do so for their own clients.

import { KvConnectError } from "./errors.ts";

/**
 * Number of concurrent streams that `Deno.serve` allows an HTTP/2 connection, which no option
 * changes. A Deno KV handle has one connection, and its further requests wait for a free stream.
 */
export const HTTP2_STREAMS = 200;
const PROXY_HEADERS = ["x-forwarded-for", "x-forwarded-proto", "forwarded", "via"];

export class ConnectionStreams {
  /** Number of watches on each connection that comes straight from a client. */
  readonly #counts = new Map<string, number>();

  /**
   * Takes a stream for a watch, and returns an idempotent function that releases it. A reverse proxy
   * opens further connections by itself, and is not limited. Throws `KvConnectError`.
   */
  take(headers: Headers, connection: string | undefined): () => void {
    const isProxied = PROXY_HEADERS.some((name) => headers.get(name) !== null);
    if (isProxied || connection === undefined) return () => {};
    const count = this.#counts.get(connection) ?? 0;
    if (count >= HTTP2_STREAMS - 1) {
      // The client would retry a 5xx for ever, without telling its caller.
      throw new KvConnectError(
        429,
        `Cannot open more than ${count} watches with one handle, because its other calls would ` +
          "hang: watch up to 10 keys with each, or call Deno.openKv() again for further watches",
      );
    }
    this.#counts.set(connection, count + 1);
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      const left = this.#counts.get(connection)! - 1;
      if (left > 0) this.#counts.set(connection, left);
      else this.#counts.delete(connection);
    };
  }
}
