// Applies the rule for leaving a silent node (`node_rules.ts`) to a client's open requests. It
// sweeps them periodically, so a request needs no timer, and it stops when none is open.

import { AttemptTimeout } from "./attempt.ts";
import type { Deadline, DeadlineTimer } from "./deadline_timer.ts";
import { type LeavingDeps, type OpenRequest, shouldLeave } from "./node_rules.ts";
import type { OutageDetector } from "./outage_detector.ts";
import { isRequestScoped } from "./request_scope.ts";

const SWEEP_INTERVAL_MS = 50;
/** The same while only long polls and watches are open, which is the step of their timer anyway. */
const IDLE_SWEEP_INTERVAL_MS = 100;

/** Error for a request that was given up before its timeout. It may still take effect. */
export class NodeLeft extends AttemptTimeout {
  constructor() {
    super("the node went silent");
  }
}

interface SilenceMonitorDeps extends LeavingDeps {
  readonly deadlines: DeadlineTimer;
  readonly outages: Pick<OutageDetector, "noteProgress">;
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

  /** Registers a function that lists open requests. Its owner calls `wake` if one may be slow. */
  addSource(listOpen: () => Iterable<OpenRequest>): void {
    this.#sources.push(listOpen);
  }

  /** Starts the sweeps, unless they are running. */
  wake(delayMs: number = SWEEP_INTERVAL_MS): void {
    if (this.#timer !== undefined || this.#isOff) return;
    this.#timer = this.#deps.deadlines.set(performance.now() + delayMs, () => this.#sweep());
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
    this.wake(
      requests.every(({ waitMs }) => waitMs > 0) ? IDLE_SWEEP_INTERVAL_MS : SWEEP_INTERVAL_MS,
    );
    for (const { node, progressMs } of requests) {
      node.health.hear(progressMs);
      this.#deps.outages.noteProgress(progressMs);
    }
    for (const request of requests) {
      if (shouldLeave(this.#deps, request, nowMs)) request.fail(new NodeLeft());
    }
  }
}
