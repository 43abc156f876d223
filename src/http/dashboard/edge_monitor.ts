// Follows the edge proxies for the dashboard. It asks all members for their reports while views are
// being built, and notes when a proxy falls silent, stops or returns.

import {
  describeEdgeState,
  EDGE_SILENT_MS,
  type EdgesView,
  type HeardEdge,
  isEdgeAbsent,
} from "../../base/edge_report.ts";
import { listOutboxTroubles } from "../../base/outbox_status.ts";
import type { EdgeSummary, EventRow } from "../../dashboard/view.ts";
import type { Clock } from "../../platform/ports.ts";

const INTERVAL_MS = 5_000;
/** Age from which a result is not shown. It dates from before the dashboard was opened. */
const SHOWN_MS_MAX = 3 * INTERVAL_MS;
/** Proxies in a view. `kv edges` lists all. */
const ROWS_MAX = 50;
/** Proxies whose outboxes' remedies a view has. */
const OUTBOX_TROUBLES_MAX = 10;
/** Events that are kept, so that a fleet's outage does not bury the events of the cluster. */
const EVENTS_MAX = 20;

const identify = ({ name, token }: HeardEdge) => `${name} ${token}`;

export class EdgeMonitor {
  /** The newest events, oldest first. */
  events: readonly EventRow[] = [];
  readonly #fetch: () => Promise<EdgesView>;
  readonly #clock: Clock;
  readonly #onChange: () => void;
  #latest: { readonly summary: EdgeSummary; readonly atMs: number } | undefined;
  /** The state of each proxy that was absent in the latest result. */
  #absent = new Map<string, string>();
  #nextMs = -Infinity;

  constructor(fetch: () => Promise<EdgesView>, clock: Clock, onChange: () => void) {
    this.#fetch = fetch;
    this.#clock = clock;
    this.#onChange = onChange;
  }

  /** Returns the latest summary, and asks for a new one if that is due. */
  poll(): EdgeSummary | undefined {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#nextMs) {
      this.#nextMs = nowMs + INTERVAL_MS;
      this.#fetch().then((view) => this.#take(view));
    }
    const latest = this.#latest;
    return latest !== undefined && nowMs - latest.atMs < SHOWN_MS_MAX ? latest.summary : undefined;
  }

  #take({ edges, unknown }: EdgesView): void {
    const absent = edges.filter(isEdgeAbsent);
    const following = edges.filter((edge) => describeEdgeState(edge) === "following");
    const troubled = edges.filter((edge) => !isEdgeAbsent(edge) && edge.problem !== undefined);
    // A pause must not be hidden by rejections, which many shops can have at all times.
    const isDelivering = ({ outbox }: HeardEdge) => outbox!.accepting && !outbox!.problem;
    const outboxTroubles = edges.filter((edge) => listOutboxTroubles(edge).length > 0)
      .sort((a, b) => Number(isDelivering(a)) - Number(isDelivering(b)));
    const ordered = new Set([...absent, ...troubled, ...outboxTroubles, ...following]);
    const summary = {
      rows: [...ordered].slice(0, ROWS_MAX),
      count: edges.length,
      followingCount: following.length,
      absentCount: absent.length,
      outboxTroubleCount: outboxTroubles.length,
      outboxTroubles: outboxTroubles.slice(0, OUTBOX_TROUBLES_MAX),
      unknown,
    };
    this.#latest = { summary, atMs: this.#clock.monotonicMs() };
    this.events = [...this.events, ...edges.flatMap((edge) => this.#findEvent(edge) ?? [])]
      .sort((a, b) => a.atMs - b.atMs).slice(-EVENTS_MAX);
    this.#absent = new Map(absent.map((edge) => [identify(edge), describeEdgeState(edge)]));
    this.#onChange();
  }

  /** Returns the event that has led to a proxy's state since the previous result, if any. */
  #findEvent(edge: HeardEdge): EventRow | undefined {
    const state = isEdgeAbsent(edge) ? describeEdgeState(edge) : undefined;
    if (state === this.#absent.get(identify(edge))) return undefined;
    const reportedMs = Math.round(this.#clock.wallMs() - edge.reportAgeMs);
    return {
      atMs: reportedMs + (state === "silent" ? EDGE_SILENT_MS : 0),
      kind: `edge-${state ?? "back"}`,
      member: edge.name,
      count: 1,
      partitions: [],
    };
  }
}
