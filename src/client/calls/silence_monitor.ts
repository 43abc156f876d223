// Applies the rule for leaving a silent node (`node_rules.ts`) to a client's open requests. It
// sweeps them periodically, so a request needs no timer, and it stops when none is open.

import { AttemptTimeout } from "./attempt.ts";
import type { Deadline, DeadlineTimer } from "./deadline_timer.ts";
import type { ConcurrencyLimiter } from "./limiter.ts";
import { type NodeRulesDeps, type OpenRequest, shouldLeave } from "./node_rules.ts";
import { isRequestScoped } from "./request_scope.ts";

const SWEEP_INTERVAL_MS = 50;

/** Error for a request that was given up before its timeout. It may still take effect. */
export class NodeLeft extends AttemptTimeout {
  constructor() {
    super("the node went silent");
  }
}

interface SilenceMonitorDeps extends NodeRulesDeps {
  readonly deadlines: DeadlineTimer;
  readonly limiter: Pick<ConcurrencyLimiter, "isOverloaded">;
}

export class SilenceMonitor {
  readonly #deps: SilenceMonitorDeps;
  readonly #sources: (() => Iterable<OpenRequest>)[] = [];
  #timer: Deadline | undefined;
  /** Whether sweeps are off. A request must not end another's I/O (see `request_scope.ts`). */
  #isOff = isRequestScoped();

  constructor(deps: SilenceMonitorDeps) {
    this.#deps = deps;
  }

  /** Registers a function that lists open requests. Its owner calls `wake` for each new one. */
  addSource(listOpen: () => Iterable<OpenRequest>): void {
    this.#sources.push(listOpen);
  }

  /** Starts the sweeps, unless they are running. */
  wake(nowMs: number): void {
    if (this.#timer !== undefined || this.#isOff) return;
    this.#timer = this.#deps.deadlines.set(nowMs + SWEEP_INTERVAL_MS, () => this.#sweep());
  }

  close(): void {
    this.#isOff = true;
    if (this.#timer !== undefined) this.#deps.deadlines.cancel(this.#timer);
  }

  #sweep(): void {
    this.#timer = undefined;
    const requests = this.#sources.flatMap((listOpen) => [...listOpen()]);
    if (requests.length === 0) return;
    const nowMs = performance.now();
    this.wake(nowMs);
    // An overloaded node may pause for long, and probes and retries would add to its load.
    if (this.#deps.limiter.isOverloaded(nowMs)) return;
    for (const { node, progressMs } of requests) node.hear(progressMs);
    for (const request of requests) {
      if (shouldLeave(this.#deps, request, nowMs)) request.fail(new NodeLeft());
    }
  }
}
