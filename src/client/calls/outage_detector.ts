// A failure detector for the cluster as a whole, by which caches decide to serve reads offline.
//
// A check starts when a cached read goes to the cluster, or an attempt is lost. If nothing arrives
// in time, the check probes every node, because one failed node is no outage. If nothing arrives
// after that either, the cluster is down. The checks then repeat, and any response ends the outage.
// An error of a gateway is not a response of the cluster, and neither is what an edge proxy sends by
// itself.

import { attempt } from "./attempt.ts";
import type { DeadlineTimer } from "./deadline_timer.ts";
import { findFrameworkAbort } from "./framework_abort.ts";
import type { NodePool } from "./node_pool.ts";
import type { PooledNode } from "./pooled_node.ts";
import { isFromElsewhere } from "./retry_policy.ts";
import { isRequestScoped, TurnSharing } from "./request_scope.ts";

/** Time beyond a round trip after which a check sends its probes. */
const OVERDUE_MS = 200;
/** Time in which a probe must be answered, beyond the round trips of a new connection. */
const PROBE_MS = 450;
const CONNECTION_ROUND_TRIPS = 4;
/** Round trip that is assumed for the line of an edge proxy, which the client does not measure. */
const LINE_ROUND_TRIP_MS = 300;

interface OutageDetectorDeps {
  readonly deadlines: DeadlineTimer;
  readonly fetch: typeof fetch;
  readonly pool: NodePool;
  /** Returns whether a cache is open. Otherwise nothing needs the checks. */
  hasCaches(): boolean;
}

export class OutageDetector {
  readonly #deps: OutageDetectorDeps;
  /** Aborts a check. Undefined where requests cannot share I/O (see `request_scope.ts`). */
  readonly #stop = isRequestScoped() ? undefined : new AbortController();
  readonly #checksOfTurn = new TurnSharing<void>();
  #checking: Promise<void> | undefined;
  #responseCount = 0;
  #progressMs = -Infinity;
  /** Time at which the last verdict lapses, as it must in a frozen process or between requests. */
  #downUntilMs = -Infinity;
  #isClosed = false;

  constructor(deps: OutageDetectorDeps) {
    this.#deps = deps;
  }

  get isDown(): boolean {
    return performance.now() < this.#downUntilMs;
  }

  noteResponse(): void {
    this.#responseCount++;
    this.#downUntilMs = -Infinity;
  }

  /** Records the time at which a part of a response last arrived. */
  noteProgress(atMs: number): void {
    if (atMs <= this.#progressMs) return;
    this.#progressMs = atMs;
    this.noteResponse();
  }

  /** Starts a check in the background, so that the first read of an outage need not wait. */
  suspect(): void {
    if (this.#stop !== undefined && !this.#isClosed && this.#deps.hasCaches()) this.#joinCheck();
  }

  /**
   * Settles as `asked` does, unless the cluster is found to be down first and `fallBack` then has a
   * result. An error that is not the cluster's waits for that verdict.
   */
  race<A, B>(asked: Promise<A>, fallBack: () => B | undefined): Promise<A | B> {
    return new Promise((resolve, reject) => {
      let isSettled = false;
      const fail = async (error: unknown) => {
        if (isFromElsewhere(error)) await this.#joinCheck();
        const result = isFromElsewhere(error) && this.isDown ? fallBack() : undefined;
        if (result === undefined) throw error;
        return result;
      };
      asked.then(resolve, (error) => fail(error).then(resolve, reject)).finally(() =>
        isSettled = true
      );
      const awaitOutage = async () => {
        while (!isSettled && !this.#isClosed) {
          await this.#joinCheck();
          const result = this.isDown && !isSettled ? fallBack() : undefined;
          if (result !== undefined) return resolve(result);
        }
      };
      awaitOutage().catch(reject);
    });
  }

  /** Stops the checks, and resolves when no probe is in flight. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stop?.abort();
    await this.#checking;
  }

  #joinCheck(): Promise<void> {
    if (this.#stop === undefined) return this.#checksOfTurn.join(() => this.#check());
    return this.#checking ??= this.#check().then(() => {
      this.#checking = undefined;
      if (this.isDown) this.suspect();
    });
  }

  async #check(): Promise<void> {
    const { deadlines, pool } = this.#deps;
    const signal = this.#stop?.signal;
    const countBefore = this.#responseCount;
    const isQuiet = () => this.#responseCount === countBefore && !this.#isClosed;
    const nodes = pool.listTrusted();
    const distancesMs = nodes.map(({ latency, isEdgeProxy }) =>
      latency.closestMs + (isEdgeProxy ? LINE_ROUND_TRIP_MS : 0)
    ).filter(Number.isFinite);
    const roundTripMs = Math.max(0, ...distancesMs);
    const overdueMs = OVERDUE_MS + roundTripMs;
    await deadlines.sleep(overdueMs, signal);
    if (!isQuiet()) return;
    const probeMs = PROBE_MS + CONNECTION_ROUND_TRIPS * roundTripMs;
    const deadlineMs = performance.now() + probeMs;
    const probes = Promise.all(nodes.map((node) => this.#probe(node, deadlineMs)));
    await deadlines.sleep(probeMs, signal);
    const wereSent = (await probes).every(Boolean);
    const nowMs = performance.now();
    // A process that was paused may not have read the responses yet.
    const wasPaused = nowMs > deadlineMs + probeMs;
    if (isQuiet() && wereSent && !wasPaused) this.#downUntilMs = nowMs + 2 * (overdueMs + probeMs);
  }

  /** Asks a node for a sign of life. Returns false if a framework has withheld the request. */
  async #probe({ url, isEdgeProxy }: PooledNode, deadlineMs: number): Promise<boolean> {
    const { deadlines, fetch } = this.#deps;
    const limits = { deadlineMs, hardDeadlineMs: deadlineMs, stallMs: 0 };
    // A proxy serves the health routes itself, and forwards this one.
    const [method, target] = isEdgeProxy ? ["HEAD", "/"] : ["GET", "/health/live"];
    const init = { method, headers: {}, body: undefined, signal: this.#stop?.signal };
    try {
      const response = await attempt(fetch, deadlines, url + target, { ...init, limits });
      const isAlive = isEdgeProxy
        ? response.status < 500
        : (response.document as { live?: boolean }).live;
      if (isAlive) this.noteResponse();
      return true;
    } catch (error) {
      return findFrameworkAbort(error) === undefined;
    }
  }
}
