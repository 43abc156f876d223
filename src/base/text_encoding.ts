// Detects whether a text file is UTF-8 or UTF-16, as Windows editors and PowerShell write it.

/** A text encoding and the length of its byte order mark. */
export interface TextEncoding {
  readonly name: "utf-8" | "utf-16le" | "utf-16be";
  readonly markBytes: number;
}

/**
 * Detects the encoding from the byte order mark or, for text that starts with an ASCII character,
 * from the position of zero bytes.
 */
export function detectTextEncoding(head: Uint8Array): TextEncoding {
  const begins = (...bytes: number[]) => bytes.every((byte, i) => head[i] === byte);
  if (begins(0xef, 0xbb, 0xbf)) return { name: "utf-8", markBytes: 3 };
  if (begins(0xff, 0xfe)) return { name: "utf-16le", markBytes: 2 };
  if (begins(0xfe, 0xff)) return { name: "utf-16be", markBytes: 2 };
  if (head.length >= 2 && head[0] !== 0 && head[1] === 0) return { name: "utf-16le", markBytes: 0 };
  if (head.length >= 2 && head[0] === 0 && head[1] !== 0) return { name: "utf-16be", markBytes: 0 };
  return { name: "utf-8", markBytes: 0 };
}

/** Decodes a file without its byte order mark. Invalid bytes become U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(detectTextEncoding(bytes).name).decode(bytes);
}
