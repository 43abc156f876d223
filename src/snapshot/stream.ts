// Streaming snapshot encoder: produces the bytes of an image file on demand, so that a transfer
// needs no copy on the sender's disk.
//
// The stream keeps its position and its most recent frames between transfers. A transfer that
// rewinds or resumes therefore continues without encoding the state again. Only a receiver that
// lost more than those frames makes it start over.

import { concatBytes } from "../base/bytes.ts";
import { SNAPSHOT_CHUNK_BYTES } from "../base/limits.ts";
import { encodeHeader, FRAME_HEADER_BYTES, FrameChain, frameParts } from "./format.ts";
import type { PieceResult, PieceSource } from "./pieces.ts";
import type { SnapshotMetadata } from "./types.ts";

/** Bytes kept before the requested offset. A longer rewind encodes the state again. */
const REWIND_BYTES = 2 * 1024 * 1024;

/** An encoded frame, or the footer if `last` is true. */
interface Frame {
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly last: boolean;
}

export class SnapshotStream implements PieceSource {
  readonly metadata: SnapshotMetadata;
  /** Estimated size of the file. */
  readonly sizeBytes: number;
  readonly #chunks: () => AsyncIterable<Uint8Array>;
  #encoder: AsyncGenerator<Frame, void> | undefined;
  /** Consecutive frames, ending with the newest. */
  #frames: Frame[] = [];

  /** Creates a stream. Every call of `chunks` must yield the same bytes from the beginning. */
  constructor(
    metadata: SnapshotMetadata,
    sizeBytes: number,
    chunks: () => AsyncIterable<Uint8Array>,
  ) {
    this.metadata = metadata;
    this.sizeBytes = sizeBytes;
    this.#chunks = chunks;
  }

  /** Rejects if `chunks` does, after which the next call starts over. */
  async pieceAt(offset: number): Promise<PieceResult> {
    if (offset < (this.#frames[0]?.offset ?? 0)) this.close();
    const frames = this.#frames;
    const isFar = offset > endOf(frames) + SNAPSHOT_CHUNK_BYTES;
    await this.#encodeUpTo((isFar ? endOf(frames) : offset) + SNAPSHOT_CHUNK_BYTES);
    const keptFrom = Math.min(offset, endOf(frames)) - REWIND_BYTES;
    while (frames.length > 1 && frames[1].offset <= keptFrom) frames.shift();
    const first = frames.findIndex((frame) => frame.offset === offset);
    if (first < 0) {
      return offset >= endOf(frames) && !frames.at(-1)?.last ? "seeking" : "misaligned";
    }
    if (frames[first].last) return frames[first];
    // A piece has at least one frame, however large, or the transfer would never advance.
    const fitting = frames.slice(first).filter((frame, i) =>
      i === 0 || !frame.last && frame.offset + frame.bytes.length <= offset + SNAPSHOT_CHUNK_BYTES
    );
    return { bytes: concatBytes(fitting.map(({ bytes }) => bytes)), last: false };
  }

  /** Ends the iteration of the chunks and frees the frames. */
  close(): void {
    this.#encoder?.return();
    this.#encoder = undefined;
    this.#frames = [];
  }

  async #encodeUpTo(end: number): Promise<void> {
    const encoder = this.#encoder ??= this.#encode();
    const frames = this.#frames;
    try {
      while (endOf(frames) < end) {
        const next = await encoder.next();
        if (next.done) return;
        frames.push(next.value);
      }
    } catch (error) {
      this.close();
      throw error;
    }
  }

  async *#encode(): AsyncGenerator<Frame, void> {
    const header = encodeHeader(this.metadata, "image");
    const chain = FrameChain.after(header);
    let offset = header.length;
    for await (const chunk of this.#chunks()) {
      for (const { data, last } of frameParts(chunk)) {
        const bytes = new Uint8Array(FRAME_HEADER_BYTES + data.length);
        chain.encodeFrame(new DataView(bytes.buffer), 0, data, !last);
        yield { offset, bytes, last: false };
        offset += bytes.length;
      }
    }
    yield { offset, bytes: chain.encodeFooter(), last: true };
  }
}

function endOf(frames: readonly Frame[]): number {
  const newest = frames.at(-1);
  return newest === undefined ? 0 : newest.offset + newest.bytes.length;
}
