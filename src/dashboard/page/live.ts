/// <reference lib="dom" />
// Observable store for the current cluster view. It reads the node's event stream, reconnects on
// failure, and derives rates and move estimates from consecutive views.

import { applyFrame, type DashboardFrame, type DashboardView } from "../view.ts";
import { ApiError, errorText } from "./client.ts";
import { sharedEvents } from "./cross_tab_stream.ts";
import { LoadRates } from "./load_rates.ts";
import { MetricsHistory } from "./metrics_history.ts";
import { pause } from "./pacing.ts";

/** Connection state. `refused` needs a valid token; `lost` is retried indefinitely. */
type Connection = "connecting" | "live" | "lost" | "refused";

const EVENTS_PATH = "/dashboard/events";
const RETRY_MS = 700;
/** Idle timeout for the stream. The node sends an event every second. */
const SILENCE_MS_MAX = 6_000;
/** Weight of the newest sample in exponential moving averages. */
const SMOOTHING = 0.4;
const RATE_GAP_MS = 950;

interface Progress {
  readonly atMs: number;
  readonly left: number;
  /** Rate in bytes or entries per second. */
  readonly perSecond?: number;
}

export class Live {
  view: DashboardView | undefined;
  connection: Connection = "connecting";
  /** Name of the token with which the last view was read, if the cluster requires one. */
  tokenName: string | undefined;
  /** The reason why the connection is not live. */
  reason = "";
  /** Local time at which the last view arrived. */
  seenMs = 0;
  readonly history = new MetricsHistory();
  readonly #listeners = new Set<() => void>();
  readonly loads = new LoadRates();
  readonly #moves = new Map<string, Progress>();
  #attempt: AbortController | undefined;

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Connects or reconnects, for example after the token has changed. */
  restart(): void {
    this.#attempt?.abort();
    const attempt = this.#attempt = new AbortController();
    this.tokenName = undefined;
    this.#become("connecting", "");
    this.#run(attempt);
  }

  async #run(attempt: AbortController): Promise<void> {
    while (!attempt.signal.aborted) {
      await this.#follow(attempt.signal);
      if (attempt.signal.aborted || this.connection === "refused") return;
      await pause(RETRY_MS);
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const stream = new AbortController();
    const whole = () =>
      this.view && { event: "view", id: "", data: JSON.stringify({ ...this.view, whole: true }) };
    const stop = () => stream.abort();
    signal.addEventListener("abort", stop);
    let silence = setTimeout(stop, SILENCE_MS_MAX);
    try {
      for await (const { event, data } of sharedEvents(EVENTS_PATH, stream.signal, whole)) {
        clearTimeout(silence);
        silence = setTimeout(stop, SILENCE_MS_MAX);
        if (event === "view") this.#take(JSON.parse(data));
        else break;
      }
      stream.signal.throwIfAborted();
      this.#become("lost", "the node closed the stream");
    } catch (error) {
      if (signal.aborted) return;
      const rejected = error instanceof ApiError && (error.status === 401 || error.status === 403);
      const isSilent = stream.signal.aborted;
      if (rejected) this.#become("refused", errorText(error));
      else if (isSilent) this.#become("lost", "the node does not respond");
      else this.#become("lost", errorText(error));
    } finally {
      clearTimeout(silence);
      signal.removeEventListener("abort", stop);
      stream.abort();
    }
  }

  #become(connection: Connection, reason: string): void {
    this.connection = connection;
    this.reason = reason;
    for (const listener of this.#listeners) listener();
  }

  #take(frame: DashboardFrame): void {
    const view = applyFrame(this.view, frame);
    this.view = view;
    this.tokenName = view.tokenName;
    this.seenMs = Date.now();
    this.history.push(view);
    this.loads.push(view);
    this.#measureMoves(view);
    this.#become("live", "");
  }

  #measureMoves({ atMs, moves }: DashboardView): void {
    const present = new Set<string>();
    for (const { partition, beganEpoch, sentBytes, sizeBytes, behind } of moves) {
      const isBytes = sizeBytes !== undefined && sentBytes !== undefined;
      const left = isBytes ? sizeBytes - sentBytes : behind;
      const key = `${partition} ${beganEpoch} ${isBytes}`;
      present.add(key);
      if (left === undefined) continue;
      const before = this.#moves.get(key);
      if (before !== undefined && atMs - before.atMs < RATE_GAP_MS) continue;
      let perSecond = before?.perSecond;
      if (before !== undefined && left < before.left) {
        const now = 1000 * (before.left - left) / (atMs - before.atMs);
        perSecond = perSecond === undefined ? now : perSecond + SMOOTHING * (now - perSecond);
      }
      this.#moves.set(key, { atMs, left, perSecond });
    }
    for (const key of this.#moves.keys()) if (!present.has(key)) this.#moves.delete(key);
  }

  /**
   * Estimates the remaining time of a move's current transfer. Returns undefined without a rate.
   */
  moveLeftMs(partition: number, startedEpoch: number, isBytes: boolean): number | undefined {
    const known = this.#moves.get(`${partition} ${startedEpoch} ${isBytes}`);
    if (known?.perSecond === undefined || known.perSecond <= 0) return undefined;
    return 1000 * known.left / known.perSecond;
  }
}
