/// <reference lib="dom" />
// Shares one event stream among a browser's dashboard tabs by electing a reader over a
// `BroadcastChannel`. Browsers allow only six connections per host across all tabs.
//
// 1. A new tab broadcasts `ask`. The current reader replies with the full view and then relays each
//    event.
// 2. If no reply arrives within a randomized timeout, the tab opens the stream itself.
// 3. If two tabs read concurrently, the tab with the higher random ID yields.
// 4. A reader that stops broadcasts `bye`. If it crashes, the others time out and take over.

import type { ServerEvent } from "../../client/watches/sse.ts";
import { events, storedToken, toNodeUrl, waitUntilVisible } from "./client.ts";

/** Maximum wait for the reader to reply to `ask`. */
const REPLY_TIMEOUT_MS = 150;
/** Time without an event after which the reader is presumed dead. Events arrive every second. */
const READER_TIMEOUT_MS = 2_500;

type Message =
  /** A tab is looking for the current reader. */
  | { readonly kind: "ask" }
  | { readonly kind: "event"; readonly from: string; readonly event: ServerEvent }
  /** The reader has stopped reading the stream. */
  | { readonly kind: "bye" };

/**
 * Yields the events at `path`, read directly or relayed by another tab. Events are deltas, so
 * `whole` must return a full-state event for a tab that joins later.
 */
export async function* sharedEvents(
  path: string,
  signal: AbortSignal,
  whole: () => ServerEvent | undefined,
): AsyncGenerator<ServerEvent> {
  await waitUntilVisible(signal);
  // The channel name keeps tabs with another token, or of another node, from sharing data.
  const channel = new BroadcastChannel(`pontoon ${toNodeUrl(path)} ${storedToken()}`);
  const own = crypto.getRandomValues(new Uint32Array(2)).join();
  const stop = new AbortController();
  const end = () => stop.abort();
  const hide = () => document.hidden && end();
  signal.addEventListener("abort", end);
  document.addEventListener("visibilitychange", hide);
  const report = (message: Message) => channel.postMessage(message);
  try {
    while (!stop.signal.aborted) {
      yield* relayedEvents(channel, stop.signal, report);
      if (stop.signal.aborted) return;
      const reading = new AbortController();
      const yieldTo = () => reading.abort();
      let hasOther = false;
      stop.signal.addEventListener("abort", yieldTo);
      channel.onmessage = ({ data }: MessageEvent<Message>) => {
        const first = data.kind === "ask" ? whole() : undefined;
        if (first !== undefined) report({ kind: "event", from: own, event: first });
        // Two tabs are reading concurrently. The lower ID wins.
        if (data.kind !== "event" || data.from > own) return;
        hasOther = true;
        yieldTo();
      };
      try {
        for await (const event of events(path, reading.signal)) {
          report({ kind: "event", from: own, event });
          yield event;
        }
        return;
      } catch (error) {
        if (!reading.signal.aborted) throw error;
      } finally {
        stop.signal.removeEventListener("abort", yieldTo);
        yieldTo();
        if (!hasOther) report({ kind: "bye" });
      }
    }
  } finally {
    signal.removeEventListener("abort", end);
    document.removeEventListener("visibilitychange", hide);
    channel.close();
  }
}

/** Yields the events that another tab relays, until they time out or `signal` is aborted. */
async function* relayedEvents(
  channel: BroadcastChannel,
  signal: AbortSignal,
  report: (message: Message) => void,
): AsyncGenerator<ServerEvent> {
  const waiting: ServerEvent[] = [];
  let isOver = false;
  let isLeft = true;
  let wake = () => {};
  channel.onmessage = ({ data }: MessageEvent<Message>) => {
    if (data.kind === "ask") return;
    if (data.kind === "event") waiting.push(data.event);
    else isLeft = true;
    wake();
  };
  const end = () => {
    isOver = true;
    wake();
  };
  signal.addEventListener("abort", end);
  try {
    while (!isOver) {
      let timeoutMs = READER_TIMEOUT_MS;
      if (isLeft) {
        isLeft = false;
        report({ kind: "ask" });
        // Add jitter so that tabs that lost the same reader do not all take over together.
        timeoutMs = REPLY_TIMEOUT_MS * (0.5 + Math.random() / 2);
      }
      if (waiting.length === 0) {
        const timer = setTimeout(end, timeoutMs);
        await new Promise<void>((resolve) => wake = resolve);
        clearTimeout(timer);
      }
      yield* waiting.splice(0);
    }
  } finally {
    signal.removeEventListener("abort", end);
  }
}
