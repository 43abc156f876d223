// Canonical unpadded base64url (RFC 4648 §5) for byte strings. Used for opaque cursors, and for
// keys that cannot be written in a URL or in JSON.

/** Decodes to a string with one character per byte. Returns undefined if `text` is malformed. */
export function decodeBase64Url(text: string): string | undefined {
  if (!/^[A-Za-z0-9_-]*$/.test(text) || text.length % 4 === 1) return undefined;
  const bytes = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
  // Unused trailing bits must be zero, or two encodings would name the same key.
  return encodeBase64Url(bytes) === text ? bytes : undefined;
}

/** Inverse of {@linkcode decodeBase64Url}. */
export function encodeBase64Url(bytes: string): string {
  return btoa(bytes).replaceAll("+", "-").replaceAll("/", "_").replace(/=+$/, "");
}
