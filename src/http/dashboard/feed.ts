// Publishes dashboard views as server-sent events, once per second and soon after any cluster
// change.
//
// Each view is built once for all streams, and each stream receives a delta from its previous view.
// No view is built while no stream is open.

import { registerGauges } from "../../base/gauges.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { DASHBOARD_STREAMS_MAX, RESPONSE_STALLED_MS_MAX } from "../../base/limits.ts";
import type { DashboardFrame, DashboardView } from "../../dashboard/view.ts";
import type { NodeService } from "../../node/service.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import { composeView } from "./build_view.ts";
import { EdgeMonitor } from "./edge_monitor.ts";

const INTERVAL_MS = 1_000;
/** Minimum interval between views. A node failure causes a burst of changes. */
const CHANGE_GAP_MS = 100;

type Source = Pick<
  NodeService,
  "caches" | "cluster" | "stats" | "reportCollector" | "onStopping" | "ready"
>;

/** A view with its parts serialized, so that changes can be detected by string comparison. */
interface Composed {
  readonly view: DashboardView;
  readonly partitions: readonly string[];
  readonly happenings: string;
}

/** Returns the current view. A token with prefixes sees no key names and no edge proxies. */
type Composer = (hidesKeys: boolean) => Composed;

interface Stream {
  readonly controller: ReadableStreamDefaultController<Uint8Array>;
  /** Whether the reader's token is limited to prefixes, so that it must not see key names. */
  readonly hidesKeys: boolean;
  readonly tokenName: string | undefined;
  /** The last view sent, which is the base for the next delta. */
  sent: Composed | undefined;
  takenMs: number;
  /** Whether a view was skipped because the client had not read the previous one. */
  skipped: boolean;
}

function composed(view: DashboardView): Composed {
  return {
    view,
    partitions: view.partitions.map((row) => JSON.stringify(row)),
    happenings: JSON.stringify(view.happenings),
  };
}

/** Removes the names of locked keys and the cache rules, which are the only keys in a view. */
function withoutKeys(view: DashboardView): DashboardView {
  const partitions = view.partitions.map((row) =>
    row.locks === undefined ? row : { ...row, locks: { ...row.locks, keys: [] } }
  );
  return { ...view, partitions, caches: undefined };
}

/** Encodes the event that updates a stream's client to `now`. */
function frameText(now: Composed, { sent: before, tokenName }: Stream): string {
  const { happenings: _news, partitions: _rows, ...rest } = now.view;
  const head: Omit<DashboardFrame, "partitions" | "happenings"> = {
    ...rest,
    tokenName,
    whole: before?.partitions.length !== now.partitions.length,
  };
  const rows = head.whole
    ? now.partitions
    : now.partitions.filter((text, i) => text !== before!.partitions[i]);
  const updates = !head.whole && before?.happenings === now.happenings
    ? ""
    : `,"happenings":${now.happenings}`;
  const text = JSON.stringify(head).slice(0, -1);
  return `event: view\ndata: ${text},"partitions":[${rows.join(",")}]${updates}}\n\n`;
}

export class DashboardFeed {
  readonly #source: Source;
  readonly #clock: Clock;
  readonly #edges: EdgeMonitor;
  readonly #streams = new Set<Stream>();
  #unfollow: (() => void) | undefined;
  #forgetStop: (() => void) | undefined;
  #timer: TimerHandle | undefined;
  #dueMs = Infinity;
  #composedMs = -Infinity;
  #stopped = false;

