// Builds bodies for `POST /batch/puts`.

import { PACKED_PUTS_TYPE, writePackedPut } from "../../src/backup/packed_puts.ts";
import { BytesWriter } from "../../src/base/codec.ts";

export const PACKED_HEADERS = { "content-type": PACKED_PUTS_TYPE };

/** Packs puts, each of which needs only its `key`. */
export function packPuts(...puts: object[]): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter();
  const defaults = { key: "", value: "x", contentType: "text/plain" };
  for (const put of puts) {
    writePackedPut(writer, { kind: "put", expiry: { kind: "none" }, ...defaults, ...put });
  }
  return writer.take();
}
