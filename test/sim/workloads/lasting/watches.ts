// HTTP watches of a prefix in one partition or in all, which resume from their last event. Each
// watch must get every acknowledged put once, in the order of its partition, and no rejected put.
// One further client moves after each put, so it resumes at replicas that are behind its cursor.

import { createParser, type EventSourceMessage } from "eventsource-parser";
import { describeFailure } from "../../checks/prober.ts";
import { countWaiver } from "../../checks/tally.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { type BurstHost, requireThat } from "../burst.ts";
import { Listeners, type Session } from "./listeners.ts";

const CHECK = "a watch gets every change once";

/** What a client has received since it last started without a cursor. */
interface Watch {
  cursor: string;
  /** The outcomes that the puts had when the watch was requested. It cannot get the applied puts. */
  readonly earlier: readonly (boolean | undefined)[];
  /** The first put that was sent after the watch's first event. It is owed the puts from there. */
  readonly firstOwed: number;
  readonly received: Set<number>;
  /** Revision of the last event, by partition. */
  readonly revisions: Map<number, number>;
}

export class Watches extends Listeners {
  readonly #prefix: string;
  readonly #watches = new Map<number, Watch>();
  /** Whether each put has been applied, or undefined if that is unknown. */
  readonly #outcomes: (boolean | undefined)[] = [];

  constructor(host: BurstHost, clientCount: number) {
    super(host, clientCount + 1, "watched/");
    const isWide = host.env.random.chance(0.4);
    this.#prefix = isWide ? "watched/" : this.key;
    if (isWide) this.partitions = host.partitions;
  }

  protected override canServe(): boolean {
    return true;
  }

  protected async listen(session: Session): Promise<string | undefined> {
    const { client, node, signal } = session;
    const cursor = this.#watches.get(client)?.cursor;
    const path = `/watch?prefix=${this.#prefix}${cursor === undefined ? "" : `&after=${cursor}`}`;
    const earlier = [...this.#outcomes];
    const stream = await this.host.http.open(node, { method: "GET", path, headers: {} });
    if (stream?.status === 410) this.#restart(client, "410");
    if (stream?.status !== 200 || signal.aborted) return void stream?.close();
    signal.addEventListener("abort", () => stream.close());
    let cause = "the stream was closed";
    const parser = createParser({
      onEvent: (event) => {
        session.isListening = true;
        if (event.event === "error" || event.event === "bye") cause = event.data;
        this.#take(client, event, earlier);
        if (event.event === "put" && client === this.clients.at(-1)) this.move(session);
      },
    });
    const decoder = new TextDecoder();
    for (let bytes; (bytes = await stream.next()) !== undefined;) {
      parser.feed(decoder.decode(bytes, { stream: true }));
    }
    return cause.includes("history-gone") ? void this.#restart(client, cause) : cause;
  }

  /** Forgets a cursor that has left the history, which takes a put that the client lacks. */
  #restart(client: number, problem: string): void {
    const describe = () => `${this.describe(client)} has lost its history: ${problem}`;
    const { earlier, received } = this.#watches.get(client) ?? {};
    const mayHaveMissed = this.#outcomes
      .some((isApplied, i) => isApplied !== false && !earlier?.[i] && !received?.has(i));
    requireThat("other keys end no watch", mayHaveMissed, describe);
    countWaiver("a reader whose history has been dropped");
    this.#watches.delete(client);
  }

  #take(client: number, { id, event, data }: EventSourceMessage, earlier: Watch["earlier"]): void {
    const watch = this.#watches.getOrInsert(client, {
      cursor: id!,
      earlier,
      firstOwed: this.#outcomes.length,
      received: new Set(),
      revisions: new Map(),
    });
    watch.cursor = id!;
    if (event !== "put") return;
    const { key, partition, revision } = JSON.parse(data);
    const item = Number(key.slice(this.#prefix.length));
    const isNew = !watch.received.has(item) && revision >= (watch.revisions.get(partition) ?? 0);
    requireThat(
      CHECK,
      isNew,
      () => `${this.describe(client)}: ${data} after ${[...watch.received]}`,
    );
    watch.received.add(item);
    watch.revisions.set(partition, revision);
  }

  protected async produce(node: SimNode): Promise<boolean> {
    const item = this.#outcomes.push(undefined) - 1;
    const key = this.#prefix + item;
    const put = { method: "PUT", path: `/key/${key}`, headers: {}, body: "w", keys: [key] };
    const attempt = await this.host.http.send(node, put);
    if (attempt.kind === "unknown") return false;
    return this.#outcomes[item] = describeFailure(attempt) === undefined;
  }

  protected findUnserved(): string | undefined {
    for (const [client, { firstOwed, received }] of this.#watches) {
      const item = this.#outcomes.findIndex((isApplied, i) =>
        received.has(i) ? isApplied === false : isApplied === true && i >= firstOwed
      );
      if (item < 0) continue;
      return `${this.describe(client)} ${
        received.has(item) ? "has rejected" : "lacks"
      } put ${item}`;
    }
    return undefined;
  }
}
