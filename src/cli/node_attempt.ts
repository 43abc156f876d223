// One request to one node, with its own timeout. A node may take long to prepare a cut or a dump,
// so the timeout is generous. While the node is silent, health checks tell slow work from a hang.

import type { PooledNode } from "../client/calls/pooled_node.ts";
import type { Context } from "./context.ts";
import { queryNode } from "./endpoints.ts";
import { IdleTimer } from "./idle_timer.ts";

/** Silence after which the node gets a health check. */
const CHECK_AFTER_MS = 1000;
/** Timeout of a check while another node could take the request, and otherwise. */
const CHECK_TIMEOUT_MS = 2000;
const LAST_CHECK_TIMEOUT_MS = 7000;

export class NodeAttempt implements Disposable {
  /** Signal for the request. It aborts on a timeout, a hang or the caller's signal. */
  readonly signal: AbortSignal;
  readonly #node: PooledNode;
  readonly #context: Context;
  readonly #idle: IdleTimer;
  #checkTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    context: Context,
    node: PooledNode,
    idleMsMax: number,
    signal: AbortSignal,
    hasAlternative: boolean,
  ) {
    this.#context = context;
    this.#node = node;
    this.#idle = new IdleTimer(idleMsMax, signal);
    this.signal = this.#idle.signal;
    this.#scheduleCheck(hasAlternative ? CHECK_TIMEOUT_MS : LAST_CHECK_TIMEOUT_MS);
  }

  /** Records progress, which restarts the timeout, optionally with another limit. */
  reset(idleMsMax?: number): void {
    this.#idle.reset(idleMsMax);
    this.#scheduleCheck(LAST_CHECK_TIMEOUT_MS);
  }

  #scheduleCheck(timeoutMs: number): void {
    clearTimeout(this.#checkTimer);
    const timer = this.#checkTimer = setTimeout(async () => {
      const { url } = this.#node;
      const check = queryNode(this.#context, { url, name: url }, "/health/live", timeoutMs);
      const { status, durationMs } = await check;
      if (this.#checkTimer !== timer) return;
      // A node that stops gracefully rejects new connections, and still completes the request.
      if (status !== 0 || durationMs < timeoutMs / 2) return this.#scheduleCheck(timeoutMs);
      this.#node.health.suspect("silent", performance.now());
      this.#idle.abort(new DOMException(`${new URL(url).host} does not respond`, "TimeoutError"));
    }, CHECK_AFTER_MS);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#checkTimer);
    this.#checkTimer = undefined;
    this.#idle[Symbol.dispose]();
  }
}
