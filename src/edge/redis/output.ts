// The replies of one connection that its client has not read. They are encoded piece by piece as
// the client reads, and until then share their values with the copy.

import type { Clock, Connection } from "../../platform/ports.ts";
import type { Reply, RespVersion } from "../../redis_data/resp/reply.ts";
import { countElements, ReplyBuffer } from "../../redis_data/resp/reply_encoder.ts";

/** Size of one write, and of the replies that are written before their pipeline has ended. */
export const WRITE_BYTES = 64 * 1024;
/** Memory of an element of a reply that is not encoded yet. */
const ELEMENT_BYTES = 48;

export class Output {
  readonly connection: Connection;
  /** Time since which the client has neither read nor sent anything, if the port waits for it. */
  stalledSinceMs: number | undefined;
  readonly #clock: Clock;
  readonly #onResize: (changeBytes: number) => void;
  readonly #replies = new ReplyBuffer();
  #writing: Promise<void> | undefined;
  #heldBytes = 0;
  #isBroken = false;

  /** `onResize` receives each change of `heldBytes`. */
  constructor(connection: Connection, clock: Clock, onResize: (changeBytes: number) => void) {
    this.connection = connection;
    this.#clock = clock;
    this.#onResize = onResize;
  }

  /** Length of the replies that are not written yet. */
  get length(): number {
    return this.#replies.length;
  }

  /** Estimate of the memory that those replies hold beside the copy's values. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  get isWriting(): boolean {
    return this.#writing !== undefined;
  }

  add(reply: Reply, resp: RespVersion): void {
    if (this.#isBroken) return;
    const before = this.length;
    this.#replies.add(reply, resp);
    const encodedBytes = Math.min(2 * WRITE_BYTES, this.length - before);
    this.#resize(this.#heldBytes + encodedBytes + ELEMENT_BYTES * countElements(reply));
  }

  /** Starts to write the replies. Resolves when none is left, or the connection has broken. */
  flush(): Promise<void> | undefined {
    if (this.length > 0 && !this.#isBroken) this.#writing ??= this.#write();
    return this.#writing;
  }

  async #write(): Promise<void> {
    try {
      while (this.length > 0) {
        const bytes = new Uint8Array(Math.min(WRITE_BYTES, this.length));
        this.#replies.takeInto(bytes, 0, bytes.length);
        this.stalledSinceMs = this.#clock.monotonicMs();
        await this.connection.write(bytes);
        this.#resize(Math.floor(this.#heldBytes * this.length / (this.length + bytes.length)));
      }
    } catch {
      this.#isBroken = true;
      this.connection.close();
    }
    this.#resize(0);
    this.#writing = this.stalledSinceMs = undefined;
  }

  #resize(heldBytes: number): void {
    this.#onResize(heldBytes - this.#heldBytes);
    this.#heldBytes = heldBytes;
  }
}
