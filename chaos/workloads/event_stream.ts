// Reads server-sent events (WHATWG HTML §9.2) from a response body.

import { createParser } from "eventsource-parser";

export interface StreamEvent {
  readonly event: string;
  readonly data: string;
  readonly id: string | undefined;
}

/** Incremental parser that accepts arbitrary chunks and returns complete events. */
export class EventParser {
  readonly #events: StreamEvent[] = [];
  readonly #parser = createParser({
    onEvent: ({ event = "message", data, id }) => this.#events.push({ event, data, id }),
  });

  push(text: string): StreamEvent[] {
    this.#parser.feed(text);
    return this.#events.splice(0);
  }
}

/**
 * Yields the events of `body` until it ends or `signal` aborts, and propagates read errors. It does
 * not wait for the cancelled stream to close, which can be slow.
 */
export async function* readEvents(
  body: ReadableStream<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<StreamEvent> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  const parser = new EventParser();
  const aborted = new Promise<{ done: true; value: undefined }>((resolve) => {
    signal.addEventListener("abort", () => resolve({ done: true, value: undefined }));
  });
  try {
    while (!signal.aborted) {
      const { done, value } = await Promise.race([reader.read(), aborted]);
      if (done || value === undefined) return;
      yield* parser.push(decoder.decode(value, { stream: true }));
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}
