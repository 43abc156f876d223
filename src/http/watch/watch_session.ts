// One event stream: reads each watched partition from its position on and sends the client the events, in order within
// each partition, as fast as the client reads. Owns positions and cursors; a cursor must never skip an event that was
// not sent.

import { utf8Bytes } from "../../base/bytes.ts";
import type { PartitionId } from "../../base/ids.ts";
import { ANSWER_STALLED_MS_MAX, WATCH_QUEUE_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Failure, NodeService, PendingEvents } from "../../node/service.ts";
import type { Log } from "../../platform/ports.ts";
import type { WatchEvent, WatchFilter } from "../../store/types.ts";
import { type PartitionPosition, watchCursor } from "../positions.ts";
import { type AnyProblemCode, failureProblem, problemDocument } from "../problem.ts";
import { eventText, type ProgressTexts } from "./watch_progress.ts";
import { keyMember, oneLine, storedMembers, ttlLeftMs } from "../value_format.ts";

/** If no replica of a partition can be read for this long, the stream ends: another node may reach one. */
const SOURCELESS_MS_MAX = 10_000;
/**
 * Between two progress events while nothing else is sent: against proxies that drop silent connections, after
 * 30 s and more (WHATWG HTML §9.2.7), and so that a client can tell a lost one.
 */
export const PROGRESS_INTERVAL_MS = 20_000;

export const HISTORY_GONE_REMEDY =
  "Scan with GET /keys, then watch from the watchCursor of its first page";

/** The session's owner. */
interface SessionHost {
  readonly service: Pick<NodeService, "events">;
  readonly log: Log;
  /** Shared by all sessions. */
  readonly progressTexts: ProgressTexts;
  /** Ends each cursor. */
  readonly mark: string;
  /** A line of each event, by which a shared stream tells its watches apart; else empty. */
  readonly label: string;
  nowMs(): number;
  /** So much more text waits for the client, or less. */
  queued(change: number): void;
  /** The session has ended. */
  ended(session: WatchSession): void;
}

/** An event's data. `keysOnly`: without what the key holds. */
export function eventJson(
  partition: PartitionId,
  event: WatchEvent,
  timeMs: number,
  keysOnly = false,
): string {
  const { kind, key, revision, value = "", contentType = "", createRevision, expiresAtMs } = event;
  const head = `{"partition":${partition},${keyMember(key)}`;
  if (kind !== "put" || keysOnly) return `${head},"revision":${revision}}`;
  const ttl = expiresAtMs === undefined ? "" : `,"ttlMs":${ttlLeftMs(expiresAtMs, timeMs)}`;
  return oneLine(
    `${head},${storedMembers(value, contentType)},"contentType":${JSON.stringify(contentType)}` +
      `,"revision":${revision},"createRevision":${createRevision}${ttl}}`,
  );
}

export class WatchSession {
  readonly #host: SessionHost;
  readonly #filter: WatchFilter;
  /** Ascending by partition; events up to them are sent or queued. */
  readonly #positions: PartitionPosition[];
  readonly #pending: (PendingEvents | undefined)[];
  readonly #sourcelessSinceMs: (number | undefined)[];
  readonly stream: ReadableStream<Uint8Array>;
  /** Text for the client, oldest first. */
  #queue = "";
  #queuedSinceMs = 0;
  #lastSentMs: number;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** A read of the client that waits for text. */
  #taker: { controller: ReadableStreamDefaultController<Uint8Array>; done(): void } | undefined;
  /** Readers that wait for the queue to empty. */
  #room: (() => void)[] = [];
  /** The last text is queued. */
  #ending = false;
  #over = false;

