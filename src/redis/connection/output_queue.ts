// The unsent output of one Redis connection: its own replies and messages, and between them the
// messages whose bytes it shares with other connections (`push/shared_push.ts`).
//
// The output is taken in pieces. A long shared message is written from its own bytes, and all else
// is copied into a buffer that the connection has only while it writes.

import {
  REDIS_REPLY_PIECE_SIZE_BYTES,
  REDIS_REPLY_SHORT_PIECE_SIZE_BYTES,
} from "../../base/limits.ts";
import type { BufferBudget } from "../../node/buffer_budget.ts";
import type { Reply, RespVersion } from "../../redis_data/resp/reply.ts";
import { ReplyBuffer } from "../../redis_data/resp/reply_encoder.ts";
import { type Push, type PushBytes, SharedPush } from "../push/shared_push.ts";

/** Memory of a reference to a shared message. */
const PART_BYTES = 12;
/** Number of short buffers that are kept for reuse. */
const SPARE_BUFFERS_MAX = 256;
/** Fraction of the free budget that a buffer for messages may take. */
const BUFFER_SHARE = 1 / 256;

/** The spare buffers of each node, by its budget. */
const SPARES = new WeakMap<BufferBudget, Uint8Array[]>();

export class OutputQueue {
  /** Number of bytes that have not been taken. */
  length = 0;
  readonly #budget: BufferBudget;
  readonly #spares: Uint8Array[];
  #own = new ReplyBuffer();
  /** The shared messages, and the numbers of own bytes before them. Other own bytes come last. */
  #parts: (PushBytes | number)[] = [];
  /** Index of the first part that has not been taken whole, and the bytes taken of it. */
  #next = 0;
  #takenBytes = 0;
  /** Sum of the numbers among the parts. */
  #placedBytes = 0;
  /** Number of own bytes that belong to messages. */
  #pushedBytes = 0;
  /** Bytes that count as pushes in the budget, excluding the shared bytes. */
  #countedBytes = 0;
  /** The buffer or the shared message of the last piece. */
  #buffer: Uint8Array | undefined;
  #lent: PushBytes | undefined;

