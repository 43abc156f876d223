// Backpressure from a follower's state machine to its leader (invariant: bounded-apply-memory).
//
// Logging an entry is much cheaper than applying it, and entries are applied in slices. A follower
// that lacks CPU time could therefore acknowledge entries faster than it applies them, without end.
// While it is behind, it holds its acknowledgements back instead. The leader's window of appends in
// flight then bounds the backlog, and the leader sees that the follower lags.

import { type Message, MessageType } from "../raft/mod.ts";

/** Time for which a backlog is an ordinary burst. */
const BURST_MS_MAX = 50;

export class AckBackpressure {
  #behindSinceMs: number | undefined;
  #isHolding = false;
  /** The latest acknowledgement, which covers the earlier ones. */
  #held: Message | undefined;

  /** Returns whether a response to the leader must not be sent now. It may then never be sent. */
  holds(response: Message): boolean {
    const isAck = response.type === MessageType.AppendResponse && !response.reject;
    if (!this.#isHolding || !isAck) return false;
    const held = this.#held;
    const isLater = held === undefined || response.term > held.term ||
      response.term === held.term && response.index >= held.index;
    if (isLater) this.#held = response;
    return true;
  }

  /**
   * Records whether committed entries remain after a slice of applying. Returns the acknowledgement
   * to send once none do.
   */
  update(isBehind: boolean, nowMs: number): Message | undefined {
    this.#behindSinceMs = isBehind ? this.#behindSinceMs ?? nowMs : undefined;
    this.#isHolding = nowMs - (this.#behindSinceMs ?? nowMs) > BURST_MS_MAX;
    const released = this.#isHolding ? undefined : this.#held;
    if (released !== undefined) this.#held = undefined;
    return released;
  }
}
