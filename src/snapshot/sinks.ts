// The destinations of a received snapshot: a file, or a consumer that decodes it as it arrives.

import { concatBytes } from "../base/bytes.ts";
import { FRAME_HEADER_BYTES, type FrameAt, frameAt } from "./format.ts";
import type { SnapshotStore } from "./store.ts";
import type { Piece } from "./transfer.ts";
import type { SnapshotFile, SnapshotMetadata } from "./types.ts";

/** Takes verified pieces in order. Its promises reject with `DiskError` or `SnapshotError`. */
export interface Sink {
  write(piece: Piece): Promise<void>;
  /** Resolves with the durable file, once all `sizeBytes` have been written. */
  finish(sizeBytes: number): Promise<SnapshotFile>;
  close(): void;
}

/** Builds a snapshot file of its own from an image's chunks. */
export interface ChunkConsumer {
  push(chunk: Uint8Array): Promise<void>;
  finish(): Promise<SnapshotFile>;
  /** Discards the chunks, unless `finish` has succeeded. */
  close(): void;
}

/** Opens a sink that appends to the snapshot's existing `.part` file. */
export function openFileSink(store: SnapshotStore, metadata: SnapshotMetadata): Sink {
  const path = store.partPath(metadata);
  const file = store.disk.open(path);
  const paced = store.pace(file, path);
  return {
    write: ({ bytes, offset }) => paced.write(bytes, offset),
    async finish(sizeBytes) {
      await paced.finish();
      return await store.install(path, { metadata, kind: "image", sizeBytes });
    },
    close: () => file.close(),
  };
}

/** Opens a sink that joins the frames into chunks for `consumer`. */
export function openChunkSink(consumer: ChunkConsumer): Sink {
  const parts: Uint8Array[] = [];
  return {
    async write({ bytes, last }) {
      for (let offset = 0; offset < bytes.length && !last;) {
        const { continues, dataBytes } = frameAt(bytes, offset) as FrameAt;
        const start = offset + FRAME_HEADER_BYTES;
        offset = start + dataBytes;
        parts.push(bytes.subarray(start, offset));
        if (!continues) await consumer.push(concatBytes(parts.splice(0)));
      }
    },
    finish: () => consumer.finish(),
    close: () => consumer.close(),
  };
}
