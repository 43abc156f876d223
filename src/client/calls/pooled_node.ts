// One node as this client knows it. Every response feeds both its latency and its health.

import { NodeHealth } from "./node_health.ts";
import { NodeLatency } from "./node_latency.ts";

/** Time beyond a node's shortest response from which a response is a sign of a stall. */
const SLOW_MS = 300;

/** The fields of a `CallRequest` that determine what its response time measures. */
interface MeasuredRequest {
  readonly kind: string;
  readonly maySpread?: boolean;
  readonly waitMs?: number;
}

export class PooledNode {
  /** Base URL, such as `http://host:port`, without a trailing slash. */
  readonly url: string;
  readonly latency = new NodeLatency();
  readonly health = new NodeHealth();
  /** The node's zone in the current map. */
  zone: string | undefined;
  /** Whether the node is a read replica in the current map. */
  isReader = false;
  /** Whether the node's last map was that of an edge proxy. */
  isEdgeProxy = false;
  /** Cluster ID in the node's last map. Undefined if it was never queried or the query failed. */
  clusterId: string | undefined;

  constructor(url: string) {
    this.url = url;
  }

  /**
   * Records a response to a request sent at `sentMs`. A 5xx other than 504 is only a sign of life.
   */
  recordResponse(status: number, sentMs: number, request: MeasuredRequest): void {
    const { kind, maySpread, waitMs } = request;
    const nowMs = performance.now();
    if (status >= 500 && status !== 504) return this.health.hear(nowMs);
    const durationMs = nowMs - sentMs;
    this.onResponse(durationMs, nowMs, waitMs !== undefined);
    if (kind === "stale") this.latency.recordLocal(durationMs, nowMs);
    else if (maySpread) this.latency.recordGet(durationMs, nowMs);
  }

  /**
   * Marks the node as healthy and records its latency, unless the request was a long poll
   * (`isWait`).
   */
  onResponse(durationMs: number, nowMs: number, isWait = false): void {
    const isSlow = !isWait && durationMs > this.latency.closestMs + SLOW_MS;
    this.health.noteResponse(nowMs - durationMs, nowMs, isSlow);
    if (!isWait) this.latency.record(durationMs);
  }

  /** Records the node's response to a probe. */
  onProbe(durationMs: number, nowMs: number): void {
    // A new connection takes up to four round trips.
    if (durationMs > 4 * this.latency.closestMs + SLOW_MS) this.health.noteLateProbe(nowMs);
    this.onResponse(durationMs, nowMs);
    this.latency.recordLocal(durationMs, nowMs);
  }

  /** Records the node's response to `GET /cluster`, which indicates whether it is cut off. */
  onView(
    { cutOff, edge }: { readonly cutOff?: boolean; readonly edge?: object },
    durationMs: number,
    nowMs: number,
  ): void {
    this.isEdgeProxy = edge !== undefined;
    this.onProbe(durationMs, nowMs);
    if (cutOff) this.health.suspect("cut-off", nowMs);
    else this.health.clearSuspicion();
  }
}
