// Canonical unpadded base64url (RFC 4648 §5). Used for opaque cursors, and for keys that cannot be
// written in a URL or in JSON. A string of bytes has one character per byte.

import { bytesFromLatin1, latin1FromBytes } from "./bytes.ts";

export function encodeBase64Url(data: string | Uint8Array): string {
  const bytes = typeof data === "string" ? bytesFromLatin1(data) : data;
  return bytes.toBase64({ alphabet: "base64url", omitPadding: true });
}

/** Decodes to a string of bytes. Returns undefined if `text` is malformed. */
export function decodeBase64Url(text: string): string | undefined {
  try {
    const bytes = Uint8Array.fromBase64(text, { alphabet: "base64url" });
    // Padding, spaces or unused trailing bits would give one key two encodings.
    return encodeBase64Url(bytes) === text ? latin1FromBytes(bytes) : undefined;
  } catch {
    return undefined;
  }
}