  /** `positions` ascend by partition. */
  constructor(host: SessionHost, filter: WatchFilter, positions: readonly PartitionPosition[]) {
    this.#host = host;
    this.#filter = { ...filter, documents: "all" };
    this.#positions = [...positions];
    this.#pending = new Array(positions.length);
    this.#sourcelessSinceMs = new Array(positions.length);
    this.#lastSentMs = host.nowMs();
    // The stream has no queue of its own: a chunk that it takes is on its way to the socket.
    this.stream = new ReadableStream({
      start: (controller) => void (this.#controller = controller),
      pull: (controller) => this.#pull(controller),
      cancel: () => this.#end(),
    }, { highWaterMark: 0 });
  }

  /** Begins. The first event has the cursor of the beginning. */
  start(): void {
    this.#sendProgress();
    this.#positions.forEach((_, index) => {
      this.#follow(index).catch((error) => {
        this.#host.log.log("error", "event stream failed", { error: String(error) });
        this.#fail(problemDocument("internal", "The node failed to read on; its log says more"));
      });
    });
  }

  /** Call about once a second. */
  tick(): void {
    const nowMs = this.#host.nowMs();
    if (this.#queue !== "" && nowMs - this.#queuedSinceMs > ANSWER_STALLED_MS_MAX) {
      // If the client does not read the reason either, the stream is closed without it.
      if (this.#ending) return this.abandon();
      return this.cut("watch-too-slow", `Nothing was taken for ${ANSWER_STALLED_MS_MAX} ms`);
    }
    if (this.#queue === "" && nowMs - this.#lastSentMs >= PROGRESS_INTERVAL_MS) this.#progress();
  }

  /** Since when the client has taken nothing; Infinity if nothing waits for it. */
  get waitsSinceMs(): number {
    return this.#queue === "" ? Infinity : this.#queuedSinceMs;
  }

  /** The node stops: the client can go on at another node, from its last event. */
  bye(reason: string): void {
    this.#finish("bye", JSON.stringify({ reason }));
  }

  /** Ends the stream with a problem; the client may go on after its last event. */
  cut(code: AnyProblemCode, detail: string): void {
    this.#fail(problemDocument(code, detail));
  }

  // ---------------------------------------------------------------------------------------- reading

  async #follow(index: number): Promise<void> {
    while (!this.#ending) {
      if (this.#queue.length >= WATCH_QUEUE_SIZE_BYTES_MAX) {
        await new Promise<void>((resolve) => this.#room.push(resolve));
        continue;
      }
      const { partition, position } = this.#positions[index];
      const pending = this.#host.service.events(partition, position, this.#filter, true);
      this.#pending[index] = pending;
      const answer = await pending.result;
      this.#pending[index] = undefined;
      if (this.#ending) return;
      if (!answer.ok) {
        this.#sourceless(index, answer);
        continue;
      }
      this.#sourcelessSinceMs[index] = undefined;
      for (const event of answer.events) {
        const { revision, subIndex } = event;
        this.#positions[index] = { partition, position: { revision, subIndex } };
        this.#send(event.kind, eventJson(partition, event, answer.timeMs));
      }
      this.#positions[index] = { partition, position: answer.position };
    }
  }

  #sourceless(index: number, failure: Failure): void {
    // The client reconnects, and is then authorized against its token as it is now.
    if (failure.code === "forbidden") return this.bye(failure.detail);
    if (failure.code === "history-gone") {
      return this.#fail({ ...failureProblem(failure), remedy: HISTORY_GONE_REMEDY });
    }
    const nowMs = this.#host.nowMs();
    const sinceMs = this.#sourcelessSinceMs[index] ??= nowMs;
    if (nowMs - sinceMs > SOURCELESS_MS_MAX) this.#fail(failureProblem(failure));
  }

  // ---------------------------------------------------------------------------------------- sending

  /** Sends the present positions, so that the cursor of a quiet watcher does not become too old. */
  #progress(): void {
    this.#pending.forEach((pending, index) => {
      const position = pending?.seen();
      if (position === undefined) return;
      this.#positions[index] = { partition: this.#positions[index].partition, position };
    });
    this.#sendProgress();
  }

  #sendProgress(): void {
    if (!this.#ending) this.#put(this.#host.progressTexts.of(this.#positions, this.#host.mark));
  }

  #fail(document: Record<string, unknown>): void {
    this.#finish("error", JSON.stringify(document));
  }

  /** Queues an event; its id is the cursor of the present positions. */
  #send(event: string, data: string): void {
    if (!this.#ending) {
      this.#put(eventText(event, watchCursor(this.#positions) + this.#host.mark, data));
    }
  }

  #put(text: string): void {
    const nowMs = this.#host.nowMs();
    if (this.#queue === "") this.#queuedSinceMs = nowMs;
    this.#lastSentMs = nowMs;
    const added = this.#host.label + text;
    this.#queue += added;
    this.#flush();
    this.#host.queued(added.length);
  }

  #finish(event: string, data: string): void {
    if (this.#ending) return;
    this.#send(event, data);
    this.#queuedSinceMs = this.#host.nowMs();
    this.#ending = true;
    this.#flush();
    this.#release();
  }

  #pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> | void {
    if (this.#queue !== "" || this.#ending) return this.#hand(controller);
    return new Promise((done) => this.#taker = { controller, done });
  }

  /** Sends at the end of the turn, so that events that came together leave together. */
  #flush(): void {
    const taker = this.#taker;
    if (taker === undefined) return;
    this.#taker = undefined;
    Promise.resolve().then(() => {
      this.#hand(taker.controller);
      taker.done();
    });
  }

  #hand(controller: ReadableStreamDefaultController<Uint8Array>): void {
    if (this.#over) return;
    if (this.#queue !== "") {
      const bytes = utf8Bytes(this.#queue);
      this.#clearQueue();
      controller.enqueue(bytes);
      for (const proceed of this.#room.splice(0)) proceed();
    }
    // `enqueue` notices a client that has gone, and cancels the stream: then it has ended by now.
    if (this.#over || !this.#ending) return;
    controller.close();
    this.#end();
  }

  // ----------------------------------------------------------------------------------------- ending

  /** Ends all waits and reads; what is queued can still be read. */
  #release(): void {
    for (const pending of this.#pending) pending?.cancel();
    for (const proceed of this.#room.splice(0)) proceed();
  }

  #clearQueue(): void {
    const { length } = this.#queue;
    this.#queue = "";
    this.#host.queued(-length);
  }

  /** Ends the stream without a word. The client may go on after its last event. */
  abandon(): void {
    this.#controller?.error(new Error("the client takes nothing"));
    this.#end();
  }

  #end(): void {
    if (this.#over) return;
    this.#over = true;
    this.#ending = true;
    this.#clearQueue();
    this.#release();
    this.#host.ended(this);
  }
}
