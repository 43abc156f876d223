// The events that one watcher has yet to send: its own text, and between it the data that it shares
// with other watchers (`event_encoding.ts`). They are taken in chunks, which may end inside an event.

import { utf8Bytes } from "../../base/bytes.ts";
import { BatchMemory, type EventEncoder, type SharedData } from "./event_encoding.ts";

export class EventQueue {
  /** Length of the queued output, in characters or bytes. */
  length = 0;
  /** Whether the last chunk stopped in the middle of an event. */
  isInsideEvent = false;
  readonly #encoder: EventEncoder;
  /** The output in order. The memory of a batch follows the text that it covers. */
  readonly #parts: (string | SharedData | BatchMemory)[] = [];
  /** The rest of the parts that are being taken, and the memory to release afterwards. */
  #rest: Uint8Array | undefined;
  readonly #taken: (SharedData | BatchMemory)[] = [];
  #restEndsEvent = true;

  constructor(encoder: EventEncoder) {
    this.#encoder = encoder;
  }

  /** The buffer of which only a part has been taken. */
  get openBuffer(): ArrayBufferLike | undefined {
    return this.#rest?.buffer;
  }

  /** Appends a part. An event ends with text, and is added whole before the next `take`. */
  add(part: string | SharedData | BatchMemory): void {
    this.#parts.push(part);
    if (part instanceof BatchMemory) return;
    this.length += typeof part === "string" ? part.length : part.bytes.length;
  }

  /** Removes and returns the next chunk. The queue must not be empty. */
  take(sizeBytesMax: number): Uint8Array {
    const bytes = this.#rest ?? this.#open();
    const chunk = bytes.length <= sizeBytesMax ? bytes : bytes.subarray(0, sizeBytesMax);
    this.#rest = chunk === bytes ? undefined : bytes.subarray(sizeBytesMax);
    this.length -= chunk.length;
    this.isInsideEvent = this.#rest !== undefined || !this.#restEndsEvent;
    while (this.#rest === undefined && this.#taken.length > 0) {
      this.#encoder.release(this.#taken.pop()!);
    }
    return chunk;
  }

  /** Removes and returns the leading shared data, or else all text up to the next. */
  #open(): Uint8Array {
    let text = "";
    let count = 0;
    for (const part of this.#parts) {
      if (typeof part === "string") text += part;
      else if (part instanceof BatchMemory) this.#taken.push(part);
      else if (text !== "") break;
      else {
        this.#taken.push(part);
        this.#parts.splice(0, count + 1);
        this.#restEndsEvent = false;
        return part.bytes;
      }
      count++;
      // Other watches on the same stream get their turn between two large events.
      if (this.isInsideEvent && !(this.#parts[count] instanceof BatchMemory)) break;
    }
    this.#parts.splice(0, count);
    this.#restEndsEvent = this.isInsideEvent || this.#parts.length === 0;
    const bytes = utf8Bytes(text);
    this.length += bytes.length - text.length;
    this.#encoder.budget.countChurn(2 * bytes.length);
    return bytes;
  }

  clear(): void {
    for (const part of [...this.#taken.splice(0), ...this.#parts.splice(0)]) {
      if (typeof part !== "string") this.#encoder.release(part);
    }
    this.#rest = undefined;
    this.length = 0;
  }
}
