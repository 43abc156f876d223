// Fuzz target for `POST /batch/puts`, run in-process on the real app and store. A body is applied
// or rejected with a 4xx, and the store's records must remain readable.

import { Api } from "../http/harness.ts";
import { PACKED_HEADERS, packPuts } from "../support/packed_puts.ts";
import type { Surface } from "./surface.ts";

export function packedPutsSurface(): Surface {
  let api = new Api();
  let taken = 0;
  return {
    name: "puts",
    corpus: [
      packPuts({ key: "a" }, { key: "b", expiry: { kind: "after", ttlMs: 1000 } }),
      packPuts({ key: "{t}a", value: '{"a":[1]}', contentType: "application/json" }),
      packPuts({ key: "h", value: '{"f":"v"}', contentType: "application/x-redis-hash+json" }),
      packPuts({ key: "\xff", contentType: "", expiry: { kind: "wall", timeMs: 2e12 } }),
    ],
    take: async (body) => {
      if (++taken % 100 === 0) api = new Api();
      const { status, text } = await api.call("POST", "/batch/puts", {
        body: body.slice(),
        headers: PACKED_HEADERS,
      });
      if (status >= 500) throw new Error(`the puts failed with ${status}: ${text}`);
      if (status !== 200) return;
      const listed = await api.get("/keys");
      if (listed.json?.keys === undefined) throw new Error(`the scan failed: ${listed.text}`);
    },
  };
}
