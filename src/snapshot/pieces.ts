// Source of the pieces that a snapshot transfer sends, and its implementation for a file on disk.

import { SNAPSHOT_CHUNK_BYTES } from "../base/limits.ts";
import type { Disk } from "../platform/ports.ts";
import { SnapshotFileReader } from "./file_reader.ts";
import { SnapshotError } from "./types.ts";

/**
 * Complete frames, or the footer if `last` is true. `seeking` means that the source moved towards
 * the offset and the request must be repeated, and `misaligned` that no frame starts there.
 */
export type PieceResult =
  | { readonly bytes: Uint8Array; readonly last: boolean }
  | "seeking"
  | "misaligned";

export interface PieceSource {
  /** Returns the piece that starts at a file offset. Only one call may be in flight. */
  pieceAt(offset: number): Promise<PieceResult>;
}

export class FilePieces implements PieceSource {
  readonly #disk: Disk;
  readonly #path: string;
  #reader: SnapshotFileReader;

  /** Opens the file. Throws `DiskError`, or `SnapshotError` unless it is a readable image. */
  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
    this.#reader = this.#open();
  }

  async pieceAt(offset: number): Promise<PieceResult> {
    if (this.#reader.offset > offset) {
      const reopened = this.#open();
      this.#reader.close();
      this.#reader = reopened;
    }
    if (!await this.#reader.skipTo(offset)) return "misaligned";
    return await this.#reader.piece(SNAPSHOT_CHUNK_BYTES);
  }

  close(): void {
    this.#reader.close();
  }

  /**
   * Opens the file and checks its header, because a checkpoint can replace an image under the same
   * name at any time (invariant: only-images-are-sent).
   */
  #open(): SnapshotFileReader {
    const reader = new SnapshotFileReader(this.#disk, this.#path);
    if (reader.header.kind === "image") return reader;
    reader.close();
    throw new SnapshotError("abandoned", `Cannot send ${this.#path}: it is a local checkpoint`);
  }
}
