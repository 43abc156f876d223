// Finds the end of a pipeline in which a command has failed. The requests that a client has sent
// without knowing of the failure are its successors, and must fail too (invariant:
// connection-order). The connection therefore reads ahead, and holds its replies back meanwhile.

import {
  REDIS_FAILURE_HOLD_MS,
  REDIS_FAILURE_QUIET_MS,
  REDIS_FAILURE_TRANSIT_MS,
  REDIS_PIPELINE_MAX,
  REDIS_READ_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { CommandClient } from "../commands/command.ts";
import type { ConnectionInput } from "./connection_input.ts";
import { isOnlyRedirected } from "../pipeline/connection_order.ts";

/** The state of one failed pipeline. The connection drops it when the pipeline has ended. */
export class FailureHold {
  readonly #clock: Clock;
  readonly #client: CommandClient;
  readonly #input: ConnectionInput;
  /** Number of partitions that have failed in this pipeline, and the time of the last failure. */
  #failed: { readonly count: number; readonly atMs: number };
  /** Time since which replies have been held back, or undefined if the last ones were written. */
  #heldSinceMs: number | undefined;

  constructor(clock: Clock, client: CommandClient, input: ConnectionInput) {
    this.#clock = clock;
    this.#client = client;
    this.#input = input;
    this.#failed = { count: client.failures.size, atMs: clock.monotonicMs() };
  }

  /**
   * Returns whether more requests are pipelined behind a failure. Call it before the replies to the
   * last `requestCount` requests are written, so that no input can be a reaction to them.
   */
  async awaitSuccessors(requestCount: number): Promise<boolean> {
    const input = this.#input;
    const { size: count } = this.#client.failures;
    if (count > this.#failed.count) this.#failed = { count, atMs: this.#clock.monotonicMs() };
    if (requestCount === REDIS_PIPELINE_MAX) return true;
    if (isOnlyRedirected(this.#client)) return input.hasMore;
    // A connection that many callers share is never quiet, but must be able to recover.
    const isKnown = input.receivedMs - this.#failed.atMs > REDIS_FAILURE_TRANSIT_MS;
    if (isKnown && requestCount > 0 && !input.hasMore) return false;
    if (input.receivedBytes === 0 && !input.isGone) {
      const quiet = Promise.withResolvers<void>();
      const timer = this.#clock.setTimer(REDIS_FAILURE_QUIET_MS, quiet.resolve);
      await Promise.race([input.receive(), quiet.promise]);
      timer.cancel();
    }
    return input.receivedBytes > 0 || input.buffer.hasInput;
  }

  /**
   * Returns whether replies of this size may wait for the requests that have been read ahead.
   * Callers that share the connection then fall quiet. If they received the failure first, their
   * retries would count as successors, and be rejected again and again.
   */
  tryHold(replyBytes: number): boolean {
    if (this.#input.receivedBytes === 0) return false;
    const nowMs = this.#clock.monotonicMs();
    this.#heldSinceMs ??= nowMs;
    // A client that does not read its replies must still meet backpressure.
    return nowMs - this.#heldSinceMs < REDIS_FAILURE_HOLD_MS &&
      replyBytes <= REDIS_READ_SIZE_BYTES_MAX;
  }

  /** Records that the replies are written, so that a later hold has its whole time. */
  release(): void {
    this.#heldSinceMs = undefined;
  }
}
