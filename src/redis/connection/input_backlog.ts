// The input that a Redis connection reads while its output is blocked. A client such as redis-py
// writes a whole pipeline before it reads a reply, so both sides would otherwise wait for each other.
//
// The backlog extends the socket's receive buffer: the input stays unparsed, and `read` returns it
// before any newer input. Its memory counts in the node's budget (`connection_set.ts`).

import type { Connection } from "../../platform/ports.ts";

/** Sizes of a chunk. The first is small, because most clients that read slowly send nothing. */
const CHUNK_BYTES_MIN = 256;
const CHUNK_BYTES_MAX = 64 * 1024;

/** A buffer whose unread input occupies [start, end). */
interface Chunk {
  readonly bytes: Uint8Array;
  start: number;
  end: number;
}

export class InputBacklog {
  /** Memory of the chunks. */
  sizeBytes = 0;
  /** Whether the socket has no more input. */
  hasEnded = false;
  readonly #socket: Pick<Connection, "read">;
  readonly #onResize: (changeBytes: number) => void;
  readonly #chunks: Chunk[] = [];
  /** The pending read of the socket. */
  #filling: Promise<void> | undefined;

  constructor(socket: Pick<Connection, "read">, onResize: (changeBytes: number) => void) {
    this.#socket = socket;
    this.#onResize = onResize;
  }

  /** Reads the socket once. No `read` may be pending. Never rejects. */
  fill(): Promise<void> {
    if (this.#filling !== undefined) return this.#filling;
    const last = this.#chunks.at(-1);
    const chunk = last !== undefined && last.end < last.bytes.length ? last : this.#addChunk();
    const finish = (count: number | null) => {
      this.#filling = undefined;
      if (count === null) this.hasEnded = true;
      else chunk.end += count;
    };
    const room = chunk.bytes.subarray(chunk.end);
    return this.#filling = this.#socket.read(room).then(finish, () => finish(null));
  }

  #addChunk(): Chunk {
    const length = Math.min(Math.max(CHUNK_BYTES_MIN, this.sizeBytes), CHUNK_BYTES_MAX);
    const chunk = { bytes: new Uint8Array(length), start: 0, end: 0 };
    this.#chunks.push(chunk);
    this.#resize(length);
    return chunk;
  }

  /** Works like the socket's `read`. */
  read(room: Uint8Array): Promise<number | null> {
    let count = 0;
    while (count < room.length && this.#chunks.length > 0) {
      const [chunk] = this.#chunks;
      const length = Math.min(chunk.end - chunk.start, room.length - count);
      room.set(chunk.bytes.subarray(chunk.start, chunk.start += length), count);
      count += length;
      const isBeingFilled = this.#filling !== undefined && this.#chunks.length === 1;
      if (chunk.start < chunk.end || isBeingFilled) break;
      this.#resize(-this.#chunks.shift()!.bytes.length);
    }
    if (count > 0) return Promise.resolve(count);
    if (this.#filling !== undefined) return this.#filling.then(() => this.read(room));
    return this.hasEnded ? Promise.resolve(null) : this.#socket.read(room);
  }

  /** Drops the input, once the connection has closed. */
  clear(): void {
    this.hasEnded = true;
    this.#chunks.length = 0;
    this.#resize(-this.sizeBytes);
  }

  #resize(changeBytes: number): void {
    this.sizeBytes += changeBytes;
    this.#onResize(changeBytes);
  }
}
