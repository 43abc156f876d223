// Exact 64-bit integer helpers for the arithmetic operations. Signed values are stored as decimal
// strings, and unsigned values as 8 little-endian bytes.

export const INT64_MIN = -(2n ** 63n);
export const INT64_MAX = 2n ** 63n - 1n;
export const UINT64_MAX = 2n ** 64n - 1n;
/** Content type of unsigned 64-bit values, shared by Deno KV and the other frontends. */
export const UNSIGNED_64_TYPE = "application/vnd.deno.kv.u64";

/** Canonical decimal form, as in Redis: no leading zeros, plus sign or whitespace. */
const DECIMAL = /^(?:0|-?[1-9][0-9]{0,18})$/;

/** Parses a canonical decimal signed 64-bit integer. Returns undefined for any other string. */
export function parseInt64(text: string): bigint | undefined {
  if (!DECIMAL.test(text)) return undefined;
  const number = BigInt(text);
  return number < INT64_MIN || number > INT64_MAX ? undefined : number;
}

/** Decodes a latin1 string of exactly 8 little-endian bytes. */
export function decodeUint64(bytes: string): bigint {
  let number = 0n;
  for (let i = 7; i >= 0; i--) number = number << 8n | BigInt(bytes.charCodeAt(i));
  return number;
}

/** Inverts {@linkcode decodeUint64}. */
export function encodeUint64(number: bigint): string {
  let bytes = "";
  for (let i = 0; i < 8; i++) {
    bytes += String.fromCharCode(Number(number & 0xffn));
    number >>= 8n;
  }
  return bytes;
}

/** Wraps `number` around into the inclusive range [min, max]. */
export function wrapIntoRange(number: bigint, min: bigint, max: bigint): bigint {
  const span = max - min + 1n;
  const rest = (number - min) % span;
  return min + (rest < 0n ? rest + span : rest);
}
