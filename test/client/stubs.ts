// Stand-ins for testing one class of the SDK without a cluster and without waiting for real time.

import { Deadline, DeadlineTimer } from "../../src/client/calls/deadline_timer.ts";
import { NodePool } from "../../src/client/calls/node_pool.ts";
import type { CallResponse } from "../../src/client/calls/retry_policy.ts";
import { type ClusterDocument, Routing } from "../../src/client/calls/routing.ts";
import { PontoonError, type PontoonErrorInit } from "../../src/client/error.ts";

/** Timer whose deadlines pass only when the test says so. */
export class ManualTimer extends DeadlineTimer {
  readonly pending = new Set<Deadline>();
  /** Durations of all sleeps so far. */
  readonly sleeps: number[] = [];
  /** Whether a sleep ends immediately. */
  skipsSleeps = false;

  override set(atMs: number, ring: () => void): Deadline {
    const deadline = new Deadline(atMs, ring);
    this.pending.add(deadline);
    return deadline;
  }

  override cancel(deadline: Deadline): void {
    this.pending.delete(deadline);
  }

  override sleep(durationMs: number, signal?: AbortSignal): Promise<void> {
    this.sleeps.push(durationMs);
    return this.skipsSleeps ? Promise.resolve() : super.sleep(durationMs, signal);
  }

  /** Lets the earliest deadline pass, and waits for the work that it starts. */
  async ringNext(): Promise<void> {
    const [next] = [...this.pending].sort((a, b) => a.atMs - b.atMs);
    this.pending.delete(next);
    next.ring();
    await settle();
  }
}

/** Resolves when all work that waits for neither a timer nor I/O has run. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

/** Returns an object that gets the promise's `value` or `error` when it settles. */
export function observe<T>(promise: Promise<T>): { isDone: boolean; value?: T; error?: Error } {
  const state = { isDone: false };
  promise.then(
    (value) => Object.assign(state, { isDone: true, value }),
    (error) => Object.assign(state, { isDone: true, error }),
  );
  return state;
}

/** Returns a signal, and the number of its `abort` listeners. */
export function countedSignal(): { signal: AbortSignal; abort(): void; listeners(): number } {
  const controller = new AbortController();
  const { signal } = controller;
  const listeners = new Set<EventListener>();
  signal.addEventListener = (type: string, listener: EventListener) => {
    listeners.add(listener);
    EventTarget.prototype.addEventListener.call(signal, type, listener);
  };
  signal.removeEventListener = (type: string, listener: EventListener) => {
    listeners.delete(listener);
    EventTarget.prototype.removeEventListener.call(signal, type, listener);
  };
  const abort = () => controller.abort(new Error("stopped"));
  return { signal, abort, listeners: () => listeners.size };
}

export function sdkError(code: string, init: Partial<PontoonErrorInit> = {}): PontoonError {
  return new PontoonError(code, { code, outcome: "none", retryable: false, ...init });
}

export function callResponse(document: unknown, status = 200, applied = 0): CallResponse {
  const text = typeof document === "string" ? document : JSON.stringify(document);
  return { status, text, document, applied, retryAfterMs: 0 };
}

/** Returns a map of the nodes `a`, `b` and `c`, in which `a` leads the only partition. */
export function clusterMap(fields: Partial<ClusterDocument> = {}): ClusterDocument {
  return {
    clusterId: "one",
    epoch: 1,
    members: ["a", "b", "c"].map((name) => ({ nodeId: name, name, http: name })),
    routing: [{ partition: 1, slots: [[0, 16384]], replicas: ["a", "b", "c"], leader: "a" }],
    ...fields,
  };
}

/** Returns a node pool and a routing table that have adopted `map`. */
export function routed(map = clusterMap()): { pool: NodePool; routing: Routing } {
  const pool = new NodePool(["a"]);
  const routing = new Routing(pool);
  routing.adopt(map);
  return { pool, routing };
}

/** Returns a promise that rejects when the signal aborts, as an unanswered `fetch` does. */
export function untilAborted(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    if (signal.aborted) reject(signal.reason);
    signal.addEventListener("abort", () => reject(signal.reason));
  });
}
