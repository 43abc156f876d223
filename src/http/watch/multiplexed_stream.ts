// Multiplexes several watches onto one event stream, because browsers allow only six connections
// per host.
//
// Complete events are forwarded in each watch's order, with backpressure from the client. The
// stream ends when its last watch ends, or when any watch is aborted.

import { utf8Bytes } from "../../base/bytes.ts";
import { WATCH_AHEAD_BYTES_MAX } from "../../base/limits.ts";
import type { WatchSession } from "./watch_session.ts";

/** Cancels a watch's stream. That fails if the watch was aborted, which can happen at any time. */
export function cancelWatch(source: { cancel(): Promise<void> } | undefined): void {
  source?.cancel().catch(() => {});
}

export class MultiplexedStream {
  readonly stream: ReadableStream<Uint8Array>;
  readonly #readers = new Map<string, ReadableStreamDefaultReader<Uint8Array>>();
  readonly #onEnd: () => void;
  readonly #beats: boolean;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Callbacks of watches that are blocked by backpressure. */
  #waiting: (() => void)[] = [];
  /** The watch of which a part of an event has been forwarded. Nothing else may be sent. */
  #sender: ReadableStreamDefaultReader<Uint8Array> | undefined;
  #isOver = false;

  /**
   * @param onEnd called once, when the last watch has finished or the client has disconnected
   * @param beats whether the stream starts with a heartbeat, and has another on every tick
   */
  constructor(onEnd: () => void, beats = false) {
    this.#beats = beats;
    this.#onEnd = onEnd;
    this.stream = new ReadableStream(
      {
        start: (controller) => void (this.#controller = controller),
        pull: () => this.#proceed(),
        cancel: () => this.#end(),
      },
      { highWaterMark: WATCH_AHEAD_BYTES_MAX, size: (chunk) => chunk!.length },
    );
    this.tick();
  }

  /** Sends a comment, so that the client can distinguish an idle stream from a hung node. */
  tick(): void {
    if (!this.#beats || this.#isOver || this.#sender !== undefined) return;
    if ((this.#controller!.desiredSize ?? 0) <= 0) return;
    this.#controller!.enqueue(utf8Bytes(":\n\n"));
  }

  has(name: string): boolean {
    return this.#readers.has(name);
  }

  /** Adds a started watch, whose events must already be labelled with `name`. */
  add(name: string, session: WatchSession): void {
    const reader = session.stream.getReader();
    if (this.#isOver) return cancelWatch(reader);
    this.#readers.set(name, reader);
    this.#carry(name, reader, session);
  }

  /** Cancels a watch without sending a final event. Does nothing if the name is unknown. */
  remove(name: string): void {
    const reader = this.#readers.get(name);
    this.#readers.delete(name);
    if (reader !== this.#sender) cancelWatch(reader);
  }

  async #carry(
    name: string,
    reader: ReadableStreamDefaultReader<Uint8Array>,
    session: WatchSession,
  ): Promise<void> {
    // A watch that stays blocked for too long closes itself. Racing each wait against
    // `reader.closed` would retain one promise reaction per wait until then.
    let isClosed = false;
    let endWait: (() => void) | undefined;
    const onClosed = () => {
      isClosed = true;
      endWait?.();
    };
    reader.closed.then(onClosed, onClosed);
    try {
      for (;;) {
        while (!isClosed && !this.#isOver && (this.#controller!.desiredSize ?? 1) <= 0) {
          // Reach: WATCH_AHEAD_BYTES_MAX
          await new Promise<void>((resolve) => this.#waiting.push(endWait = resolve));
        }
        const { done, value } = await reader.read();
        while (!done && !this.#isOver && (this.#sender ?? reader) !== reader) {
          await new Promise<void>((resolve) => this.#waiting.push(resolve));
        }
        const wasSender = this.#sender === reader;
        if (done || this.#isOver || !wasSender && this.#readers.get(name) !== reader) break;
        this.#sender = session.isInsideEvent ? reader : undefined;
        this.#controller!.enqueue(value);
        if (!wasSender || session.isInsideEvent) continue;
        this.#proceed();
        // A watch that was removed inside an event has now finished it.
        if (this.#readers.get(name) !== reader) cancelWatch(reader);
      }
    } catch (error) {
      // The watch aborted itself without a final event. Only the end of the stream can notify the
      // client, which then resumes every watch from its last event.
      if (!this.#isOver) this.#controller!.error(error);
      this.#end();
    }
    if (this.#readers.get(name) === reader) this.#readers.delete(name);
    if (this.#readers.size > 0 || this.#sender !== undefined || this.#isOver) return;
    this.#controller!.close();
    this.#end();
  }

  #proceed(): void {
    for (const proceed of this.#waiting.splice(0)) proceed();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    for (const reader of [...this.#readers.values(), this.#sender]) cancelWatch(reader);
    this.#proceed();
    this.#onEnd();
  }
}
