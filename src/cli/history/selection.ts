// The keys whose history is wanted: one key, or all keys with a prefix.

import { Buffer } from "node:buffer";
import {
  type BackupRecord,
  type Block,
  BlockType,
  decodeRecords,
  openChanges,
} from "../../backup/mod.ts";
import type { WatchEvent } from "../../store/types.ts";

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

  /** Returns the records or changes of the selected keys in a block. */
  listWrites({ type, payload }: Block): (BackupRecord | WatchEvent)[] {
    const hasWrites = type === BlockType.Records || type === BlockType.Changes;
    if (!hasWrites || !this.mayOccurIn(payload)) return [];
    const writes = type === BlockType.Records
      ? decodeRecords(payload)
      : openChanges(payload).events;
    return [...writes].filter(({ key }) => this.has(key));
  }

  /** Returns false for most payloads without such a key. A search is much faster than decoding. */
  mayOccurIn({ buffer, byteOffset, length }: Uint8Array): boolean {
    return Buffer.from(buffer, byteOffset, length).includes(this.#bytes);
  }
}