  constructor(source: Source, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
    this.#edges = new EdgeMonitor(
      () => source.reportCollector.edgeExchange.fetch(),
      clock,
      () => this.#streams.size > 0 && this.#schedule(this.#nextChangeMs()),
    );
    registerGauges(clock, { "dashboard streams": () => this.#streams.size });
  }

  /** Number of open streams. */
  get count(): number {
    return this.#streams.size;
  }

  /** Opens a stream. Returns undefined if there are too many or the node is stopping. */
  open(
    { hidesKeys = false, tokenName }: Partial<Pick<Stream, "hidesKeys" | "tokenName">> = {},
  ): ReadableStream<Uint8Array> | undefined {
    if (this.#stopped || this.#streams.size >= DASHBOARD_STREAMS_MAX) return undefined;
    let stream: Stream | undefined;
    const readable = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          stream = {
            controller,
            hidesKeys,
            tokenName,
            sent: undefined,
            takenMs: this.#clock.monotonicMs(),
            skipped: false,
          };
          this.#streams.add(stream);
        },
        pull: () => {
          if (stream!.skipped) this.#schedule(this.#nextChangeMs());
        },
        cancel: () => this.#drop(stream!),
        // Buffer one event. A slow client skips views and then gets a delta with all missed changes.
      },
      { highWaterMark: 1 },
    );
    this.#begin();
    this.#send(stream!, this.#compose());
    return readable;
  }

  #begin(): void {
    if (this.#unfollow !== undefined) return;
    this.#unfollow = this.#source.reportCollector.follow(() =>
      this.#schedule(this.#nextChangeMs())
    );
    this.#forgetStop = this.#source.onStopping(() => this.#stop());
    if (!this.#stopped) this.#schedule(this.#clock.monotonicMs() + INTERVAL_MS);
  }

  #nextChangeMs(): number {
    return Math.max(this.#clock.monotonicMs(), this.#composedMs + CHANGE_GAP_MS);
  }

  /** Schedules a view for `atMs`, unless one is already due earlier. */
  #schedule(atMs: number): void {
    if (atMs >= this.#dueMs) return;
    this.#timer?.cancel();
    this.#dueMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.monotonicMs());
    this.#timer = this.#clock.setTimer(delayMs, () => this.#tick());
  }

  #tick(): void {
    this.#dueMs = Infinity;
    this.#timer = undefined;
    if (this.#streams.size === 0) return;
    const now = this.#compose();
    for (const stream of [...this.#streams]) this.#send(stream, now);
    if (this.#streams.size > 0) this.#schedule(this.#clock.monotonicMs() + INTERVAL_MS);
  }

  #compose(): Composer {
    const { reportCollector } = this.#source;
    this.#composedMs = this.#clock.monotonicMs();
    const reports = reportCollector.reports();
    const view = composeView({
      cluster: this.#source.cluster(),
      caches: this.#source.caches(),
      figures: this.#source.stats(),
      reports,
      happenings: reportCollector.happenings(),
      tolerance: reportCollector.recentTolerance()?.view(),
      readiness: this.#source.ready(),
      nowMs: this.#clock.wallMs(),
    });
    const hasEdges = reports.values().some(({ report }) => report.hasEdges);
    let whole: Composed | undefined;
    let narrow: Composed | undefined;
    return (hidesKeys) =>
      hidesKeys
        ? narrow ??= composed(withoutKeys(view))
        : whole ??= composed(hasEdges ? this.#addEdges(view) : view);
  }

  #addEdges(view: DashboardView): DashboardView {
    const happenings = [...view.happenings, ...this.#edges.events].sort((a, b) => a.atMs - b.atMs);
    return { ...view, edges: this.#edges.poll(), happenings };
  }

  #send(stream: Stream, compose: Composer): void {
    const { controller } = stream;
    stream.skipped = (controller.desiredSize ?? 0) <= 0;
    if (stream.skipped) {
      if (this.#clock.monotonicMs() - stream.takenMs > RESPONSE_STALLED_MS_MAX) {
        controller.error(new Error("the client stopped reading the stream"));
        this.#drop(stream);
      }
      return;
    }
    stream.takenMs = this.#clock.monotonicMs();
    const now = compose(stream.hidesKeys);
    controller.enqueue(utf8Bytes(frameText(now, stream)));
    stream.sent = now;
  }

  #drop(stream: Stream): void {
    this.#streams.delete(stream);
    if (this.#streams.size === 0) this.#rest();
  }

  /** Cancels the timer and subscriptions after the last stream has closed. */
  #rest(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#dueMs = Infinity;
    this.#unfollow?.();
    this.#unfollow = undefined;
    this.#forgetStop?.();
    this.#forgetStop = undefined;
  }

  /** Closes all streams with a `bye` event, which makes the page reconnect. */
  #stop(): void {
    this.#stopped = true;
    const bye = utf8Bytes("event: bye\ndata: {}\n\n");
    for (const { controller } of this.#streams) {
      controller.enqueue(bye);
      controller.close();
    }
    this.#streams.clear();
    this.#rest();
  }
}