  constructor(budget: BufferBudget) {
    this.#budget = budget;
    SPARES.set(budget, this.#spares = SPARES.get(budget) ?? []);
  }

  /** Number of bytes of replies that have not been taken. */
  get replyBytes(): number {
    return this.#own.length - this.#pushedBytes;
  }

  /** Size of the messages that the connection retains. */
  get pushBytes(): number {
    return this.length - this.replyBytes + (this.#lent?.bytes.length ?? 0);
  }

  /** Queues a reply. Returns false, and queues nothing, if it is larger than `sizeBytesMax`. */
  add(reply: Reply, resp: RespVersion, sizeBytesMax?: number): boolean {
    const beforeBytes = this.#own.length;
    const isAdded = this.#own.add(reply, resp, sizeBytesMax);
    this.length += this.#own.length - beforeBytes;
    return isAdded;
  }

  /** Queues a message. */
  push(message: Push, resp: RespVersion): void {
    const ownBytes = this.#own.length;
    if (message instanceof SharedPush) {
      if (ownBytes > this.#placedBytes) this.#parts.push(ownBytes - this.#placedBytes);
      this.#placedBytes = ownBytes;
      const shared = message.encode(resp);
      shared.retain(this.#budget);
      this.#parts.push(shared);
      this.length += shared.bytes.length;
    } else {
      this.add(message, resp);
      this.#pushedBytes += this.#own.length - ownBytes;
    }
    this.#count();
  }

  /** Returns the next piece. Its bytes are valid until the next call of `take` or `rest`. */
  take(): Uint8Array {
    this.#returnLent();
    const piece = this.#lend() ?? this.#copy();
    this.length -= piece.length;
    this.#pushedBytes = Math.min(this.#pushedBytes, this.#own.length);
    if (this.#next > 0 && 2 * this.#next >= this.#parts.length) {
      this.#parts = this.#parts.slice(this.#next);
      this.#next = 0;
    }
    this.#count();
    return piece;
  }

  /** Gives back the memory of the last piece, which has been written. */
  rest(): void {
    const isSpare = this.#buffer?.length === REDIS_REPLY_SHORT_PIECE_SIZE_BYTES;
    if (isSpare && this.#spares.length < SPARE_BUFFERS_MAX) this.#spares.push(this.#buffer!);
    this.#buffer = undefined;
    this.#returnLent();
    this.#count();
  }

  /** Drops the output. A write may still be reading the buffer, so that is not reused. */
  clear(): void {
    for (const part of this.#parts) if (typeof part !== "number") part.release(this.#budget);
    this.#parts = [];
    this.#own = new ReplyBuffer();
    this.length =
      this.#next =
      this.#takenBytes =
      this.#placedBytes =
      this.#pushedBytes =
        0;
    this.#buffer = undefined;
    this.rest();
  }

  /** Takes a piece of the first part in place, if it is a shared message that is long or alone. */
  #lend(): Uint8Array | undefined {
    if (this.#parts.length === 0) return undefined;
    const part = this.#parts[this.#next];
    if (typeof part === "number") return undefined;
    if (part.bytes.length - this.#takenBytes < this.#measurePiece()) return undefined;
    (this.#lent = part).retain(this.#budget);
    return this.#takeShared(part, REDIS_REPLY_PIECE_SIZE_BYTES);
  }

  #returnLent(): void {
    this.#lent?.release(this.#budget);
    this.#lent = undefined;
  }

  /** Returns the size of the next copy. Replies have an allotment, unlike a crowd's messages. */
  #measurePiece(): number {
    if (this.length <= REDIS_REPLY_SHORT_PIECE_SIZE_BYTES) return this.length;
    const sizeBytesMax = Math.max(
      this.#buffer?.length ?? REDIS_REPLY_SHORT_PIECE_SIZE_BYTES,
      this.#own.length,
      Math.floor(BUFFER_SHARE * this.#budget.measureFreeBytes("pushes")),
    );
    return Math.min(this.length, sizeBytesMax, REDIS_REPLY_PIECE_SIZE_BYTES);
  }

  #copy(): Uint8Array {
    const length = this.#measurePiece();
    // Reach: REDIS_REPLY_SHORT_PIECE_SIZE_BYTES
    const buffer = this.#borrowBuffer(length);
    let at = 0;
    while (at < length && this.#next < this.#parts.length) {
      const part = this.#parts[this.#next];
      if (typeof part === "number") {
        const count = Math.min(part, length - at);
        this.#own.takeInto(buffer, at, at += count);
        this.#placedBytes -= count;
        if ((this.#parts[this.#next] = part - count) === 0) this.#next++;
      } else {
        const bytes = this.#takeShared(part, length - at);
        buffer.set(bytes, at);
        at += bytes.length;
      }
    }
    if (at < length) this.#own.takeInto(buffer, at, length);
    return buffer.subarray(0, length);
  }

  #takeShared(part: PushBytes, sizeBytesMax: number): Uint8Array {
    const { bytes } = part;
    const start = this.#takenBytes;
    const end = this.#takenBytes = Math.min(bytes.length, start + sizeBytesMax);
    if (end === bytes.length) {
      this.#parts[this.#next++] = this.#takenBytes = 0;
      part.release(this.#budget);
    }
    return end - start === bytes.length ? bytes : bytes.subarray(start, end);
  }

  #borrowBuffer(length: number): Uint8Array {
    if (length <= REDIS_REPLY_SHORT_PIECE_SIZE_BYTES) this.#buffer ??= this.#spares.pop();
    if (this.#buffer !== undefined && this.#buffer.length >= length) return this.#buffer;
    if (length > REDIS_REPLY_SHORT_PIECE_SIZE_BYTES) this.#budget.countChurn(length);
    return this.#buffer = new Uint8Array(Math.max(length, REDIS_REPLY_SHORT_PIECE_SIZE_BYTES));
  }

  #count(): void {
    const bufferBytes = (this.#buffer?.length ?? 0) - REDIS_REPLY_SHORT_PIECE_SIZE_BYTES;
    const sizeBytes = this.#pushedBytes + PART_BYTES * this.#parts.length +
      Math.max(0, bufferBytes);
    if (sizeBytes === this.#countedBytes) return;
    const changeBytes = sizeBytes - this.#countedBytes;
    this.#countedBytes = sizeBytes;
    this.#budget.count("pushes", changeBytes);
  }
}
