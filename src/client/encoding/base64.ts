// Base64 and Latin-1 conversions, built on `btoa` and `atob` because every runtime has them.

/** Maximum number of arguments per `String.fromCharCode` call, to avoid a stack overflow. */
const SLICE = 8192;

/** Converts bytes to a Latin-1 string, with one character per byte. */
export function latin1OfBytes(bytes: Uint8Array): string {
  if (bytes.length <= SLICE) return String.fromCharCode(...bytes);
  let text = "";
  for (let i = 0; i < bytes.length; i += SLICE) {
    text += String.fromCharCode(...bytes.subarray(i, i + SLICE));
  }
  return text;
}

/** Converts a Latin-1 string to bytes. */
export function bytesOfLatin1(latin1: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(latin1.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = latin1.charCodeAt(i);
  return bytes;
}

/** Encodes bytes as padded base64 (RFC 4648 §4). */
export function base64OfBytes(bytes: Uint8Array): string {
  return btoa(latin1OfBytes(bytes));
}

/** Decodes base64. Throws `DOMException` if the input is invalid. */
export function bytesOfBase64(text: string): Uint8Array<ArrayBuffer> {
  return bytesOfLatin1(atob(text));
}

/** Encodes a Latin-1 string as unpadded base64url (RFC 4648 §5). */
export function base64UrlOfLatin1(latin1: string): string {
  return btoa(latin1).replaceAll("+", "-").replaceAll("/", "_").replace(/=+$/, "");
}

/** Decodes base64url to a Latin-1 string. Throws `DOMException` if the input is invalid. */
export function latin1OfBase64Url(text: string): string {
  return atob(text.replaceAll("-", "+").replaceAll("_", "/"));
}
