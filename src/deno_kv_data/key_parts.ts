// Decodes Deno KV's order-preserving tuple encoding into key parts such as `["user",7]`, for
// display in the CLI and the dashboard.
//
//   bytes    01 DATA 00    a zero byte in DATA is escaped as 00 ff
//   string   02 UTF-8 00   escaped in the same way
//   bigint   14±n, then n big-endian bytes, inverted if negative; 0b or 1d and a length if n > 8
//   number   21, then 8 bytes with the sign bit flipped, or all bits inverted if negative
//   boolean  26 (false) or 27 (true)

const MARK = /^\{deno\/([A-Za-z0-9._-]{1,64})\}:/;

export type KeyPart = Uint8Array | string | bigint | number | boolean;

/** Parses a stored key into its Deno KV database and parts. Returns undefined for any other key. */
export function parseDenoKvKey(
  key: string | Uint8Array,
): { readonly database: string; readonly parts: readonly KeyPart[] } | undefined {
  const bytes = typeof key === "string" ? new TextEncoder().encode(key) : key;
  const head = String.fromCharCode(...bytes.subarray(0, 80));
  const found = MARK.exec(head);
  if (found === null) return undefined;
  const parts = decodeKeyParts(bytes.subarray(found[0].length));
  return parts && { database: found[1], parts };
}

/** Decodes the parts of an encoded key. Returns undefined if the encoding is invalid. */
export function decodeKeyParts(bytes: Uint8Array): KeyPart[] | undefined {
  const parts: KeyPart[] = [];
  let at = 0;
  while (at < bytes.length) {
    const tag = bytes[at++];
    if (tag === 1 || tag === 2) {
      const content: number[] = [];
      for (;;) {
        if (at >= bytes.length) return undefined;
        const byte = bytes[at++];
        if (byte !== 0) content.push(byte);
        else if (bytes[at] !== 0xff) break;
        else {
          content.push(0);
          at++;
        }
      }
      const text = new Uint8Array(content);
      parts.push(tag === 1 ? text : new TextDecoder().decode(text));
    } else if (tag >= 0x0b && tag <= 0x1d) {
      const isNegative = tag < 0x14;
      const isLong = tag === 0x0b || tag === 0x1d;
      const given = isLong ? bytes[at++] : Math.abs(tag - 0x14);
      const length = isLong && isNegative ? given ^ 0xff : given;
      if (length === undefined || at + length > bytes.length) return undefined;
      let value = 0n;
      for (const byte of bytes.subarray(at, at + length)) {
        value = value << 8n | BigInt(isNegative ? byte ^ 0xff : byte);
      }
      at += length;
      parts.push(isNegative ? -value : value);
    } else if (tag === 0x21) {
      if (at + 8 > bytes.length) return undefined;
      const number = bytes.slice(at, at + 8);
      at += 8;
      if (number[0] & 0x80) number[0] ^= 0x80;
      else number.forEach((byte, i) => number[i] = byte ^ 0xff);
      parts.push(new DataView(number.buffer).getFloat64(0));
    } else if (tag === 0x26 || tag === 0x27) parts.push(tag === 0x27);
    else return undefined;
  }
  return parts;
}
