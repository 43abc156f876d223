// The keys whose history is wanted: one key, or all keys with a prefix.

import { Buffer } from "node:buffer";

export class Selection {
  /** The key or the prefix, with one character per byte. */
  readonly text: string;
  readonly isPrefix: boolean;
  readonly #bytes: Buffer;

  constructor(text: string, isPrefix = false) {
    this.text = text;
    this.isPrefix = isPrefix;
    this.#bytes = Buffer.from(text, "latin1");
  }

  has(key: string): boolean {
    return this.isPrefix ? key.startsWith(this.text) : key === this.text;
  }

  /** Returns false for most payloads without such a key. A search is much faster than decoding. */
  mayOccurIn({ buffer, byteOffset, length }: Uint8Array): boolean {
    return Buffer.from(buffer, byteOffset, length).includes(this.#bytes);
  }
}
