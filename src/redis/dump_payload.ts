// The payloads of DUMP and FUNCTION DUMP: a sequence of backup blocks (`backup/block.ts`), each with
// one uncompressed record, and an empty `End` block. Every block has a checksum and a sequence
// number. See `docs/internals/formats/backup.md`.

import { BlockReader, BlockType, decodeRecords, encodeBlock, writeRecord } from "../backup/mod.ts";
import { bytesFromLatin1, latin1FromBytes } from "../base/bytes.ts";
import { BytesWriter, CodecError } from "../base/codec.ts";
import { REDIS_DUMP_SIZE_BYTES_MAX } from "../base/limits.ts";
import { Cost, runIndivisible } from "../redis_data/budget.ts";
import { CommandError } from "../redis_data/command_error.ts";
import type { ContentType } from "../store/types.ts";

/** What a payload holds, which is the key of each of its records. */
export type Subject = "value" | "library";

/** The content of one record. */
export interface Part {
  readonly contentType: ContentType;
  readonly value: string;
}

const DAMAGED = "ERR DUMP payload version or checksum are wrong";
const ADVICE: Readonly<Record<Subject, string>> = {
  value: "copy the keys with `kv import --redis`",
  library: "load the code that FUNCTION LIST WITHCODE returns there",
};

/** Builds a payload, part by part. */
export class PayloadWriter {
  readonly #subject: Subject;
  readonly #blocks: string[] = [];
  #sizeBytes = 0;

  constructor(subject: Subject) {
    this.#subject = subject;
  }

  /** Throws `CommandError` if the payload would not fit into a request with another part. */
  checkRoom(sizeBytes: number): void {
    if (this.#sizeBytes + sizeBytes > REDIS_DUMP_SIZE_BYTES_MAX) {
      throw new CommandError(
        `ERR the payload would exceed the limit of ${REDIS_DUMP_SIZE_BYTES_MAX} bytes; use \`kv backup\``,
      );
    }
  }

  /** Appends a part. Throws as `checkRoom` does. */
  add(part: Part): void {
    this.checkRoom(part.value.length);
    runIndivisible(() => {
      const writer = new BytesWriter(part.value.length + 128);
      const times = { revision: 0, createRevision: 0, expiresAtMs: undefined };
      writeRecord(writer, { key: this.#subject, ...part, ...times });
      this.#addBlock(BlockType.Records, writer.take());
    }, () => 2 * Cost.key + part.value.length * Cost.scannedByte);
  }

  #addBlock(type: BlockType, payload: Uint8Array<ArrayBuffer>): void {
    const sequence = this.#blocks.length;
    const block = encodeBlock({ type, partition: 0, run: 0, sequence, payload });
    this.#blocks.push(latin1FromBytes(block));
    this.#sizeBytes += block.length;
  }

  finish(): string {
    this.#addBlock(BlockType.End, new Uint8Array());
    return this.#blocks.join("");
  }
}

/** Returns whether a payload ends as those of Redis do, with a small version and a 64-bit CRC. */
function isFromRedis(payload: string): boolean {
  const version = payload.charCodeAt(payload.length - 10);
  return !payload.startsWith("PNTB") && version >= 5 && version < 100 && payload.at(-9) === "\0";
}

/**
 * Yields the parts of a payload. Throws `CommandError`, possibly after the last part, so the caller
 * must change nothing until it has read all of them.
 */
export function* readParts(payload: string, subject: Subject): Generator<Part, void> {
  if (isFromRedis(payload)) {
    throw new CommandError(`${DAMAGED}: it comes from Redis; ${ADVICE[subject]}`);
  }
  const reader = new BlockReader();
  const push = () => reader.push(bytesFromLatin1(payload));
  runIndivisible(push, () => payload.length * Cost.copiedByte);
  for (;;) {
    const part = runIndivisible(
      () => readPart(reader, subject),
      (read) => 3 * Cost.key + (read?.value.length ?? 0) * Cost.scannedByte,
    );
    if (part === undefined) return;
    yield part;
  }
}

/** Returns the next part, or undefined at the end of the payload. */
function readPart(reader: BlockReader, subject: Subject): Part | undefined {
  try {
    const block = reader.next();
    if (block?.type === BlockType.End && reader.pendingBytes === 0) return undefined;
    // A second record is enough to reject the block.
    const records = block?.type === BlockType.Records ? decodeRecords(block.payload, 2) : [];
    if (records.length === 1) {
      const [{ key, contentType, value }] = records;
      if (key === subject && typeof value === "string") return { contentType, value };
    }
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
  }
  throw new CommandError(DAMAGED);
}
