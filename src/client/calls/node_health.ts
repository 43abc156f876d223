// A failure detector for one node, fed by this client's own requests and probes.
//
// | State    | Begins when                                   | Ends when                         |
// | -------- | --------------------------------------------- | --------------------------------- |
// | up       | The node responds, or its backoff ends        | A request fails                   |
// | down     | A request fails                               | The backoff ends, or it responds  |
// | silent   | A request or a probe times out                | It responds                       |
// | cut off  | It reports that it cannot reach a majority    | It reports a majority again       |
// | stalling | It answers a probe, or a given-up call, late  | It has been quick for a while     |
//
// A node is either up or down, and the other states add to that. A silent or cut-off node costs more
// than a retry, so it is a suspect: it is avoided, and probed by the map refresher. A stalling node
// is probably overloaded, so requests do not leave it.

import { NEVER } from "./node_latency.ts";

/** Time for which a failed node is avoided. It doubles with each consecutive failure. */
const DOWN_MS_MIN = 100;
const DOWN_MS_MAX = 2000;
/** Time for which a node that has stalled counts as overloaded, after its last slow response. */
const STALL_MEMORY_MS = 5000;

type SuspicionCause = "silent" | "cut-off";

export class NodeHealth {
  /** Number of failures since the last response. */
  #failureCount = 0;
  #downUntilMs = NEVER;
  /** The latest cause of suspicion, with the time of the first one. */
  #suspicion: { readonly cause: SuspicionCause; readonly sinceMs: number } | undefined;
  /** Time of the last response that began or prolonged a stall. */
  #stalledMs = NEVER;
  #heardMs = NEVER;
  #respondedMs = NEVER;
  /** Time at which the newest request that got a response was sent. */
  #answeredSentMs = NEVER;
  /** Time of the last probe that was sent because a response was overdue. */
  #examinedMs = NEVER;

  isUp(nowMs: number): boolean {
    return nowMs >= this.#downUntilMs;
  }

  /** End of the backoff, or `NEVER` if the node has not failed since its last response. */
  get downUntilMs(): number {
    return this.#downUntilMs;
  }

  get isSilent(): boolean {
    return this.#suspicion?.cause === "silent";
  }

  get isCutOff(): boolean {
    return this.#suspicion?.cause === "cut-off";
  }

  /** Time since which the node has been a suspect, or undefined if it is none. */
  get suspectSinceMs(): number | undefined {
    return this.#suspicion?.sinceMs;
  }

  /** Returns whether the node is stalling. It may then pause for too long to report its overload. */
  isStalling(nowMs: number): boolean {
    return nowMs - this.#stalledMs < STALL_MEMORY_MS;
  }

  /** Time of the last sign of life, which includes rejections and parts of a response. */
  get heardMs(): number {
    return this.#heardMs;
  }

  /** Time of the last response to any request. It is never later than `heardMs`. */
  get respondedMs(): number {
    return this.#respondedMs;
  }

  /** Time of the last probe for an overdue response, unless the node has been heard since. */
  get examinedSinceMs(): number | undefined {
    return this.#examinedMs > this.#heardMs ? this.#examinedMs : undefined;
  }

  /** Returns whether the node has responded to any request since the given time. */
  hasRespondedSince(sinceMs: number): boolean {
    return this.#respondedMs > sinceMs;
  }

  /**
   * Returns whether the node has responded to a request that was sent since the given time, and
   * nothing speaks against it. An older request may have been ahead in the queue of a narrow link.
   */
  isHealthySince(sinceMs: number): boolean {
    return this.#suspicion === undefined && this.#failureCount === 0 &&
      this.#answeredSentMs >= Math.floor(sinceMs);
  }

  /** Records a sign of life. */
  hear(atMs: number): void {
    if (atMs > this.#heardMs) this.#heardMs = atMs;
  }

  /** Marks the node as up. A response that `isSlow` prolongs a stall, or begins one after silence. */
  noteResponse(sentMs: number, nowMs: number, isSlow: boolean): void {
    this.#failureCount = 0;
    this.#downUntilMs = NEVER;
    this.#respondedMs = this.#heardMs = nowMs;
    this.#answeredSentMs = Math.max(this.#answeredSentMs, sentMs);
    if (!this.isSilent && !this.isStalling(nowMs)) return;
    const wasTakenForSilent = this.isSilent && sentMs < Math.floor(this.suspectSinceMs!);
    if (wasTakenForSilent || isSlow) this.#stalledMs = nowMs;
    if (this.isSilent) this.#suspicion = undefined;
  }

  /** Marks the node as stalling. */
  noteLateProbe(nowMs: number): void {
    this.#stalledMs = nowMs;
  }

  /** Records that a probe was sent because a response is overdue. */
  noteExamination(nowMs: number): void {
    this.#examinedMs = nowMs;
  }

  /** Marks the node as down for a backoff period, and for at least `waitMs`. */
  noteFailure(nowMs: number, waitMs = 0): void {
    const downMs = Math.min(DOWN_MS_MAX, DOWN_MS_MIN * 2 ** this.#failureCount++);
    this.#downUntilMs = nowMs + Math.max(waitMs, downMs * (0.5 + Math.random() / 2));
  }

  /** Records that a request has timed out, or that the node has called itself cut off. */
  suspect(cause: SuspicionCause, nowMs: number): void {
    this.#suspicion = { cause, sinceMs: this.#suspicion?.sinceMs ?? nowMs };
  }

  /** Records that the node has reported a majority within its reach. */
  clearSuspicion(): void {
    this.#suspicion = undefined;
  }
}
