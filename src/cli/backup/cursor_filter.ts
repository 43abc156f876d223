// Removes the outboxes' cursors from the dumps of `kv recover`. Its partitions end at different
// moments, so a cursor may be older than its sales, and a proxy that trusted it would repeat them.
// Without its cursors, a proxy pauses instead.

import { Buffer } from "node:buffer";
import {
  type Block,
  BlockType,
  type Content,
  ContentSum,
  decodeEnd,
  decodeRecords,
  encodeMetadata,
  writeRecord,
} from "../../backup/mod.ts";
import { BytesWriter } from "../../base/codec.ts";
import { isOutboxCursor, OUTBOX_PREFIX } from "../../base/outbox_keys.ts";
import { isCollectionMarker } from "../../store/value.ts";

type Payload = Block["payload"];

export class CursorFilter {
  /** Number of cursors that have been removed. */
  count = 0;
  /** Hash of the cursors that have been removed from the current dump. */
  #removed = new ContentSum();

  /**
   * Returns the payload to store for a dump's next block, or undefined if the block becomes empty.
   * `sumStored` returns the hash of this dump's stored records.
   */
  filter(
    { type, payload }: Pick<Block, "type" | "payload">,
    sumStored: () => Content,
  ): Payload | undefined {
    if (type === BlockType.Records) return this.#filterRecords(payload);
    return type === BlockType.End ? this.#adjustEnd(payload, sumStored()) : payload;
  }

  #filterRecords(payload: Payload): Payload | undefined {
    const { buffer, byteOffset, length } = payload;
    if (!Buffer.from(buffer, byteOffset, length).includes(OUTBOX_PREFIX)) return payload;
    const writer = new BytesWriter();
    for (const record of decodeRecords(payload)) {
      if (isOutboxCursor(record.key) && !isCollectionMarker(record.value)) {
        this.count++;
        this.#removed.add(record);
      } else writeRecord(writer, record);
    }
    return writer.length === 0 ? undefined : writer.take();
  }

  /** Replaces the node's hash only if it is right, so that the file's own check finds any damage. */
  #adjustEnd(payload: Payload, stored: Content): Payload {
    const [end, whole] = [decodeEnd(payload), this.#removed];
    this.#removed = new ContentSum();
    whole.addContent(stored);
    if (JSON.stringify(whole.content()) !== JSON.stringify(end.content)) return payload;
    return encodeMetadata({ ...end, content: stored });
  }
}
