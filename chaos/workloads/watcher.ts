// Watch client for the `watch` workload. It watches a prefix, periodically reconnects to a random
// node with `Last-Event-ID`, and records the events per connection and partition.

import type { Json, WatchedEvent, WatchPosition } from "../../checker/mod.ts";
import { pick } from "../base/random.ts";
import type { Random, SystemNode } from "../types.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import { readEvents, type StreamEvent } from "./event_stream.ts";

/**
 * The events of one partition on one connection, up to a progress event or the connection's end.
 */
export interface PartitionSession {
  /** Sequence number of the connection. */
  readonly connection: number;
  /** Start position of a watch that had no cursor. */
  after?: WatchPosition;
  readonly events: WatchedEvent[];
  through?: number;
}

export interface WatcherOptions {
  readonly prefix: string;
  readonly nodes: () => readonly SystemNode[];
  readonly random: Random;
  /** Called with every event, for the report. */
  readonly tell: (fields: Record<string, Json>) => void;
}

const CONNECTION_MS = [500, 5000] as const;
const PAUSE_MS = 100;

export class Watcher {
  /** Sessions by partition, oldest first. */
  readonly sessions = new Map<string, PartitionSession[]>();
  readonly #options: WatcherOptions;
  #lastId: string | undefined;
  #connections = 0;
  /** True if the resume position is no longer in the watch history. The watcher then stops. */
  #gone = false;

  constructor(options: WatcherOptions) {
    this.#options = options;
  }

  /** Number of connections that the system accepted. */
  get connections(): number {
    return this.#connections;
  }

  /** True if the system could not resume the watch. */
  get gone(): boolean {
    return this.#gone;
  }

  async watch(stopped: () => boolean): Promise<void> {
    const { random, nodes } = this.#options;
    while (!stopped() && !this.#gone) {
      const [low, high] = CONNECTION_MS;
      await this.#connect(pick(random, nodes()), low + random() * (high - low), stopped);
      await sleepUnlessAborted(PAUSE_MS, stopped);
    }
  }

  /**
   * Watches until each partition has reached its revision in `revisions`. Rejects after
   * `timeoutMs`.
   */
  async catchUp(revisions: ReadonlyMap<string, number>, timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    const done = () => [...revisions].every(([id, revision]) => this.#reached(id) >= revision);
    for (let i = 0; !done() && !this.#gone; i++) {
      if (performance.now() > deadlineMs) {
        throw new Error(`a watcher did not catch up within ${timeoutMs / 1000} s`);
      }
      const nodes = this.#options.nodes();
      await this.#connect(nodes[i % nodes.length]!, deadlineMs - performance.now(), done);
      await sleepUnlessAborted(PAUSE_MS, done);
    }
  }

  #reached(partition: string): number {
    const sessions = this.sessions.get(partition) ?? [];
    // Take the maximum, because a progress event can be below the revision of an earlier event.
    return Math.max(
      0,
      ...sessions.map(({ events, through }) => {
        return Math.max(events.at(-1)?.revision ?? 0, through ?? 0);
      }),
    );
  }

  async #connect(node: SystemNode, durationMs: number, enough: () => boolean): Promise<void> {
    const abort = new AbortController();
    const endMs = performance.now() + durationMs;
    const timer = setInterval(() => {
      if (enough() || performance.now() > endMs) abort.abort();
    }, 50);
    try {
      const response = await fetch(
        `http://${node.http}/watch?prefix=${encodeURIComponent(this.#options.prefix)}`,
        {
          headers: this.#lastId === undefined ? {} : { "Last-Event-ID": this.#lastId },
          signal: abort.signal,
        },
      );
      if (response.status !== 200) {
        if (response.status === 410) this.#gone = true;
        response.body?.cancel().catch(() => {});
        return;
      }
      this.#connections++;
      for await (const event of readEvents(response.body!, abort.signal)) {
        if (!this.#take(event, node)) return;
      }
    } catch {
      // The caller reconnects. The events received so far remain valid.
    } finally {
      clearInterval(timer);
      abort.abort();
    }
  }

  /** Records an event. Returns false if it ends the stream. */
  #take({ event, data, id }: StreamEvent, node: SystemNode): boolean {
    const isFirst = this.#lastId === undefined;
    if (id !== undefined) this.#lastId = id;
    const fields = JSON.parse(data) as Record<string, Json>;
    this.#options.tell({ node: node.name, event, ...fields });
    if (event === "error" && fields.code === "history-gone") this.#gone = true;
    if (event === "progress") {
      for (const [partition, index] of Object.entries(fields.applied as Record<string, number>)) {
        const session = this.#session(partition);
        // The first progress event of a watch without a cursor gives its start position.
        if (isFirst) session.after = { revision: index, subIndex: Infinity };
        else session.through = index;
      }
      return true;
    }
    if (event !== "put" && event !== "delete" && event !== "expire") return false;
    const partition = String(fields.partition);
    let session = this.#session(partition);
    // Start a new session, so that the checker verifies that later events follow the progress
    // event.
    if (session.through !== undefined) session = this.#begin(partition);
    session.events.push({
      kind: event,
      key: fields.key as string,
      revision: fields.revision as number,
      ...(event === "put" ? { value: fields.value! } : {}),
    });
    return true;
  }

  #session(partition: string): PartitionSession {
    const last = this.sessions.get(partition)?.at(-1);
    return last?.connection === this.#connections ? last : this.#begin(partition);
  }

  #begin(partition: string): PartitionSession {
    const session: PartitionSession = { connection: this.#connections, events: [] };
    const same = this.sessions.get(partition);
    if (same === undefined) this.sessions.set(partition, [session]);
    else same.push(session);
    return session;
  }
}
