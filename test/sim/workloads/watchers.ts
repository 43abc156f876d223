// Watch workload. Clients watch a prefix, disconnect at random and resume on a random node. The
// events of each connection are recorded by partition for the checker's `checkWatch`.

import type { WatchedEvent, WatchPosition } from "../../../checker/mod.ts";
import { EventParser, type StreamEvent } from "../../../chaos/workloads/event_stream.ts";
import { type EventStream, HttpClient } from "./http_client.ts";
import { PLAIN_PREFIX, type ReaderHost } from "./readers.ts";
import type { SeededRandom } from "../world/random.ts";

const CONNECTION_MS = [100, 1500] as const;
const PAUSE_MS = 50;
/** Probability of disconnecting at each fragment boundary within a chunk written by the server. */
const TEAR_CHANCE = 0.2;

/** Events that a watcher received for one partition, up to a progress event or a disconnect. */
export interface WatchSession {
  readonly connection: number;
  /** Start position, set only for a watch opened without a cursor. */
  after?: WatchPosition;
  readonly events: WatchedEvent[];
  through?: number;
}

export class Watcher {
  readonly prefix: string;
  /** Received events by partition, in chronological order. */
  readonly sessions = new Map<number, WatchSession[]>();
  readonly #index: number;
  readonly #name: string;
  readonly #host: ReaderHost;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  #lastId: string | undefined;
  #connections = 0;
  #isOver = false;
  #stream: EventStream | undefined;
  #stopped = false;

  constructor(host: ReaderHost, index: number, prefix: string) {
    const name = `w${index}`;
    this.#index = index;
    this.#host = host;
    this.#name = name;
    this.prefix = prefix;
    this.#random = host.random.stream(`watchers/${name}`);
    this.#http = new HttpClient(host.scheduler, this.#random);
  }

  /** Whether the watcher has stopped. */
  get isOver(): boolean {
    return this.#isOver;
  }

  stop(): void {
    this.#stopped = true;
    this.#stream?.close();
  }

  /** Returns the highest revision of `partition` that the watcher has reached. */
  reached(partition: number): number {
    const sessions = this.sessions.get(partition) ?? [];
    // A progress event can trail the last change event if that revision may have more events.
    return Math.max(
      0,
      ...sessions.map(({ after, events, through }) => {
        const seen = events.at(-1)?.revision ?? 0;
        return Math.max(seen, through ?? 0, after?.revision ?? 0);
      }),
    );
  }

  async watch(): Promise<void> {
    while (!this.#stopped) {
      await this.#connect();
      if (!this.#stopped) await this.#http.pause(this.#random.between(0, 2 * PAUSE_MS));
    }
    this.#isOver = true;
  }

  async #connect(): Promise<void> {
    const { nodes, scheduler, trace } = this.#host;
    const node = this.#random.pick(nodes.filter(({ retired }) => !retired));
    // A stale watch may start at an earlier position, but must miss no change after it either.
    const isStale = (this.#connections + this.#index) % 3 === 1;
    const consistency = isStale ? "&consistency=stale" : "";
    const path = `/watch?prefix=${encodeURIComponent(this.prefix)}${consistency}`;
    const resumed = this.#lastId;
    const stream = await this.#http.open(node, {
      method: "GET",
      path,
      headers: resumed === undefined ? {} : { "last-event-id": resumed },
    });
    trace.note(scheduler.nowMs, this.#name, `${path} ${node.name} -> ${stream?.status ?? "none"}`);
    if (stream === undefined) return;
    if (this.#stopped) return stream.close();
    if (stream.status !== 200) {
      stream.close();
      // No 4xx is expected: the history outlasts the run, and the cursor came from this cluster.
      if (stream.status < 500) {
        this.#host.onViolation(
          `a watch resumed after ${resumed} was rejected with ${stream.status}`,
        );
      }
      return;
    }
    this.#connections++;
    this.#stream = stream;
    const parser = new EventParser();
    const decoder = new TextDecoder();
    const [low, high] = CONNECTION_MS;
    const timer = scheduler.schedule(this.#random.between(low, high), () => stream.close());
    for (let bytes = await stream.next(); bytes !== undefined; bytes = await stream.next()) {
      for (const event of parser.push(decoder.decode(bytes, { stream: true }))) {
        trace.note(scheduler.nowMs, this.#name, `${node.name} ${event.event} ${event.data}`);
        this.#take(event);
      }
      // A connection can break in the middle of a chunk.
      if (stream.isMidway && this.#random.chance(TEAR_CHANCE)) stream.close();
    }
    timer.cancel();
    this.#stream = undefined;
  }

  #take({ event, data, id }: StreamEvent): void {
    const isFirst = this.#lastId === undefined;
    if (id !== undefined) this.#lastId = id;
    const fields = JSON.parse(data);
    if (event === "error" && fields.code === "history-gone") {
      this.#host.onViolation("a watch failed with history-gone");
    }
    if (event === "progress") {
      for (const [partition, index] of Object.entries<number>(fields.applied)) {
        const session = this.#session(Number(partition));
        // The first progress event of a watch without a cursor gives its start position.
        if (isFirst) session.after = { revision: index, subIndex: Infinity };
        else session.through = index;
      }
    }
    if (event !== "put" && event !== "delete" && event !== "expire") return;
    const { partition, key, revision, value } = fields;
    let session = this.#session(partition);
    // Start a new session after a progress event, so that the checker verifies that later events
    // follow it.
    if (session.through !== undefined) session = this.#begin(partition);
    session.events.push({
      kind: event,
      key,
      revision,
      ...(event === "put" ? { value } : {}),
    });
  }

  #session(partition: number): WatchSession {
    const last = this.sessions.get(partition)?.at(-1);
    return last?.connection === this.#connections ? last : this.#begin(partition);
  }

  #begin(partition: number): WatchSession {
    const session: WatchSession = { connection: this.#connections, events: [] };
    const same = this.sessions.get(partition);
    if (same === undefined) this.sessions.set(partition, [session]);
    else same.push(session);
    return session;
  }
}

/**
 * Creates the watchers of a run. If the workload has TTLs, every second one watches expiring keys.
 */
export function newWatchers(host: ReaderHost): Watcher[] {
  const { readers, mix } = host.options;
  return Array.from({ length: readers?.watchers ?? 0 }, (_, i) => {
    const prefix = mix.ttl > 0 && i % 2 === 1 ? "x" : PLAIN_PREFIX;
    return new Watcher(host, i, prefix);
  });
}
