// Reads a request that goes home: its body within a memory bound, and its target in a form that
// does not change on the way.

import { BATCH_BODY_SIZE_BYTES_MAX, TXN_BODY_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { RequestError } from "../../http/problem.ts";
import { BodyReader } from "../../http/request_body.ts";
import { splitUrl } from "../../http/request_key.ts";
import { rejectUnsupportedHeaders } from "../../http/unsupported_headers.ts";
import type { EdgePlatform } from "../config.ts";
import type { Forwarded } from "../home/forwarder.ts";

export const BODY_IDLE_MS = 10_000;
/** Size of the largest body that any route takes. Home applies each route's own limit. */
const BODY_SIZE_BYTES_MAX = Math.max(BATCH_BODY_SIZE_BYTES_MAX, TXN_BODY_SIZE_BYTES_MAX);
/** Size of all bodies that wait for the line, beyond which a further write is rejected. */
const HELD_BYTES_MAX = 8 * BODY_SIZE_BYTES_MAX;
const DOT_SEGMENT = /\/(?:\.|%2e){1,2}(?:\/|$)/i;

/** Returns the path and query in a form that a URL parser preserves. Throws `RequestError`. */
function findTarget(url: string): string {
  const { path, query } = splitUrl(url);
  if (DOT_SEGMENT.test(path)) {
    throw new RequestError(
      "invalid-key",
      "A path cannot have the segment . or ..; use /key?key64=BASE64URL",
    );
  }
  return (query === "" ? path : `${path}?${query}`).replace(/[\\#]/g, encodeURIComponent);
}

export class RequestReader {
  readonly #bodies: BodyReader;
  #heldBytes = 0;

  constructor({ clock, http }: EdgePlatform) {
    this.#bodies = new BodyReader(clock, BODY_IDLE_MS, http);
  }

  /** Reads a request, and holds its body until `use` has settled. Rejects with `RequestError`. */
  async read<T>(request: Request, use: (forwarded: Forwarded) => Promise<T>): Promise<T> {
    const { method, signal } = request;
    const forwarded = {
      method,
      signal,
      isRead: method === "GET" || method === "HEAD",
      target: findTarget(request.url),
      headers: new Headers(request.headers),
    };
    if (forwarded.isRead) return await use(forwarded);
    const length = forwarded.headers.get("content-length");
    const coding = forwarded.headers.get("transfer-encoding");
    // Home cannot see how the body was framed.
    if (coding !== null) {
      rejectUnsupportedHeaders(new Headers({ "transfer-encoding": coding }), method, length);
    }
    let heldBytes = 0;
    const hold = (sizeBytes: number) => {
      this.#heldBytes += sizeBytes - heldBytes;
      heldBytes = sizeBytes;
      if (this.#heldBytes <= HELD_BYTES_MAX) return;
      throw new RequestError(
        "overloaded",
        "Too many large requests are waiting for the edge proxy's line",
      );
    };
    try {
      hold(Math.min(BODY_SIZE_BYTES_MAX, Number(length) || 0));
      const body = await this.#bodies.read(request, length, BODY_SIZE_BYTES_MAX);
      hold(body.length);
      return await use({ ...forwarded, body });
    } finally {
      this.#heldBytes -= heldBytes;
    }
  }
}
