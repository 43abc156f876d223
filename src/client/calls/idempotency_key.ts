// Turns the `idempotencyKey` of a write into its `Idempotency-Key` header. The header also names the
// method and the write's first key, so that the different writes of one order can share the option.
// With `;keys`, the nodes also reject a transaction that would write a key again under that name.

import { base64UrlOfLatin1 } from "../encoding/base64.ts";
import { keyOfLatin1, latin1OfKey } from "../encoding/key.ts";
import { IDEMPOTENCY_KEY_LENGTH_MAX } from "../limits.ts";
import type { WriteOptions } from "../types.ts";
import type { CallRequest } from "./call.ts";

/** Returns the FNV-1a hash of `text`. Other processes and versions must compute the same. */
function hashText(text: string): string {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return (hash >>> 0).toString(16);
}

/** Returns the request with the caller's idempotency key, if any. Throws `TypeError` or `RangeError`. */
export function applyIdempotencyKey(
  request: CallRequest,
  { idempotencyKey }: WriteOptions,
): CallRequest {
  if (idempotencyKey === undefined || idempotencyKey === null) return request;
  const { kind, method, route, target, key = request.firstKey ?? target } = request;
  if (kind !== "session" && kind !== "keyed") return request;
  const encoded = base64UrlOfLatin1(latin1OfKey(idempotencyKey));
  if (encoded.length > IDEMPOTENCY_KEY_LENGTH_MAX) {
    const sizeBytesMax = IDEMPOTENCY_KEY_LENGTH_MAX * 3 / 4;
    throw new RangeError(`idempotencyKey must have at most ${sizeBytesMax} bytes: use its hash`);
  }
  const suffix = request.marksKeys ? ";keys" : "";
  const header = `${encoded}.${hashText(`${method} ${route} ${key}`)}${suffix}`;
  return { ...request, kind: "keyed", headers: { ...request.headers, "idempotency-key": header } };
}

/** Returns the options for one of several writes that a call makes to the same key. */
export function deriveStepOptions<Options extends WriteOptions>(
  options: Options,
  step: string | number,
): Options {
  const { idempotencyKey } = options;
  if (idempotencyKey === undefined || idempotencyKey === null) return options;
  return { ...options, idempotencyKey: keyOfLatin1(`${latin1OfKey(idempotencyKey)}\0${step}`) };
}
